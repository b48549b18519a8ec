// One site: where its links take producers, its last operation, and the way to the other side.

import { get, may, path } from "./api.js";
import { act, change, prepared, remove, report } from "./change.js";
import { el, put, update } from "./elements.js";
import * as format from "./format.js";
import { CONSENT } from "./link-changes.js";
import { actions, button, facts, heading, link, notice, section, sentences, table } from "./parts.js";
import { atHome, editSite, outcome } from "./sites.js";
import { badge } from "./states.js";
import { t } from "./texts.js";

const STATES = {
  waiting: ["ready", t("not started")],
  moving: ["starting", t("moving")],
  blocked: ["faulted", t("action needed")],
  moved: ["ok", t("moved")],
  already_there: ["ok", t("already there")],
  skipped: ["paused", t("skipped")],
  cancelled: ["deleting", t("cancelled")],
};

const LINK = [t("Link"), (item) => link(`/links/${item.link}`, item.link)];
const STAGE = [t("Stage"), ({ stage }) => String(stage)];
const BY_LINK = { key: (item) => item.link, note: ({ why }) => why };

export default async function show(page) {
  const to = path`/v1/sites/${page.name}`;
  const node = el("div", { class: "stack" });
  const draw = async () => update(node, whole(await get(to), to));
  await draw();
  put(page.root, node);
  page.load(draw, 1);
}

function whole(site, to) {
  const { name, links, operation } = site;
  const isBusy = Boolean(operation && !operation.ended);
  const isAt = (side) => links.some((item) => item.primary === item[side]);
  const buttons = may("operator") && [
    !isBusy && isAt("home") && button(t("Switch over"), () => switchOver(name, "away", t("Switch over"))),
    !isBusy && isAt("away") && button(t("Return home"), () => switchOver(name, "home", t("Return home"))),
    button(t("Fail over"), () => failOver(name, isAt("home") ? "away" : "home"), "caution"),
    button(
      t("Edit"),
      prepared(() => editSite(name)),
    ),
    button(t("Delete"), () => remove(t("Delete site {}", name), to, { after: "/sites" })),
  ];
  const check = () => report(t("Failover readiness"), t("Checking …"), () => readiness(to));
  const columns = [
    LINK,
    STAGE,
    [t("At the site"), ({ home }) => home],
    [t("Elsewhere"), ({ away }) => away],
    [t("Producers send to"), ({ primary }) => primary],
  ];
  const note = ({ undecided }) => undecided && t("Messages that the failover left behind wait for a decision.");
  return [
    heading(name, `${t("Links at home")}: ${atHome(site)}`, button(t("Failover readiness"), check), buttons),
    operation && progress(operation, to),
    section(t("Links"), table(columns, links, { ...BY_LINK, note })),
  ];
}

// Bound for the loss of a link that moves; null if it is unknown.
function loss(kind, seconds) {
  if (kind === "switchover") return seconds === 0 ? t("none") : t("what its plan names");
  return seconds === null ? null : t("the last {}", format.duration(seconds));
}

function progress(operation, to) {
  const { user, planned_by: planner, began, ended, links } = operation;
  const isBlocked = links.some(({ state }) => state === "blocked");
  const decision = (label, verb) => button(label, () => act(label, label, `${to}:${verb}`));
  const decisions = [
    isBlocked && decision(t("Retry blocked links"), "retry"),
    isBlocked && decision(t("Skip blocked links"), "skip"),
    decision(t("Abort the operation"), "abort"),
  ];
  const hasBegun = (item) => item.began && (item.state === "moved" || item.kind === "failover");
  const columns = [
    LINK,
    STAGE,
    [t("New primary"), (item) => item.to],
    [t("Result"), ({ state }) => badge(...STATES[state])],
    [t("Took"), (item) => (item.began && item.opened ? format.duration((item.opened - item.began) / 1000) : "")],
    [t("Lost at most"), (item) => (hasBegun(item) ? loss(item.kind, item.lost_seconds) : "")],
  ];
  return section(
    t("Last operation"),
    notice(
      isBlocked ? "faulted" : ended ? "ready" : "starting",
      el("p", { role: "status" }, el("b", {}, outcome(operation))),
      el("p", {}, format.joined(format.dateTime(began), user, planner && t("planned by {}", planner))),
      !ended && may("operator") && actions(decisions),
    ),
    table(columns, links, BY_LINK),
  );
}

async function readiness(to) {
  const { verdict, links, unchecked, rpo_seconds: rpo, rto_seconds: rto } = await get(`${to}/readiness`);
  const shown = (found) => badge({ ready: "ok", at_risk: "warning", not_ready: "failed" }[found]);
  const worst = (item) =>
    item.verdict !== "ready" && item.checks.find((one) => one.verdict === item.verdict && !one.cause).message;
  const columns = [
    LINK,
    [t("Result"), (item) => shown(item.verdict)],
    ["RPO", (item) => format.rpo(item.rpo_seconds)],
    ["RTO", (item) => format.duration(item.rto_seconds)],
  ];
  return [
    facts([t("Result"), shown(verdict)], ["RPO", format.rpo(rpo)], ["RTO", format.duration(rto)]),
    table(columns, links, { ...BY_LINK, note: worst }),
    unchecked.length > 0 && notice("warning", t("Not checked in time: {}", unchecked.join(", "))),
  ];
}

function preview({ plan, links, warnings, effects }) {
  const columns = [
    [t("Link"), (item) => item.link],
    STAGE,
    [t("New primary"), (item) => item.to],
    [t("Result"), ({ state }) => (state === "moved" ? badge("ok", t("would move")) : badge(...STATES[state]))],
    [t("Lost at most"), (item) => (item.state === "moved" ? loss(plan.kind, item.lost_seconds) : "")],
  ];
  const items = links.map((item, position) => ({ ...plan.links[position], ...item }));
  return [
    warnings.length > 0 && notice("faulted", el("p", {}, t("It would be refused now:")), sentences(warnings)),
    table(columns, items, BY_LINK),
    sentences(effects),
  ];
}

function move(name, verb, label, value, fields) {
  change({
    title: format.joined(label, name),
    confirm: label,
    value,
    fields: [...fields, { path: "skip", label: t("Links to leave out"), kind: "list", more: true }],
    request: (query) => ({
      method: "POST",
      to: path`/v1/sites/${name}:${verb}`,
      query: { ...query, skip: query.skip?.join(",") },
    }),
    plan: preview,
    toast: t("The operation has begun."),
    typed: name,
    danger: true,
  });
}

function switchOver(name, to, label) {
  move(name, "switchover", label, { to }, [
    {
      path: "route_seconds",
      label: t("Seconds for producers to notice"),
      kind: "number",
      hint: t("Leave it empty for no wait if all clients follow, and 60 otherwise."),
    },
    {
      path: "deadline_seconds",
      label: t("Deadline in seconds"),
      kind: "number",
      more: true,
      hint: t("The primary is reopened if the standby is not open by then. The plan names the default."),
    },
    ...CONSENT,
  ]);
}

function failOver(name, to) {
  const options = [
    ["away", t("the instances at the site")],
    ["home", t("the instances elsewhere")],
  ];
  move(name, "failover", t("Fail over"), { to }, [
    { path: "to", label: t("What is lost"), kind: "select", options },
    {
      path: "force",
      label: t("Also if a lost instance still answers"),
      kind: "check",
      hint: t("For example, if half of its brokers are lost. Otherwise a switchover loses nothing."),
    },
  ]);
}
