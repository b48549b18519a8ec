// @ts-check
// After a failover: the messages that only the old primary has, and the decision about them.

/** @import { Api } from "./types.d.ts" */

import { may } from "./api.js";
import { change } from "./change.js";
import { el } from "./elements.js";
import * as format from "./format.js";
import { actions, aside, button, empty, notice, table } from "./parts.js";
import { call, request } from "./routes.js";
import { t } from "./texts.js";

/** @param {string} name of a link */
export async function readStranded(name) {
  const path = { name };
  const { undecided } = await call("GET /v1/links/{name}", { path });
  if (!undecided) return notice("ok", t("Nothing waits for a decision."));
  return stranded(name, await call("GET /v1/links/{name}/divergence", { path }));
}

/**
 * @param {string} name of a link
 * @param {Api["Divergence"]} found
 */
export function stranded(name, found) {
  const { instance, queues, has_more: hasMore, open_transactions: open, discarded_transactions: discarded } = found;
  /** @type {[string, (item: Api["DivergentQueue"]) => unknown, string?][]} */
  const columns = [
    [t("Stream"), (item) => [item.stream, aside(format.queue(item.queue))]],
    [t("Messages"), (item) => format.count(item.messages), "number"],
    [t("Offsets"), (item) => `${item.from} – ${item.to - 1}`, "number"],
    [t("Stored"), (item) => `${format.dateTime(item.oldest)} – ${format.dateTime(item.newest)}`],
  ];
  const total = format.messages(queues.reduce((sum, item) => sum + item.messages, 0));
  const isEmpty = queues.length === 0 && !hasMore;
  const label = isEmpty ? t("Continue") : t("Copy them");
  const copy = () =>
    change({
      title: t("Copy the stranded messages of {}", instance),
      confirm: label,
      request: () => request("POST /v1/links/{name}/divergence:copy", { path: { name } }),
    });
  const drop = () =>
    change({
      title: t("Skip the stranded messages of {}", instance),
      confirm: t("Skip them"),
      request: () => request("POST /v1/links/{name}/divergence:drop", { path: { name } }),
      danger: true,
      typed: name,
    });
  const words = isEmpty
    ? t("No message is stranded at {}.", instance)
    : t("Only {} has these: {}. Copy them, and they arrive late; or skip them for good.", instance, total);
  return [
    el("p", {}, words),
    table(columns, queues),
    open !== 0 && notice("warning", t("Transactions that are still open there: {}.", open ?? t("unknown"))),
    Number(discarded) > 0 && notice("warning", t("Transactions that it has discarded since the move: {}.", discarded)),
    hasMore && empty(t("There are more.")),
    may("operator") && actions(button(label, copy, "primary"), !isEmpty && button(t("Skip them"), drop, "caution")),
  ];
}
