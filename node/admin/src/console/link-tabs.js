// The parts of a link's page that ask its instances: readiness, consumer groups, clients, drift, drill, divergence.

import { get, may, path } from "./api.js";
import { act, change } from "./change.js";
import { el, put, update } from "./elements.js";
import * as format from "./format.js";
import { drift } from "./link-drift.js";
import { maintenance } from "./link-maintenance.js";
import { moves } from "./link-moves.js";
import { actionColumn, actions, aside, button, empty, fill, findings, notice, sentences, table } from "./parts.js";
import { badge } from "./states.js";
import { readStranded } from "./stranded.js";
import { t } from "./texts.js";

// Name, label, and what fills it.
export const TABS = [
  ["readiness", t("Failover readiness"), asked(t("Is the standby ready to take over?"), readiness)],
  ["groups", t("Consumer groups"), groups],
  ["clients", t("Clients"), asked(t("Producers and consumers at both instances."), clients)],
  ["drift", t("Drift"), asked(t("Settings of topics and consumer groups that differ between the instances."), drift)],
  ["drill", t("Drill"), drill],
  ["moves", t("Moves"), moves],
  ["maintenance", t("Maintenance"), maintenance],
  [
    "divergence",
    t("Stranded messages"),
    asked(t("After a failover: messages that only the lost instance has."), readStranded),
  ],
];

const SUBJECTS = {
  copying: t("Copying"),
  topics: t("Topics"),
  copies: t("Verification"),
  standby: t("Standby"),
  settings: t("Drift"),
  consumers: t("Consumer groups"),
  clients: t("Clients"),
  transactions: t("Transactions"),
  routes: t("Routes"),
  delayed: t("Delayed messages"),
  decision: t("Nodes"),
  rehearsal: t("Rehearsal"),
  "other links": t("Other links"),
  objective: t("Objective"),
  rule: t("Failover rule"),
  buses: t("Event buses"),
};

// A part that is too costly to poll: it asks when it is opened, after a change, and on request.
function asked(intro, work) {
  return (page, node) => {
    const result = el("div", { class: "stack" });
    const ask = () => fill(result, t("Asking both instances …"), () => work(page.name, path`/v1/links/${page.name}`));
    const again = () => (result.isConnected ? ask() : removeEventListener("changed", again));
    addEventListener("changed", again);
    put(
      node,
      el("div", { class: "heading" }, el("p", { class: "subline" }, intro), button(t("Check again"), ask)),
      result,
    );
    ask();
  };
}

async function readiness(_, to) {
  const { primary, standby, verdict, checks, uncovered, rto_seconds: rto, at } = await get(`${to}/readiness`);
  // One cause is shown once, however many checks it has prevented.
  const made = checks.filter(({ cause }) => !cause);
  const prevented = checks.filter(({ cause }) => cause).map(({ subject }) => SUBJECTS[subject] ?? subject);
  const found = made.filter((check) => check.verdict === verdict).length;
  const [state, words] = {
    ready: ["ok", t("{} is ready to take over", standby)],
    at_risk: ["warning", t("{} is ready to take over. Warnings: {}", standby, found)],
    not_ready: ["failed", t("{} is not ready to take over. Problems: {}", standby, found)],
  }[verdict];
  const took =
    rto === null ? t("RTO unknown") : t("RTO: producers can send {} after the failover", format.duration(rto));
  const isBehind = checks.some((check) => check.subject === "copying" && check.verdict === "not_ready");
  const anyway =
    isBehind &&
    el(
      "p",
      {},
      t(
        "If {} is lost, you can fail over although copying has stopped. What was not copied is missing until it returns.",
        primary,
      ),
    );
  return [
    notice(state, el("b", {}, words), anyway, aside(format.joined(took, t("checked at {}", format.time(at))))),
    findings(made, SUBJECTS),
    el("div", {}, el("p", {}, t("Not checked:")), sentences([...prevented, ...uncovered])),
  ];
}

