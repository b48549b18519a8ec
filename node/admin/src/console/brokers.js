// @ts-check
// Decisions about a broker that Causeway does not recognise: accept its store, or record its new name.

import { mayAll } from "./api.js";
import { change } from "./change.js";
import { actions, button } from "./parts.js";
import { request } from "./routes.js";
import { t } from "./texts.js";

/** @typedef {{ decision: string, broker?: string, to?: string }} Decision */

// The commands that the reason of CWY-0313 offers. They are the same in all languages.
const OFFER = /causeway instance (accept|rename)-broker ([\w.-]+) ([\w.%|-]*[\w%|-])(?: ([\w.%|-]*[\w%|-]))?/g;

/**
 * Buttons for the decisions that a reason offers; nothing for other reasons and roles.
 * @param {{ why?: string | null }} condition
 */
export function brokerDecisions({ why }) {
  const buttons = [...(why ?? "").matchAll(OFFER)].map(([, decision = "", instance = "", broker, to]) => {
    const label = decision === "accept" ? t("Accept broker {}", broker) : t("Rename broker {} to {}", broker, to);
    return button(label, () => decideBroker(instance, { decision, broker, to }));
  });
  return buttons.length > 0 && mayAll("admin") && actions(buttons);
}

/**
 * @param {string} name The instance.
 * @param {Decision} value
 */
export function decideBroker(name, value = { decision: "accept" }) {
  change({
    title: t("Identify a broker of {}", name),
    intro: t("Only for a broker that Causeway does not recognise (CWY-0313)."),
    value,
    fields: [
      { path: "broker", label: t("Broker"), required: true, example: "broker-a" },
      {
        path: "decision",
        label: t("What has happened"),
        kind: "select",
        options: [
          ["accept", t("It is new or its store was replaced: accept it")],
          ["rename", t("It has another name now: rename it")],
        ],
        hint: t("An accepted broker is copied from the stream's start position. A renamed one continues."),
      },
      {
        path: "to",
        label: t("New name"),
        required: true,
        when: (/** @type {Decision} */ { decision }) => decision === "rename",
      },
    ],
    request: (/** @type {Decision} */ { decision, broker = "", to = "" }) =>
      decision === "rename"
        ? request("POST /v1/instances/{name}/brokers/{broker}:rename", { path: { name, broker }, query: { to } })
        : request("POST /v1/instances/{name}/brokers/{broker}:accept", { path: { name, broker } }),
  });
}
