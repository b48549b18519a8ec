// @ts-check
// The waves of a migration: creates their links, and lists them with the next step of each.

/** @import { Api } from "./types.d.ts" */

import { mayAll, send } from "./api.js";
import { change, remove } from "./change.js";
import { el } from "./elements.js";
import * as format from "./format.js";
import { switchOver } from "./link-changes.js";
import { carryUsers } from "./link-drift.js";
import { linkBadge } from "./lists.js";
import { actionColumn, button, link, notice, sentences, table } from "./parts.js";
import { request } from "./routes.js";
import { moveOf } from "./states.js";
import { t } from "./texts.js";

const SHOWN_WAVES = 20;

/** @param {{ status: number }} failure */
const unlessItExists = (failure) => failure.status === 409 || Promise.reject(failure);

/**
 * Creates the links and sites of an assessment one after the other, and passes over those that exist.
 * @param {Api["WavesFile"]} file
 * @param {() => string[]} existing names of the links that exist
 */
export function createWaves({ links, sites }, existing) {
  const missing = () => links.filter(({ name }) => !existing().includes(name));
  const lines = missing().map(
    ({ name, topics }) =>
      `${name}: ${topics?.include?.slice(0, 8).join(", ")}${Number(topics?.include?.length) > 8 ? ", …" : ""}`,
  );
  change({
    title: t("Create the waves"),
    confirm: t("Create the waves"),
    request: () => ({}),
    effects: [],
    plan: () => [
      el(
        "p",
        {},
        t(
          "Links that start copying at once: {}. Their topics at the new instance are closed to producers.",
          lines.length,
        ),
      ),
      sentences(lines.slice(0, SHOWN_WAVES)),
      lines.length > SHOWN_WAVES && el("p", {}, t("There are more.")),
      notice(
        "warning",
        t(
          "Brokers do not tell the topics of a producer. If one application sends to several waves, switch them over together.",
        ),
      ),
    ],
    async send() {
      for (const body of missing()) await send(request("POST /v1/links", { body }));
      for (const body of sites) await send(request("POST /v1/sites", { body })).catch(unlessItExists);
    },
  });
}

/**
 * @param {Api["LinkView"][]} links
 * @param {string} to the new instance
 * @param {(name: string) => void} check shows what remains of a link at the old instance
 */
export function waveTable(links, to, check) {
  /** @param {Api["LinkView"]} item */
  const buttons = (item) =>
    item.primary === to
      ? [button(t("Check what remains"), () => check(item.name), "quiet", item.name)]
      : !item.operation && [
          mayAll("admin") && button(t("Carry users"), () => carryUsers(item), "quiet", item.name),
          button(t("Switch over"), () => switchOver(item), "quiet", item.name),
        ];
  /** @type {[string, (item: Api["LinkView"]) => unknown, string?][]} */
  const columns = [
    [t("Wave"), ({ name }) => link(`/links/${name}`, name)],
    [t("State"), linkBadge],
    [t("Lag"), ({ figures }) => format.count(figures.lag_messages), "number"],
    [t("Primary"), (item) => (moveOf(item) ? t("moving to {}", item.operation?.to) : item.primary)],
  ];
  return table([...columns, actionColumn(buttons)], links);
}

/** @param {Api["LinkView"][]} links */
export function deleteButtons(links) {
  return links.map(({ name }) => {
    const title = t("Delete link {}", name);
    return button(title, () =>
      remove(title, request("DELETE /v1/links/{name}", { path: { name } }).to, { typed: name }),
    );
  });
}
