// The first view: the headline, the map, and what has changed.

import { may, mayAll, session } from "./api.js";
import { el, update } from "./elements.js";
import * as format from "./format.js";
import { furtherCauses, headline } from "./headline.js";
import { linkTable, streamTable } from "./lists.js";
import { drawMap, layOut } from "./map.js";
import { clusterProblems } from "./node-problems.js";
import { aside, empty, help, link, notice, section } from "./parts.js";
import { badge, word } from "./states.js";
import { t } from "./texts.js";

const STREAMS = 8;

export default function show(page) {
  page.watch({ order: "state", limit: STREAMS }, (overview) => {
    const { totals, links, causes, instances } = overview;
    const problems = clusterProblems(overview);
    const further = furtherCauses(overview);
    const rest = [
      problems.length > 0 && notice("faulted", problems.join(" "), " ", link("/nodes", t("Nodes"))),
      links.length > 0 && section(t("Links"), linkTable(overview)),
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
    ];
    // A lost instance is the cause of nearly everything else on this page.
    const isOutage = Boolean(causes[0].instance);
    const folded = (...parts) =>
      el(
        "details",
        { class: "symptoms", "data-key": "details" },
        el("summary", {}, t("Details")),
        el("div", { class: "view" }, parts),
      );
    const hasOnlyBuses = session.identity.has_only_buses;
    update(
      page.root,
      headline(overview, totals.streams > 0 && subline(totals)),
      !isOutage && further && folded(further),
      instances > 0 && !hasOnlyBuses && drawMap(overview),
      hasOnlyBuses
        ? causes[0].severity === "fine" && el("p", {}, link("/buses", t("Event buses"), "button primary"))
        : totals.streams === 0 && links.length === 0 && firstSteps(),
      isOutage ? folded(further, rest) : rest,
    );
    layOut(page.root);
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

function firstSteps() {
  if (!may("operator")) return empty(t("No stream is in your scope."));
  const job = (title, words, ...links) =>
    el("li", { class: "card" }, el("h3", {}, title), el("p", {}, words), el("div", { class: "actions" }, links));
  return section(
    t("First steps"),
    el(
      "ul",
      { class: "steps" },
      job(
        t("Protect"),
        t("Keep a standby of a RocketMQ cluster ready in another region, and prove that it works."),
        link("/protect", t("Protect a cluster"), "button primary"),
      ),
      mayAll("operator") &&
        job(
          t("Migrate"),
          t("Move to a new cluster in waves. Each wave can go back until you finish."),
          link("/migration", t("Assess a cluster"), "button"),
        ),
      job(
        t("Integrate"),
        t("A stream copies a topic, and can filter and transform its messages."),
        mayAll("admin") && link("/instances?add=1", t("Add instance"), "button"),
        link("/streams/-/new", t("New stream"), "button"),
      ),
    ),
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