async function clients(_, to) {
  const { items, missing } = await get(`${to}/clients`);
  const KINDS = {
    producer: t("producer"),
    push: t("push consumer"),
    pull: t("pull consumer"),
    assigned: t("consumer with assigned queues"),
    broadcasting: t("broadcasting consumer"),
    pop: t("pop consumer"),
    proxied: t("consumer behind a proxy"),
  };
  const FOLLOWS = { true: ["ok", t("yes")], false: ["paused", t("no")], null: ["warning", t("unknown")] };
  const columns = [
    [t("Group"), ({ group, kind }) => [group, aside(KINDS[kind])]],
    [t("Instance"), ({ instance }) => instance],
    [t("Address"), ({ address, id }) => [address, aside(id)]],
    [t("Client"), ({ language, version }) => format.joined(language, version)],
    [t("Follows a move"), ({ follows }) => badge(...FOLLOWS[follows])],
  ];
  const note = ({ why }) => why && notice("warning", why);
  return [
    missing.length > 0 && notice("warning", t("Missing here:"), sentences(missing)),
    table(columns, items, { key: () => null, none: t("No client was found."), note }),
  ];
}

function groups(page, node) {
  const to = path`/v1/links/${page.name}/groups`;
  const follow = ({ name }) =>
    act(t("Sync consumer group {} again", name), t("Sync again"), `${to}${path`/${name}`}:follow`);
  const columns = [
    [t("Consumer group"), ({ name }) => name],
    [t("Follows its offsets at"), ({ home }) => home],
    [t("Queues"), ({ queues }) => format.count(queues), "number"],
    [t("Consumed again after a move"), (group) => format.messages(group.repeated_messages), "number"],
    [t("Skipped after a move"), (group) => format.messages(group.skipped_messages), "number"],
    may("operator") &&
      actionColumn(
        (group) => (group.why || group.held_back) && button(t("Sync again"), () => follow(group), "quiet", group.name),
      ),
  ];
  const note = ({ why, held_back: heldBack }) => (why || heldBack) && notice("warning", format.joined(why, heldBack));
  page.load(async () => {
    const { items, missing = [] } = await get(to);
    const none = t("No consumer group has committed an offset for these topics yet.");
    update(
      node,
      missing.length > 0 && notice("warning", t("Missing here:"), sentences(missing)),
      table(columns, items, { none, note }),
    );
  }, 5);
}

function drill(page, node) {
  const to = path`/v1/links/${page.name}/drill`;
  const start = () =>
    change({
      title: t("Start a drill"),
      confirm: t("Start a drill"),
      fields: [
        {
          path: "groups",
          label: t("Consumer groups to rehearse"),
          kind: "list",
          required: true,
          hint: t("Names with commas between."),
        },
      ],
      request: (body) => ({ method: "POST", to, body }),
    });
  const end = () =>
    act(t("End the drill"), t("End the drill"), `${to}:end`, {
      fields: [{ path: "force", label: t("Also if its consumers are still connected"), kind: "check" }],
    });
  const STATES = {
    waiting: ["ready", t("waiting for consumers")],
    consuming: ["catching_up", t("consuming")],
    level: ["ok", t("caught up")],
  };
  const columns = [
    [t("Consumer group"), ({ name, instance }) => [name, aside(instance)]],
    [t("State"), ({ state, why }) => [badge(...STATES[state]), aside(why)]],
    [t("Consumers"), ({ consumers }) => format.count(consumers), "number"],
    [t("Left to consume"), (group) => format.messages(group.messages_left), "number"],
  ];
  const intro = t(
    "In a drill, a copy of an application consumes at the standby under a group of its own. Production is not touched.",
  );
  page.load(async () => {
    const { groups: all, unknown = {} } = await get(to);
    const missed = format.reasons(unknown);
    const buttons =
      may("operator") && actions(button(t("Start a drill"), start), all.length > 0 && button(t("End the drill"), end));
    update(
      node,
      el("div", { class: "heading" }, el("p", { class: "subline" }, intro), buttons),
      missed.length > 0 && notice("warning", sentences(missed)),
      table(columns, all, { none: t("No drill is under way.") }),
    );
  }, 5);
}
