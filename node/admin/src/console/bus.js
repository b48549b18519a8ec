// One bus: its rules with their targets, its sources, and its events.

import { base, get, list, mayBuses, path, send } from "./api.js";
import { charts } from "./bus-charts.js";
import { showEvents } from "./bus-events.js";
import { editBus, editRule, editSource, editTarget, removeTarget } from "./bus-forms.js";
import { change, prepared, remove, report } from "./change.js";
import { showDeadLetters, targetOf } from "./dead-letters.js";
import { el, put, update } from "./elements.js";
import * as format from "./format.js";
import {
  actionColumn,
  actions,
  aside,
  button,
  code,
  empty,
  heading,
  help,
  link,
  notice,
  section,
  table,
  tabs,
} from "./parts.js";
import { badge } from "./states.js";
import { t } from "./texts.js";

export default async function show(page) {
  const { name } = page;
  const to = path`/v1/buses/${name}`;
  const { settings, status = [] } = await get(to);
  // Its targets have followed the link of its instance, if that has moved.
  const instance = status.find(({ rule, state }) => rule && state === "running")?.instance ?? settings.instance;
  const node = el("div", { class: "view" });
  const buttons = mayBuses("operator") && [
    button(
      t("Edit"),
      prepared(() => editBus(name)),
    ),
    button(t("Delete"), () => remove(t("Delete bus {}", name), to, { typed: name, after: "/buses" })),
  ];
  const all = [
    ["rules", t("Rules and sources")],
    ["charts", t("Charts")],
    ...(mayBuses("operator")
      ? [
          ["events", t("Events")],
          ["dead-letters", t("Dead letters")],
        ]
      : []),
  ];
  const [tab] = all.find(([key]) => key === page.query.tab) ?? all[0];
  const parts = tabs(`/buses/${name}`, all, tab);
  put(page.root, heading(name, format.joined(t("kept on {}", instance), settings.description), buttons), parts, node);
  if (tab === "events") return showEvents(name, node);
  if (tab === "charts") return put(node, charts(page, to));
  if (tab === "dead-letters") return showDeadLetters(page, to, node);
  const own = async (kind) => (await list(`/v1/${kind}`)).filter((item) => item.settings.bus === name);
  await page.load(async () => {
    const [rules, sources] = await Promise.all([own("rules"), own("sources")]);
    const add = (label, edit) =>
      mayBuses("operator") &&
      button(
        label,
        prepared(() => edit(name)),
      );
    update(
      node,
      section(
        [t("Rules"), add(t("New rule"), editRule)],
        rules.length > 0
          ? rules.map(rule)
          : empty(t("No rule yet. A rule selects events, and its targets deliver them.")),
      ),
      section([t("Sources"), add(t("New source"), editSource)], sourceTable(sources)),
    );
  }, 2);
}

// Why a target or source stands still, what it has lost, and the decisions about it.
export function trouble(status, to) {
  if (!status) return null;
  const { counts, why, replay_events: replaying, open_dead_letters: letters } = status;
  const stop = status.stop ?? status.retrying;
  const decide = (label, skip) => {
    const body = { target: status.rule ? status.name : undefined, stop, skip };
    return button(
      label,
      () =>
        change({
          title: `${label} ${status.name}`,
          confirm: label,
          danger: skip,
          request: () => ({ method: "POST", to: `${to}:decide`, body }),
        }),
      null,
      status.name,
    );
  };
  const lost = format.joined(
    counts.dropped > 0 && t("Dropped: {}", format.count(counts.dropped)),
    counts.missing > 0 && t("Gone before they were read: {}", format.count(counts.missing)),
    replaying > 0 && t("Left to replay: {}", format.count(replaying)),
  );
  if (!why && !lost && !letters) return null;
  const stopped =
    stop?.event &&
    (status.stop ? t("It has stopped at event {}.", stop.event) : t("It waits at event {}.", stop.event));
  const view = status.is_event_stream ? `/event-streams/${status.name}` : `/buses/${status.bus}?tab=dead-letters`;
  return notice(
    why ? status.state : "warning",
    why && el("p", {}, why, " ", help(status.code), " ", stopped),
    lost,
    letters && el("p", {}, link(view, t("Open dead letters: {}", format.count(letters)))),
    replaying > 0 && mayBuses("operator") && actions(button(t("Cancel the replay"), () => cancelReplay(status))),
    stop && mayBuses("operator") && actions(decide(t("Retry"), false), decide(t("Skip"), true)),
  );
}

