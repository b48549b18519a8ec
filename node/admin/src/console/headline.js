// @ts-check
// The headline of the overview: the worst cause, what is at risk, and one button for the next step.

/** @import { Api, Content } from "./types.d.ts" */

import { may } from "./api.js";
import { el } from "./elements.js";
import { standbyOf } from "./lists.js";
import { actions, aside, code, link } from "./parts.js";
import { badge, icon, tone } from "./states.js";
import { t } from "./texts.js";

const LONG_HEADLINE = 60;

/** @type {Record<Api["CauseSeverity"], string>} */
const STATES = { problem: "failed", warning: "warning", busy: "starting", fine: "running" };

/** @param {Api["Cause"]} cause */
const stateOf = ({ kind, severity }) => ({ empty: "ready", paused: "paused" })[kind] ?? STATES[severity];

/** @param {Api["Cause"]} cause */
export const isUrgent = ({ kind, severity }) => severity === "problem" || severity === "warning" || kind === "moving";

/**
 * Label and address of the page with the next step.
 * @param {Api["Cause"]} cause
 * @param {Api["Overview"]} overview
 * @returns {[string, string] | undefined}
 */
function nextStep({ kind, link: name, site }, { links, causes = [] }) {
  const item = links.find((each) => each.name === name);
  const recover = /** @type {[string, string]} */ ([t("Continue the recovery"), `/recover/${name}`]);
  switch (kind) {
    case "primary_away":
      if (!item || !may("operator") || causes.some((cause) => cause.kind === "no_majority"))
        return [t("See what to do"), `/recover/${name}`];
      if (site) return [t("Fail over site {}", site), `/sites/${site}`];
      return [t("Fail over to {}", standbyOf(item)), `/recover/${name}?start=1`];
    case "standby_away":
      return item?.undecided ? recover : [t("Test the instance"), "/instances"];
    case "undecided":
      return recover;
    case "instance_away":
    case "instance_unreached":
      return [t("Test the instance"), "/instances"];
    case "no_majority":
      return [t("Show the nodes"), "/nodes"];
    case "left_behind":
      return [t("Show who is missing"), `/links/${name}?tab=moves`];
    case "streams_faulted":
    case "streams_blocked":
    case "failed_messages":
      return [t("Show the streams"), "/streams?order=state"];
    case "readers_faulted":
    case "readers_blocked":
    case "events_lost":
    case "dead_letters":
      return [t("Show the event buses"), "/buses"];
    default:
      return name ? [t("Show link {}", name), `/links/${name}`] : undefined;
  }
}

/** @param {string | null | undefined} advice */
const adviceOf = (advice) => (advice?.startsWith("causeway ") ? code(advice) : advice && el("span", {}, advice));

/**
 * @param {Api["Overview"]} overview
 * @param {Content} subline shown if nothing is at risk
 */
export function headline(overview, subline) {
  const [first] = overview.causes ?? [];
  if (!first) return null;
  const [label, address] = nextStep(first, overview) ?? [];
  const style = first.severity === "problem" ? "button danger" : "button";
  return el(
    "div",
    { class: "banner", "data-tone": tone(stateOf(first)) },
    el(
      "h1",
      { class: first.message.length > LONG_HEADLINE ? "headline is-long" : "headline" },
      icon(stateOf(first)),
      el("span", {}, first.message),
    ),
    first.effect ? el("p", { class: "risk" }, first.effect) : subline && el("p", { class: "subline" }, subline),
    actions(
      address && link(address, label, style),
      address === "/buses" && link("/event-streams", t("Show the event streams"), "button"),
      adviceOf(first.advice),
    ),
  );
}

/**
 * The error behind the headline, and all further causes. Nothing if there are none.
 * @param {Api["Overview"]} overview
 */
export function furtherCauses(overview) {
  const [first, ...others] = overview.causes ?? [];
  const items = others.map((cause) => {
    const [label, address] = nextStep(cause, overview) ?? [];
    return el(
      "li",
      {},
      badge(stateOf(cause), cause.message),
      address && [" ", link(address, label)],
      aside(cause.effect ?? cause.why),
    );
  });
  return (
    (first?.why || items.length > 0) && el("ul", { class: "causes" }, first?.why && el("li", {}, first.why), items)
  );
}
