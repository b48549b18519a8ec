// @ts-check
// The tab of a link with its further settings, and with what operators do now and then.

/** @import { Api, Page } from "./types.d.ts" */

import { may } from "./api.js";
import { brokerDecisions } from "./brokers.js";
import { change } from "./change.js";
import { el, update } from "./elements.js";
import { settingFacts } from "./link-settings.js";
import { actions, button } from "./parts.js";
import { retireQueuesOfLink } from "./retire-queues.js";
import { call, request } from "./routes.js";
import { t } from "./texts.js";
import { verifyLink } from "./verify.js";

/**
 * @param {Page} page
 * @param {HTMLElement} node
 */
export function maintenance(page, node) {
  const name = page.name ?? "";
  page.load(async () => {
    const link = await call("GET /v1/links/{name}", { path: { name } });
    const cards = may("operator") && [
      card(t("Verify"), t("Compare all copies with their originals, and record the result."), () => verifyLink(name)),
      card(t("Retire queues"), t("Give up the queues of a broker that is gone."), () => retireQueuesOfLink(link)),
      card(t("Move topics"), t("Give topics to another link, to switch them separately."), () => moveTopics(name)),
    ];
    update(node, brokerDecisions(link), settingFacts(link), cards && el("div", { class: "columns" }, cards));
  }, 10);
}

/** @type {(label: string, words: string, click: () => void) => HTMLElement} */
function card(label, words, click) {
  return el("div", { class: "card stack" }, el("p", {}, words), actions(button(label, click)));
}

/** @param {string} name */
function moveTopics(name) {
  change({
    title: t("Move topics of {}", name),
    confirm: t("Move topics"),
    fields: [
      {
        path: "topics",
        label: t("Topics"),
        kind: "list",
        required: true,
        hint: t("Names with commas between; * stands for anything."),
      },
      { path: "to", label: t("To link"), required: true, hint: t("A new link gets the settings of this one.") },
    ],
    request: (/** @type {Api["MoveTopics"]} */ body) =>
      request("POST /v1/links/{name}:move-topics", { path: { name }, body }),
  });
}