function cancelReplay({ bus, rule: name }) {
  change({
    title: t("Cancel the replay of rule {}", name),
    confirm: t("Cancel the replay"),
    request: () => ({ method: "POST", to: path`/v1/buses/${bus}:cancel-replay`, body: { rules: [name] } }),
  });
}

// Adds the warnings of an object to the note below its row.
export function withWarnings({ warnings = [] }, note) {
  return warnings.length === 0 ? note : [note, ...warnings.map((warning) => notice("warning", warning))];
}

export function testButton(status) {
  const target = targetOf(status);
  const test = async () => {
    const { passed, finding } = await send({ method: "POST", to: "/v1/targets:test", body: { target } });
    return el("p", {}, badge(passed ? "ok" : "failed"), " ", finding);
  };
  return button(t("Test"), () => report(`${t("Test")} ${target}`, t("Checking …"), test), "quiet", target);
}

export const figures = (statusOf) => [
  [t("State"), (item) => badge(statusOf(item)?.state ?? "ready")],
  [t("Lag"), (item) => (statusOf(item) ? format.count(statusOf(item).lag_events) : "–"), "number"],
  [t("Delivered"), (item) => format.count(statusOf(item)?.counts.delivered) ?? "–", "number"],
];

export const place = ({ type, parameters = {} }) =>
  format.joined(
    type,
    ...["url", "address", "connection", "destination", "topic", "bus"].map(
      (key) => typeof parameters[key] === "string" && parameters[key],
    ),
  );

function rule({ settings: { bus, name, pattern, enabled, description, targets = [] }, status = [], warnings }) {
  const to = path`/v1/rules/${bus}/${name}`;
  const statusOf = ({ id }) => status.find((each) => each.name === id);
  const columns = [
    [t("Event target"), (target) => [target.id, aside(place(target))]],
    ...figures(statusOf),
    [t("Retries"), (target) => format.count(statusOf(target)?.counts.retries) ?? "–", "number"],
    mayBuses("operator") &&
      actionColumn(({ id }) => [
        testButton({ bus, rule: name, name: id }),
        button(
          t("Edit"),
          prepared(() => editTarget(bus, name, id)),
          "quiet",
          `${name}/${id}`,
        ),
        button(
          t("Delete"),
          prepared(() => removeTarget(bus, name, id)),
          "quiet",
          `${name}/${id}`,
        ),
      ]),
  ];
  const buttons =
    mayBuses("operator") &&
    actions(
      button(
        t("Add target"),
        prepared(() => editTarget(bus, name)),
        targets.length === 0 && "primary",
        name,
      ),
      button(
        t("Edit"),
        prepared(() => editRule(bus, name)),
        null,
        name,
      ),
      button(t("Delete"), () => remove(t("Delete rule {}", name), to), null, name),
    );
  const title = el(
    "div",
    {},
    el("h3", {}, name, " ", enabled === false && badge("paused", t("disabled"))),
    aside(description),
    code(pattern),
  );
  const none = t("This rule has no target yet, so it delivers nothing.");
  return el(
    "article",
    { class: "card stack", "data-key": name },
    el("div", { class: "heading" }, title, buttons),
    withWarnings({ warnings }),
    table(columns, targets, { key: ({ id }) => id, none, note: (target) => trouble(statusOf(target), to) }),
  );
}

export const origin = ({ settings: { rocketmq, kafka, schedule, webhook }, webhook_path: hook }) => {
  if (webhook)
    return hook
      ? el("details", {}, el("summary", {}, t("Webhook")), code(location.origin + base + hook))
      : t("Webhook");
  return rocketmq
    ? `RocketMQ · ${format.end(rocketmq)}`
    : kafka
      ? `Kafka · ${kafka.topic}`
      : schedule
        ? code(schedule.cron)
        : t("An application");
};

function sourceTable(sources) {
  const to = ({ name }) => path`/v1/sources/${name}`;
  const columns = [
    [t("Event source"), (source) => [source.name, el("div", { class: "aside" }, origin(source))]],
    ...figures(({ status }) => status?.[0]),
    mayBuses("operator") &&
      actionColumn((source) => [
        button(
          t("Edit"),
          prepared(() => editSource(source.settings.bus, source.name)),
          "quiet",
          source.name,
        ),
        button(t("Delete"), () => remove(t("Delete source {}", source.name), to(source)), "quiet", source.name),
      ]),
  ];
  return table(columns, sources, {
    none: t("No source yet. Applications can put events without one."),
    note: (source) => withWarnings(source, trouble(source.status?.[0], to(source))),
  });
}
