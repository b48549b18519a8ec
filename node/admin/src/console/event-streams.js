// Event streams: one source and one target of any type.

import { get, list, mayBuses, names, path } from "./api.js";
import { charts } from "./bus-charts.js";
import { editObject, existingObject, nameField, originFields, patternTest, targetFields } from "./bus-forms.js";
import { figures, origin, place, testButton, trouble, withWarnings } from "./bus.js";
import { change, prepared, remove, saving } from "./change.js";
import { showDeadLetters } from "./dead-letters.js";
import { el, put, update } from "./elements.js";
import { actionColumn, aside, button, heading, link, table } from "./parts.js";
import { t } from "./texts.js";

export default async function show(page) {
  const node = el("div", { class: "view" });
  if (page.name) {
    const letters = el("div", { class: "view" });
    put(page.root, heading(page.name), node, charts(page, to(page)), letters);
    await page.load(async () => update(node, streamTable([await get(to(page))])), 2);
    return mayBuses("operator") && showDeadLetters(page, to(page), letters);
  }
  const intro = t("An event stream brings one source to one target, such as a topic to Kafka, HTTP or a database.");
  put(page.root, heading(t("Event streams"), intro, createButton(t("New event stream"), "primary")), node);
  await page.load(async () => update(node, streamTable(await list("/v1/event-streams"))), 2);
}

export const createButton = (label, style) =>
  mayBuses("operator") &&
  button(
    label,
    prepared(() => edit()),
    style,
  );

const to = ({ name }) => path`/v1/event-streams/${name}`;

function streamTable(streams) {
  const source = ({ settings: { source }, ...stream }) =>
    source.bus ? `${t("Bus")} · ${source.bus}` : origin({ ...stream, settings: source });
  const columns = [
    [t("Name"), ({ name, settings }) => [link(`/event-streams/${name}`, name), aside(settings.about?.description)]],
    [t("Event source"), source],
    [t("Event target"), ({ settings }) => place(settings.target)],
    ...figures(({ status }) => status?.[0]),
    mayBuses("operator") && actionColumn(buttons),
  ];
  const note = (stream) => withWarnings(stream, trouble(stream.status?.[0], to(stream)));
  return table(columns, streams, { none: t("None yet."), note });
}

function buttons(stream) {
  const { name, settings } = stream;
  const [label, desired] = settings.desired === "running" ? [t("Pause"), "paused"] : [t("Resume"), "running"];
  const set = async () => {
    const existing = await existingObject(to(stream));
    const request = () => saving(null, existing)({ ...existing.value, desired });
    change({ title: `${label} ${name}`, confirm: label, request });
  };
  return [
    testButton(stream),
    button(label, prepared(set), "quiet", name),
    button(
      t("Edit"),
      prepared(() => edit(name)),
      "quiet",
      name,
    ),
    button(t("Delete"), () => remove(t("Delete {}", name), to(stream)), "quiet", name),
  ];
}

// A field of a target, for the member `target`.
const ofTarget = (field) => ({
  ...field,
  path: Array.isArray(field.path) ? ["target", ...field.path] : `target.${field.path}`,
  when: field.when && ((value) => field.when(value.target)),
});

function edit(name) {
  return editObject("event-streams", [name], t("New event stream"), async (existing) => {
    const kinds = [
      ["rocketmq", t("A RocketMQ topic")],
      ["kafka", t("A Kafka topic")],
      ["bus", t("Bus")],
      ["webhook", t("Webhook")],
      ["schedule", t("A schedule")],
    ];
    if (existing) existing.value.kind = kinds.map(([kind]) => kind).find((kind) => existing.value.source[kind]);
    const [instances, connections, buses] = await Promise.all(
      ["instances", "connections", "buses"].map((kind) => names(`/v1/${kind}`)),
    );
    const fixed = Boolean(existing);
    const choice = (kind, key, label, options) => ({
      path: `source.${key}`,
      label,
      kind: "select",
      options,
      required: true,
      fixed,
      when: (value) => value.kind === kind,
    });
    const [type, ...target] = (await targetFields(existing?.value.target)).filter(Boolean).map(ofTarget);
    return {
      beside: patternTest,
      value: { target: { type: "http" } },
      fields: [
        nameField(existing),
        { path: "kind", label: t("Events come from"), kind: "select", options: kinds, fixed },
        ...originFields("source.", existing, instances, connections),
        choice("bus", "bus", t("Bus"), buses),
        choice("webhook", "instance", t("Instance that keeps its events"), instances),
        { path: "pattern", label: t("Event pattern"), kind: "area", hint: t("Leave it empty for every event.") },
        { ...type, label: t("Type of the target") },
        ...target,
        { path: "about.description", label: t("Description"), more: true },
      ],
      request: ({ kind, ...value }) =>
        saving("/v1/event-streams", existing)({ ...value, source: { [kind]: {}, ...value.source } }),
      done: () => void (location.hash = "/event-streams"),
    };
  });
}
