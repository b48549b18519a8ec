// Where is my event? The events of a bus, what each rule did with one, a test event, and replays.

import { get, list, path } from "./api.js";
import { change, prepared } from "./change.js";
import { el, put } from "./elements.js";
import { Form, submitting } from "./form.js";
import * as format from "./format.js";
import { block, indented } from "./message.js";
import { actions, aside, button, code, empty, fill, notice, table } from "./parts.js";
import { badge } from "./states.js";
import { t } from "./texts.js";

const LIMIT = 50;

const DELIVERIES = {
  waiting: ["ready", t("waiting")],
  retrying: ["blocked", t("retrying")],
  delivered: ["ok", t("delivered")],
  dead_letter: ["warning", t("dead letter")],
  dropped: ["warning", t("dropped")],
  stopped: ["faulted", t("stopped")],
  passed: ["ready", t("passed without a record")],
};

export function showEvents(bus, node) {
  const to = path`/v1/buses/${bus}/events`;
  const form = new Form([
    { path: "id", label: t("Event id") },
    { path: "from", label: t("Stored from"), kind: "time" },
    { path: "until", label: t("Stored until"), kind: "time" },
  ]);
  const result = el("div", { class: "stack" });
  const find = (id) => {
    form.fields[0].input.value = id;
    search();
  };
  const search = (after) =>
    fill(result, t("Searching …"), async () => {
      const query = form.read();
      const { items, next } = await get(to, query.id ? { id: query.id } : { ...query, after, limit: LIMIT });
      if (query.id)
        return items.length > 0
          ? items.map(trace)
          : empty(t("The bus has no such event: it was never stored, or has expired."));
      const columns = [
        [t("Event id"), ({ id }) => button(id, () => find(id), "quiet")],
        [t("Stored"), (item) => format.dateTime(item.stored_at)],
        [t("Type"), ({ type }) => code(type)],
        [t("Event source"), ({ source }) => code(source)],
      ];
      const none = query.from ? t("No event in this time.") : t("No event in the last ten minutes.");
      return [table(columns, items, { none }), next && actions(button(t("Next"), () => search(next)))];
    });
  const submit = el("button", { type: "submit", class: "primary" }, t("Search"));
  const buttons = actions(
    button(t("Send a test event"), () => sendEvent(to, find)),
    button(
      t("Replay"),
      prepared(() => replay(bus)),
    ),
  );
  put(
    node,
    el("div", { class: "heading" }, el("h2", {}, t("Where is my event?")), buttons),
    submitting(() => search(), { class: "card filters", role: "search" }, form.node, submit),
    result,
  );
  search();
}

function trace(event) {
  const attempt = ({ at, place, answer, replay: isReplay }) =>
    aside(format.joined(format.time(at), isReplay && t("replay"), place, answer));
  const steps = event.rules.flatMap(({ rule, why, matches, targets }) => {
    if (targets.length === 0)
      return [
        {
          name: rule,
          result: badge("paused", matches ? t("matches, and has no target") : t("does not match")),
          details: aside(why),
        },
      ];
    return targets.map((each) => ({
      name: `${rule} → ${each.target}`,
      result: badge(...DELIVERIES[each.state]),
      details: [aside(each.why), each.attempts.map(attempt)],
    }));
  });
  const columns = [
    [t("Rule"), ({ name }) => name],
    [t("Result"), ({ result }) => result],
    [t("Details"), ({ details }) => details, "wide"],
  ];
  return el(
    "article",
    { class: "card stack" },
    el(
      "p",
      {},
      el("b", {}, event.id),
      aside(t("stored {} in {} at offset {}", format.dateTime(event.stored_at), event.queue, event.offset)),
    ),
    event.warnings?.map((warning) => notice("warning", warning)),
    table(columns, steps, { none: t("The bus has no rule.") }),
    block(indented(event.event) ?? event.event, t("Event")),
  );
}

// The JSON of an event, with its data as typed. Parsing it would round large numbers.
function written({ data, ...attributes }) {
  if (!data || !indented(data)) return JSON.stringify({ ...attributes, data });
  return `${JSON.stringify(attributes).slice(0, -1)},"data":${data}}`;
}

function sendEvent(to, find) {
  const id = `test-${Date.now().toString(36)}`;
  change({
    title: t("Send a test event"),
    confirm: t("Send"),
    value: { id, source: "console", type: "test", data: '{"hello": "world"}' },
    fields: [
      { path: "id", label: t("Event id"), required: true },
      { path: "source", label: t("Event source"), required: true },
      { path: "type", label: t("Type"), required: true },
      { path: "data", label: t("Data as JSON"), kind: "area" },
    ],
    request: (event) => ({ method: "POST", to, body: written(event) }),
    plan: () => el("p", {}, t("The event is stored on the bus. Every rule that matches delivers it like any other.")),
    // The broker's index needs a moment.
    done: (_, event) => void setTimeout(() => find(event.id), 1000),
  });
}

async function replay(bus) {
  const rules = (await list("/v1/rules"))
    .map(({ settings }) => settings)
    .filter((rule) => rule.bus === bus)
    .map(({ name }) => name);
  change({
    title: t("Replay events of {}", bus),
    intro: t("The targets of these rules get the events of a period again."),
    confirm: t("Replay"),
    value: { rules, from: Date.now() - 600000 },
    fields: [
      { path: "rules", label: t("Rules"), kind: "list", required: true },
      { path: "from", label: t("Stored from"), kind: "time", required: true },
      { path: "until", label: t("Stored until"), kind: "time" },
    ],
    request: (body) => ({ method: "POST", to: path`/v1/buses/${bus}:replay`, body }),
  });
}
