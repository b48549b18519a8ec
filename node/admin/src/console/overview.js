// The first view: whether anything needs attention, and what flows between which regions.

import { may, mayAll, session } from "./api.js";
import { el, update } from "./elements.js";
import * as format from "./format.js";
import { clusterProblems, summary } from "./headline.js";
import { linkTable, streamTable } from "./lists.js";
import { aside, empty, figure, help, link, notice, section } from "./parts.js";
import { badge, icon, tone, word } from "./states.js";
import { t } from "./texts.js";

const STREAMS = 8;
const URGENCY = ["faulted", "blocked", "slow", "starting", "catching_up", "running", "paused"];

export default function show(page) {
  page.watch({ order: "state", limit: STREAMS }, (overview) => {
    const { totals, links, flows, readers } = overview;
    const { state, words } = summary(overview);
    const problems = clusterProblems(overview);
    const troubled = Boolean(
      readers.faulted || readers.blocked || overview.open_dead_letters || overview.losing_readers,
    );
    update(
      page.root,
      el(
        "div",
        {},
        el("h1", { class: "headline" }, icon(state), el("span", {}, words)),
        totals.streams > 0 && el("p", { class: "subline" }, subline(totals)),
      ),
      problems.length > 0 && notice("faulted", problems.join(" "), " ", link("/nodes", t("Nodes"))),
      troubled &&
        notice(
          readers.faulted ? "faulted" : "blocked",
          t("A target, source or event stream needs attention."),
          " ",
          link("/buses", t("Event buses")),
          " · ",
          link("/event-streams", t("Event streams")),
        ),
      session.identity.has_only_buses
        ? !troubled && el("p", {}, link("/buses", t("Event buses"), "button primary"))
        : totals.streams === 0 && links.length === 0 && firstSteps(overview),
      flows.length > 0 &&
        section(t("Replication between clusters"), el("ul", { class: "crossings" }, flows.map(crossing))),
      links.length > 0 && section(t("Links"), linkTable(links, overview.at)),
      totals.streams > 0 &&
        section(
          [
            t("Streams"),
            link("/streams", totals.streams > STREAMS ? t("All {}", format.streams(totals.streams)) : t("All streams")),
          ],
          streamTable(overview),
        ),
      overview.events.length > 0 &&
        section(t("Recent changes"), el("ol", { class: "events" }, overview.events.slice(0, 10).map(event))),
    );
  });
}

function subline(totals) {
  const { copied_messages_per_second: rate, states } = totals;
  const isPaused = states.paused === totals.streams;
  return format.joined(
    !isPaused && (rate === null ? t("rate unknown") : t("{} in all", format.rate(rate))),
    t("{} copied since the nodes started", format.messages(totals.copied_messages)),
    !isPaused && states.paused && t("{} paused", format.streams(states.paused)),
  );
}

function firstSteps({ instances }) {
  if (!may("operator")) return empty(t("No stream is in your scope."));
  const step = (isDone, title, words, ...links) =>
    el(
      "li",
      { class: "card" },
      el("h3", {}, isDone && [badge("ok", t("done")), " "], title),
      el("p", {}, words),
      el("div", { class: "actions" }, links),
    );
  const isReady = instances >= 2;
  const start = (address, label) => instances > 0 && link(address, label, isReady ? "button primary" : "button");
  return section(
    t("First steps"),
    el(
      "ol",
      { class: "steps" },
      step(
        isReady,
        t("Add two instances"),
        t("An instance is one RocketMQ cluster: one to copy from, one to copy to."),
        mayAll("admin") && link("/instances?add=1", t("Add instance"), isReady ? "button" : "button primary"),
      ),
      step(
        false,
        t("Copy one topic"),
        t("A stream copies a topic, and can filter and transform its messages."),
        start("/streams/-/new", t("New stream")),
      ),
      step(
        false,
        t("Or prepare for the loss of a region"),
        t("A link copies all topics and consumer progress to a standby, and fails over."),
        start("/links?add=1", t("New link")),
      ),
    ),
  );
}

function crossing({ source_region: source, target_region: target, totals }) {
  const state = URGENCY.find((each) => totals.states[each]);
  const isPaused = state === "paused";
  const shore = (label, region) =>
    el("div", { class: "shore" }, el("p", { class: "shore-label" }, label), el("p", { class: "shore-name" }, region));
  const meaning = t("If the source failed now, at most the messages of this period would be lost");
  const rpo = isPaused ? t("not guaranteed while paused") : figure(format.duration(totals.rpo_seconds));
  const rate = !isPaused && (format.rate(totals.copied_messages_per_second) ?? t("rate unknown"));
  const attributes = {
    class: "crossing",
    "data-key": `${source} ${target}`,
    "data-tone": tone(state),
    "data-flowing": totals.copied_messages_per_second > 0,
  };
  return el(
    "li",
    attributes,
    shore(t("from"), source),
    el(
      "div",
      { class: "span" },
      el("p", { class: "span-top" }, badge(state)),
      el(
        "div",
        { class: "road" },
        el("p", { class: "rpo" }, el("abbr", { title: meaning }, "RPO"), " ", el("b", {}, rpo)),
      ),
      el("p", { class: "span-bottom" }, format.joined(rate, format.streams(totals.streams))),
    ),
    shore(t("to"), target),
  );
}

function event({ at, stream, from, to, why, code }) {
  const before = from && to && t("was {}", word(from));
  return el(
    "li",
    {},
    el("time", { title: format.dateTime(at) }, format.time(at)),
    to ? link(`/streams/${stream}`, stream) : el("span", {}, stream),
    to ? badge(to) : badge("deleting", t("deleted")),
    aside(format.joined(before, why), " ", help(code)),
  );
}
