// @ts-check
// The map: each instance once, in its region, and an arrow for what is copied between two of them.
//
// Instances stand in one row of a grid, with a gap between each two. An arrow between neighbours lies in their gap.
// Every other arrow has a row of its own below, so that nothing overlaps. Regions without an arrow follow the grid.

/** @import { Api } from "./types.d.ts" */

import { el } from "./elements.js";
import * as format from "./format.js";
import { figure, link } from "./parts.js";
import { badge, isNodeAway, tone } from "./states.js";
import { t } from "./texts.js";

const URGENCY = ["faulted", "blocked", "slow", "starting", "catching_up", "running", "paused"];

/** @type {Record<Api["InstanceHealth"], [state: string, words: string]>} */
const HEALTH = {
  up: ["ok", t("answers")],
  degraded: ["warning", t("a broker is down")],
  unreached: ["warning", t("no answer to this node")],
  down: ["failed", t("no answer")],
  unknown: ["unknown", t("not checked")],
};

/**
 * @param {Api["Overview"]} overview
 * @param {string} name
 */
export function healthOf({ map }, name) {
  return map?.instances.find((each) => each.name === name)?.health ?? "unknown";
}

/**
 * Regions with their instances. Primaries come first, then those that send more than they get.
 * @param {Api["InstanceMap"]} map
 */
function regions({ instances, arrows }) {
  /** @param {Api["MapInstance"]} instance */
  const rank = ({ name, primary, standby }) => {
    const [sends, gets] = [arrows.some(({ source }) => source === name), arrows.some(({ target }) => target === name)];
    return primary && !standby ? 0 : sends && !gets ? 1 : sends ? 2 : gets ? 3 : 4;
  };
  return [
    ...Map.groupBy(
      instances.toSorted((one, other) => rank(one) - rank(other)),
      ({ region }) => region,
    ),
  ];
}

/** @param {Api["Overview"]} overview */
export function drawMap(overview) {
  const { map = { instances: [], arrows: [] }, nodes } = overview;
  const connected = new Set(map.arrows.flatMap(({ source, target }) => [source, target]));
  const all = regions(map);
  const grouped = all.filter(([, instances]) => instances.some(({ name }) => connected.has(name)));
  const order = grouped.flatMap(([, instances]) => instances.map(({ name }) => name));
  /** @param {string | undefined} name */
  const column = (name) => 2 * order.indexOf(name ?? "") + 1;
  const usedGaps = new Set();
  let row = 3;
  const arrows = map.arrows.map((each) => {
    const [from, to] = [column(each.source), column(each.target)];
    const [left, right] = [Math.min(from, to), Math.max(from, to)];
    const isInGap = right - left === 2 && !usedGaps.has(left);
    if (isInGap) usedGaps.add(left);
    const area = isInGap ? `2 / ${left + 1}` : `${(row += 1)} / ${left} / auto / ${right + 1}`;
    return arrow(overview, each, { "data-area": area, "data-below": !isInGap, "data-leftward": to < from });
  });
  const boxes = grouped.map(([region, instances]) => {
    const area = `1 / ${column(instances[0]?.name)} / 4 / ${column(instances.at(-1)?.name) + 1}`;
    const here = nodes.filter((node) => node.region === region);
    return [
      el("div", { class: "region", "data-area": area }, el("h3", {}, region), nodeCount(here)),
      instances.map((each) => instance(each, `2 / ${column(each.name)}`)),
    ];
  });
  const columns = order.map(
    (_, place) => `minmax(11.5rem, 17rem) ${usedGaps.has(2 * place + 1) ? "minmax(10rem, 1fr)" : "1rem"}`,
  );
  const others = new Set([...all.map(([region]) => region), ...nodes.map(({ region }) => region)]);
  for (const [region] of grouped) others.delete(region);
  return el(
    "section",
    { class: "map-frame", tabindex: 0, "aria-labelledby": "map-title", "data-key": "map" },
    el("h2", { id: "map-title", class: "unseen" }, t("Map")),
    order.length > 0 &&
      el("div", { class: "map", "data-columns": columns.join(" ").replace(/ 1rem$/, "") }, boxes, arrows),
    [...others].map((region) =>
      el(
        "div",
        { class: "region alone" },
        el("h3", {}, region),
        nodeCount(nodes.filter((node) => node.region === region)),
        map.instances.filter((each) => each.region === region).map((each) => instance(each)),
      ),
    ),
  );
}

