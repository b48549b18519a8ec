// @ts-check
// A message at each instance of its links, and the consumer groups that have consumed it there.

/** @import { Api } from "./types.d.ts" */

import { el } from "./elements.js";
import * as format from "./format.js";
import { aside, empty, link, section, table } from "./parts.js";
import { badge } from "./states.js";
import { t } from "./texts.js";

/** @typedef {Api["MessageAtInstance"]} At */

/** @type {Record<At["state"], [string, string]>} */
const STATES = {
  original: ["ok", t("has the original")],
  copied: ["ok", t("has a copy")],
  waiting: ["starting", t("Not copied yet")],
  left_out: ["paused", t("Not copied, as intended")],
  missing: ["warning", t("Not found")],
  unknown: ["unknown", t("unknown")],
};

/** @type {Record<Api["Consumption"], [string, string, string?]>} */
const CONSUMPTION = {
  consumed: ["ok", t("consumed")],
  synced: ["ok", t("past it"), t("the link has set its offset")],
  delivered: ["unknown", t("delivered"), t("acknowledgement unknown")],
  pending: ["starting", t("not consumed yet")],
  unknown: ["unknown", t("unknown"), t("no offset in this queue")],
};

/** @param {{ instance: string, place: Api["MessagePlace"] }} message */
export function placeLink({ instance, place }) {
  const query = { instance, ...place, queue: String(place.queue), offset: String(place.offset) };
  return link(
    `/messages?${new URLSearchParams(query)}`,
    `${instance}/${place.topic} · ${format.queue({ lane: 0, ...place })} @ ${place.offset}`,
  );
}

/** @param {At[]} all The instance that is shown comes first. */
export function atInstances(all) {
  /** @type {[string, (at: At) => unknown][]} */
  const columns = [
    [t("Instance"), named],
    [t("State"), ({ state, why, place }) => [badge(...STATES[state]), !place && aside(why)]],
    [t("Place"), (at) => (at === all[0] ? t("shown here") : at.place ? placeLink({ ...at, place: at.place }) : "–")],
  ];
  return [
    all.length > 1 && section(t("At each instance"), table(columns, all, { key: () => null })),
    all.length > 0 && section(t("Consumer groups"), groups(all)),
  ];
}

/** @param {At} at */
function named({ instance, is_primary: isPrimary }) {
  return [instance, typeof isPrimary === "boolean" && aside(isPrimary ? t("Primary") : t("Standby"))];
}

/** @param {At[]} all */
function groups(all) {
  const names = new Set(all.flatMap((at) => at.groups ?? []).map(({ group }) => group));
  const unread = all.filter((at) => at.place && !at.groups);
  const columns = [
    [t("Consumer group"), (/** @type {string} */ name) => name],
    ...all.map((at) => [at.instance, (/** @type {string} */ name) => consumption(at, name)]),
  ];
  const meaning = t(
    "This is by committed offsets. A group may have filtered the message out, be retrying it, or have consumed it at another instance before a move.",
  );
  return el(
    "div",
    { class: "stack" },
    table(columns, [...names].toSorted(), { key: () => null }),
    names.size > 0 && el("p", { class: "hint" }, meaning),
    names.size === 0 && unread.length === 0 && empty(t("No consumer group with offsets in this topic was found.")),
    unread.map(({ instance, why }) => empty(t("The groups of {} are unknown: {}", instance, why))),
  );
}

/**
 * @param {At} at
 * @param {string} name
 */
function consumption({ state, place, groups: known }, name) {
  if (!place && state !== "unknown") return "–";
  if (!known) return badge("unknown");
  const [shape, word, note] = CONSUMPTION[known.find(({ group }) => group === name)?.state ?? "unknown"];
  return [badge(shape, word), note && aside(note)];
}
