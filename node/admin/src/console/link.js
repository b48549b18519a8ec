// One link: which instance takes producers, what would be lost, and the way to the other instance.

import { get, may, path } from "./api.js";
import { pauseOrResume, prepared, remove } from "./change.js";
import { Chart } from "./chart.js";
import { el, put, update } from "./elements.js";
import * as format from "./format.js";
import { abort, editLink, failOver, refill, switchOver } from "./link-changes.js";
import { TABS } from "./link-tabs.js";
import { ends, isPaused, linkBadge, linkReason, pagedStreams, rate, rpo, standbyOf } from "./lists.js";
import { actions, aside, button, facts, heading, link, notice, sentences, tabs } from "./parts.js";
import { badge, moveOf } from "./states.js";
import { t } from "./texts.js";

const MINUTE = 60000;

export default async function show(page) {
  const to = path`/v1/links/${page.name}`;
  const first = await get(to);
  const [head, body] = [el("div", { class: "stack" }), el("div", { class: "stack" })];
  const current = TABS.find(([name]) => name === page.query.tab);
  const draw = (overview) =>
    update(
      head,
      overview.links[0]
        ? top(overview.links[0], overview)
        : [heading(page.name), notice("paused", t("This link is not known here yet, or was deleted."))],
    );
  draw({ links: [first], at: Date.now() });
  put(
    page.root,
    head,
    tabs(`/links/${page.name}`, [["streams", t("Streams")], ...TABS], current?.[0] ?? "streams"),
    body,
  );
  if (current) {
    page.watch({ link: page.name, limit: 0 }, draw);
    return void current[2](page, body, first);
  }
  const chart = new Chart({
    title: t("RPO history"),
    unit: t("seconds, maximum per minute"),
    key: "rpo_seconds",
    show: format.duration,
    tone: "lag",
  });
  const list = el("div", { class: "stack" });
  put(body, list, el("div", { class: "card" }, chart.node));
  pagedStreams(page, list, () => t("No topic was found yet."), draw)({ link: page.name, order: "state" });
  page.load(async () => {
    const { points } = await get(`${to}/exposure`);
    chart.update(points, points.at(-1)?.at ?? Date.now(), {
      spans: [1, 6, 24].map((hours) => hours * 60 * MINUTE),
      longestStep: 3 * MINUTE,
    });
  }, 30);
}

function top(item, overview) {
  const { name, figures, operation } = item;
  const to = path`/v1/links/${name}`;
  const standby = standbyOf(item);
  const canMove = item.direction !== "two_way";
  const keep = [{ path: "keep_streams", label: t("Keep its streams, as streams of their own"), kind: "check" }];
  const buttons = may("operator") && [
    canMove && !operation && button(t("Switch over to {}", standby), () => switchOver(item)),
    // The primary can be lost in the middle of a switchover.
    canMove && operation?.kind !== "failover" && button(t("Fail over to {}", standby), () => failOver(item), "caution"),
    canMove && button(t("Refill"), () => refill(item)),
    pauseOrResume(name, to, isPaused(item)),
    button(
      t("Edit"),
      prepared(() => editLink(name)),
    ),
    button(t("Delete"), () => remove(t("Delete link {}", name), to, { fields: keep, typed: name, after: "/links" })),
  ];
  const leftOut = format.reasons(item.left_out);
  const warnings = [
    ...(item.unfinished?.cause === "deadline" ? [item.unfinished.why, item.unfinished.advice] : []),
    item.unopened?.why,
    ...Object.entries(item.deleted_uncopied ?? {}).map(([topic, count]) =>
      t("{} was deleted before it was copied. Known to be missing: {}.", topic, format.messages(count)),
    ),
  ].filter(Boolean);
  const drift =
    item.differences > 0
      ? link(`/links/${name}?tab=drift`, format.count(item.differences))
      : format.count(item.differences);
  const limit = (what, seconds) => seconds && `${what} ${format.duration(seconds)}`;
  const objective = format.joined(limit("RPO", item.objective?.rpo_seconds), limit("RTO", item.objective?.rto_seconds));
  return [
    heading([name, " ", linkBadge(item)], format.joined(ends(item), item.about?.description), buttons),
    moveOf(item) && progress(item, overview.at),
    warnings.length > 0 && notice("warning", sentences(warnings)),
    linkReason(item, overview),
    leftOut.length > 0 && notice("warning", el("p", {}, t("Not copied:")), sentences(leftOut)),
    facts(
      [
        t("Producers send to"),
        moveOf(item) ? t("moving to {}", operation.to) : canMove ? item.primary : t("both instances"),
      ],
      ["RPO", rpo(item), !isPaused(item) && t("lost if the primary failed now")],
      objective && [t("Objective"), objective],
      [t("Lag"), format.messages(figures.lag_messages)],
      [t("Rate"), rate(item)],
      [t("Settings that differ"), drift],
    ),
  ];
}

export function progress(item, now) {
  const { kind, to, step, since, deadline, advice, waits_for: waitsFor } = item.operation;
  const words = {
    closing: t("Close the primary to producers"),
    fencing: t("Deny sending to the chosen users"),
    draining: t("Copy what is left"),
    opening: t("Open {} to producers", to),
    giving: t("Hand over delayed messages"),
  };
  const order =
    kind === "switchover"
      ? ["closing", step === "fencing" && step, "draining", "opening"]
      : ["opening", step === "giving" && step];
  const steps = order.filter(Boolean);
  const line = (name, position) => {
    const state = name === step ? "starting" : position < steps.indexOf(step) ? "ok" : "ready";
    return el(
      "li",
      { "aria-current": name === step && "step" },
      badge(state, words[name]),
      name === step && aside(format.joined(t("for {}", format.duration((now - since) / 1000)), waitsFor)),
    );
  };
  const title = kind === "switchover" ? t("Switchover to {} under way", to) : t("Failover to {} under way", to);
  const canAbort = may("operator") && kind === "switchover" && (step !== "opening" || Boolean(advice));
  return notice(
    "starting",
    el("p", { role: "status" }, el("b", {}, title)),
    el("ol", { class: "operation" }, steps.map(line)),
    deadline > now && el("p", {}, t("It turns back in {}.", format.duration((deadline - now) / 1000))),
    kind === "failover" && advice && sentences([advice]),
    canAbort && actions(button(t("Cancel the switchover"), () => abort(item))),
  );
}
