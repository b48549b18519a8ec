// Where is my message? Searches an instance, and shows one message with its original and its copies.

import { get, names, path } from "./api.js";
import { el, put } from "./elements.js";
import { Form, submitting } from "./form.js";
import * as format from "./format.js";
import { atInstances, placeLink } from "./message-instances.js";
import { SYSTEM, body, excerpt, properties } from "./message.js";
import { aside, code, empty, facts, fill, heading, link, notice, section, sentences, table } from "./parts.js";
import { badge } from "./states.js";
import { t } from "./texts.js";

const LIMIT = 50;

export default async function show(page) {
  if (page.query.offset) return showOne(page);
  const instances = await names("/v1/instances");
  if (instances.length === 0)
    return put(page.root, heading(t("Where is my message?")), empty(t("Add an instance first.")));
  const { instance, topic, key, id, since, until } = page.query;
  const fields = [
    { path: "instance", label: t("Instance"), kind: "select", options: instances },
    { path: "topic", label: t("Topic"), example: t("all topics") },
    { path: "key", label: t("Key") },
    { path: "id", label: t("Message id") },
    { path: "since", label: t("Stored from"), kind: "time" },
    { path: "until", label: t("Stored until"), kind: "time" },
  ];
  const form = new Form(fields, {
    instance,
    topic,
    key,
    id,
    since: Number(since) || undefined,
    until: Number(until) || undefined,
  });
  const result = el("div", { class: "stack" });
  const search = () => {
    const { instance: name, ...query } = form.read();
    page.remember(form.read());
    fill(result, t("Searching …"), async () =>
      found(await get(path`/v1/instances/${name}/messages`, { ...query, limit: LIMIT }), query),
    );
  };
  const submit = el("button", { type: "submit", class: "primary" }, t("Search"));
  const intro = t("Search by key, id or time. With none of them, the newest messages are shown.");
  put(
    page.root,
    heading(t("Where is my message?"), intro),
    submitting(search, { class: "card filters", role: "search" }, form.node, submit),
    result,
  );
  if (instance) search();
}

function found({ items, has_more: hasMore, unsearched }, query) {
  const columns = [
    [t("Place"), placeLink],
    [t("Stored"), (item) => format.dateTime(item.stored_at)],
    [t("Message"), (item) => excerpt(item.message), "wide"],
  ];
  const none =
    query.key || query.id
      ? t("Not found. Keys and ids must match exactly, and the broker's index must be on.")
      : t("No message was found.");
  const missed = format.reasons(unsearched);
  return [
    missed.length > 0 && notice("warning", t("These topics were not searched whole:"), sentences(missed)),
    table(columns, query.since ? items : items.toReversed(), { none }),
    hasMore && empty(t("There may be more. Narrow the search to see them.")),
  ];
}

async function showOne(page) {
  const { instance, topic, broker, queue, offset } = page.query;
  const {
    found: message,
    counterparts,
    instances = [],
  } = await get(path`/v1/instances/${instance}/message`, {
    topic,
    broker,
    queue,
    offset,
  });
  const { TAGS: tag, KEYS: keys, UNIQ_KEY: id } = message.message.properties;
  put(
    page.root,
    heading(
      t("Message"),
      `${instance}/${topic} · ${broker}/${queue} @ ${offset}`,
      link(`/messages?${new URLSearchParams({ instance, topic })}`, t("Messages of this topic"), "button"),
    ),
    facts(
      [t("Message id"), id ? code(id) : t("none")],
      [t("Keys"), keys ?? t("none")],
      [t("Tag"), tag ?? t("none")],
      [t("Sent"), format.dateTime(message.born_at)],
      [t("Stored"), format.dateTime(message.stored_at)],
    ),
    atInstances(instances),
    el(
      "div",
      { class: "columns" },
      el(
        "div",
        { class: "view" },
        section(t("Body"), body(message.message)),
        section(t("Properties"), properties(message.message)),
      ),
      section(
        t("At the other side"),
        counterparts.length > 0
          ? counterparts.map((other) => counterpart(other, message))
          : empty(t("No stream copies this topic.")),
      ),
    ),
  );
}

function counterpart({ stream, state, why, found: other, differences }, message) {
  const [shape, words] = {
    original: ["ok", t("This is a copy. Its original:")],
    copied: ["ok", t("Copied")],
    waiting: ["starting", t("Not copied yet")],
    left_out: ["paused", t("Not copied, as intended")],
    missing: ["warning", t("Not found")],
    unknown: ["unknown", t("unknown")],
  }[state];
  const isBodyChanged = differences.some(({ field }) => field === "body");
  const all = differences
    .filter(({ field }) => field !== "body")
    .map((change) => ({ ...change, name: change.field.slice("properties.".length) }));
  const [changed, usual] = [false, true].map((isUsual) => all.filter(({ name }) => SYSTEM.test(name) === isUsual));
  const value = (text) => (text === "" ? aside(t("none")) : code(text));
  const columns = [
    [t("Property"), ({ name }) => code(name)],
    [t("Original"), ({ before }) => value(before)],
    [t("Copy"), ({ after }) => value(after)],
  ];
  return el(
    "article",
    { class: "card stack" },
    el("div", { class: "heading" }, badge(shape, words), link(`/streams/${stream}`, t("stream {}", stream))),
    why && el("p", {}, why),
    other && [
      el(
        "p",
        {},
        placeLink(other),
        aside(
          t(
            "stored {}, {} apart",
            format.dateTime(other.stored_at),
            format.duration(Math.abs(other.stored_at - message.stored_at) / 1000),
          ),
        ),
      ),
      isBodyChanged
        ? [el("h3", {}, t("The body there differs")), body(other.message)]
        : el("p", {}, t("The bodies are the same.")),
      changed.length > 0 && [el("h3", {}, t("Properties that differ")), table(columns, changed)],
      usual.length > 0 &&
        el(
          "details",
          {},
          el("summary", {}, t("Properties of brokers and of Causeway that differ")),
          table(columns, usual),
        ),
    ],
  );
}