/**
 * Places the parts of a map that is shown. The content security policy allows no `style` attribute.
 * @param {HTMLElement} root
 */
export function layOut(root) {
  for (const part of root.querySelectorAll("[data-area], [data-columns]")) {
    if (!(part instanceof HTMLElement)) continue;
    part.style.setProperty("--area", part.dataset.area ?? null);
    part.style.setProperty("--columns", part.dataset.columns ?? null);
  }
}

/** @param {Api["NodeView"][]} nodes */
function nodeCount(nodes) {
  if (nodes.length === 0) return null;
  const away = nodes.filter(isNodeAway).length;
  if (away > 0) return link("/nodes", t("{}/{} nodes down", away, nodes.length), "failed");
  return link("/nodes", nodes.length === 1 ? t("1 node") : t("{} nodes", nodes.length));
}

/**
 * @param {Api["MapInstance"]} shown
 * @param {string} [area]
 */
function instance({ name, primary, standby, health, why, clients }, area) {
  const [state, words] = HEALTH[health];
  const isCounted = clients && (clients.complete || clients.count > 0);
  const count = isCounted && format.count(clients.count) + (clients.complete ? "" : "+");
  return el(
    "div",
    { class: "instance", "data-area": area, "data-tone": tone(state), "data-key": `instance ${name}`, title: why },
    el(
      "p",
      { class: "instance-name" },
      name,
      primary && [" ", el("span", { class: "role is-primary" }, t("primary"))],
      standby && [" ", el("span", { class: "role" }, t("standby"))],
    ),
    el("p", { class: "instance-facts" }, badge(state, words), count && el("span", {}, t("Clients: {}", count))),
  );
}

/**
 * @param {Api["Overview"]} overview
 * @param {Api["Arrow"]} shown
 * @param {object} place
 */
function arrow(overview, { source, target, links, totals }, place) {
  const states = /** @type {Record<string, number | undefined>} */ (totals.states);
  const isCut = [source, target].some((name) => healthOf(overview, name) === "down");
  const state = isCut && !states.paused ? "blocked" : (URGENCY.find((each) => states[each]) ?? "ready");
  const meaning = t("If the source failed now, at most the messages of this period would be lost");
  const rpo = state === "paused" ? t("not guaranteed") : figure(format.duration(totals.rpo_seconds));
  const isFlowing = !isCut && state !== "paused";
  const name =
    links.length > 1
      ? link("/links", t("{} links", links.length))
      : link(
          links[0] ? `/links/${links[0]}` : `/streams?search=${source}/`,
          links[0] ?? format.streams(totals.streams),
        );
  return el(
    "div",
    {
      class: "arrow",
      "data-key": `arrow ${source} ${target}`,
      "data-tone": tone(state),
      "data-flowing": isFlowing && Number(totals.copied_messages_per_second) > 0,
      ...place,
    },
    el(
      "p",
      { class: "arrow-top" },
      el("span", { class: "arrow-ends" }, `${source} → ${target}`),
      name,
      state === "ready" ? badge(state, t("no streams")) : badge(state),
    ),
    el("div", { class: "road" }),
    el(
      "p",
      { class: "arrow-bottom" },
      isFlowing && el("span", {}, format.rate(totals.copied_messages_per_second) ?? t("rate unknown")),
      // While a source is silent, its RPO grows with the silence. The headline has what is at risk.
      healthOf(overview, source) !== "down" &&
        el("span", {}, el("abbr", { title: meaning }, "RPO"), " ", el("b", {}, rpo)),
    ),
  );
}
