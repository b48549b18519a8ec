// Creates or edits a stream in four steps, with messages of the source beside them that show what the rules do.

import { get, list, path, read, send } from "./api.js";
import { change, saving } from "./change.js";
import { el, put, update } from "./elements.js";
import { createButton } from "./event-streams.js";
import { Form, submitting } from "./form.js";
import * as format from "./format.js";
import { excerpt } from "./message.js";
import { actions, aside, button, empty, findings, heading, link, notice, refusal, sentences } from "./parts.js";
import { badge } from "./states.js";
import { t } from "./texts.js";

const PREVIEWED = 6;
const TYPING = 500;

function steps(instances, topics, isNew) {
  const fixed = !isNew;
  const instance = (end) => ({
    path: `${end}.instance`,
    label: t("Instance"),
    kind: "select",
    options: instances,
    required: true,
    fixed,
  });
  const rule = (name, label) => ({ path: `transform.${name}`, label, kind: "rule" });
  const goesOn = (value) => value.run?.errors_tolerance === "all";
  return [
    [
      t("Source"),
      t("Which topic is copied, and from where on."),
      [
        instance("source"),
        { path: "source.topic", label: t("Topic"), required: true, fixed, suggestions: topics },
        isNew && { path: "source.start", label: t("Start with"), kind: "start" },
      ],
    ],
    [
      t("Filter"),
      t("Leave these empty to copy every message. A message must pass all that are filled in."),
      [
        { path: "source.filter.tag", label: t("Tags"), example: "paid || shipped" },
        {
          path: "source.filter.sql",
          label: "SQL92",
          example: "region = 'north' AND amount > 100",
          hint: t("About the properties of a message."),
        },
        {
          path: "source.filter.pattern",
          label: t("Event pattern"),
          kind: "area",
          example: '{"data": {"body": {"city": ["Hohhot"]}}}',
        },
        {
          path: "source.body_format",
          label: t("Rules read the body as"),
          kind: "select",
          options: [
            ["text", t("text")],
            ["json", "JSON"],
            ["binary", t("binary")],
          ],
          hint: t("Choose JSON to use its fields in a pattern or a transform."),
        },
      ],
    ],
    [
      t("Transform"),
      t("Leave these unchanged for exact copies."),
      [
        rule("body", t("Body")),
        rule("tags", t("Tag")),
        rule("keys", t("Keys")),
        rule("properties", t("Properties")),
        { ...rule("sharding_key", t("Sharding key")), more: true },
      ],
    ],
    [
      t("Target"),
      t("Where the copies go. A topic that is missing is created."),
      [
        instance("target"),
        { path: "target.topic", label: t("Topic"), required: true, fixed },
        { path: "name", label: t("Name of the stream"), required: true, fixed },
        { path: "about.description", label: t("Description"), more: true },
        {
          path: "target.mapping",
          label: t("Target queue"),
          kind: "select",
          more: true,
          fixed,
          options: [
            ["same_queue", t("The same as at the source")],
            ["sharding_key", t("By sharding key")],
            ["round_robin", t("Round robin")],
          ],
        },
        {
          path: "run.errors_tolerance",
          label: t("A message that cannot be copied"),
          kind: "select",
          more: true,
          options: [
            ["none", t("stops its queue")],
            ["all", t("is set aside, and copying goes on")],
          ],
        },
        {
          path: "run.dead_letters.instance",
          label: t("Instance for dead letters"),
          kind: "select",
          options: [["", t("none: park them at the source")], ...instances],
          more: true,
          when: goesOn,
        },
        {
          path: "run.dead_letters.topic",
          label: t("Topic for dead letters"),
          more: true,
          when: (value) => goesOn(value) && value.run.dead_letters?.instance,
        },
        {
          path: "run.throttle.messages_per_second",
          label: t("At most so many messages a second"),
          kind: "number",
          more: true,
        },
      ],
    ],
  ];
}

async function existingStream(name) {
  const to = path`/v1/streams/${name}`;
  const {
    answer: { about, networks, run, source, target, transform },
    version,
  } = await read({ to });
  if (source.filter?.tag === "*") delete source.filter.tag;
  return { to, version, value: { name, about, networks, run, source, target, transform } };
}

export default async function show(page) {
  const existing = page.name === "-" ? null : await existingStream(page.name);
  const title = existing ? t("Edit stream {}", page.name) : t("New stream");
  // People add the source first.
  const instances = (await list("/v1/instances"))
    .toSorted((one, other) => one.created_at - other.created_at)
    .map(({ name }) => name);
  if (instances.length === 0)
    return put(
      page.root,
      heading(title),
      notice("warning", t("Add an instance first."), " ", link("/instances", t("Instances"))),
    );
  const start = existing?.value ?? {
    source: { instance: instances[0] },
    target: { instance: instances[1] ?? instances[0] },
  };
  const topics = el("datalist", {});
  const all = steps(instances, topics, !existing).map(([label, intro, fields]) => ({
    label,
    intro,
    form: new Form(fields, start),
  }));
  const value = () => all.reduce((request, { form }) => form.read(request), start);
  const [left, preview] = [el("div", { class: "card stack" }), new Preview(value)];

  function open(position) {
    const { label, intro, form } = all[position];
    const isLast = position === all.length - 1;
    if (isLast && !existing) suggestTarget(form, value().source);
    const tab = (step, index) =>
      el(
        "li",
        {},
        el(
          "button",
          {
            type: "button",
            class: "quiet",
            "aria-current": index === position && "step",
            click: () => (index < position || left.querySelector("form").reportValidity()) && open(index),
          },
          `${index + 1}. ${step.label}`,
        ),
      );
    const next = el("button", { type: "submit", class: "primary" }, isLast ? t("Review") : t("Next step"));
    const stepTitle = el("h2", { tabindex: "-1" }, label);
    const buttons = actions(next, position > 0 && button(t("Back"), () => open(position - 1)));
    put(
      left,
      el("ol", { class: "wizard" }, all.map(tab)),
      submitting(
        () => (isLast ? review() : open(position + 1)),
        {},
        stepTitle,
        el("p", { class: "subline" }, intro),
        form.node,
        buttons,
      ),
    );
    stepTitle.focus({ preventScroll: true });
  }

  function review() {
    for (const { form } of all) form.refuse();
    const refused = (failure) => {
      const position = all.findIndex(({ form }) => failure.faults?.some((fault) => form.fieldOf(fault)));
      if (position < 0) return false;
      open(position);
      setTimeout(() => all[position].form.refuse(failure));
      return true;
    };
    const done = ({ name }) => void (location.hash = `/streams/${name}`);
    change({
      title,
      value: value(),
      request: saving("/v1/streams", existing),
      plan: existing ? null : plan,
      confirm: existing ? t("Save") : t("Create stream"),
      refused,
      done,
    });
  }

  let listed;
  const input = async () => {
    preview.soon();
    const { instance } = value().source;
    if (existing || instance === listed) return;
    listed = instance;
    // The preview says why an instance does not answer.
    const { items } = await get(path`/v1/instances/${instance}/topics`).catch(() => ({ items: [] }));
    if (instance === listed)
      put(
        topics,
        items.map((topic) => el("option", { value: topic })),
      );
  };
  const other = !existing && createButton(t("Other sources and targets: Kafka, HTTP, databases"));
  put(page.root, heading(title, null, other), el("div", { class: "columns", input }, left, preview.node));
  open(existing ? 1 : 0);
  input();
  page.load(() => preview.load(), 5);
}

// Names the target topic and the stream like the source topic, unless the user has named them.
function suggestTarget(form, { instance, topic = "" }) {
  for (const field of form.fields) {
    const other =
      field.path === "target.instance" &&
      field.input.value === instance &&
      !field.isSuggested &&
      [...field.input.options].find((option) => option.value !== instance);
    if (other) field.input.value = other.value;
    const suggestion = { "target.topic": topic, name: topic.replace(/[^\w.-]/g, "-") }[field.path];
    if (suggestion !== undefined && ["", field.suggestion].includes(field.input.value))
      field.input.value = field.suggestion = suggestion;
    field.isSuggested = true;
  }
}

function plan({ stream, would_copy: copy, would_create: topic, findings: found }, { source: { start, filter = {} } }) {
  const filters = Object.values(filter);
  const waiting = format.messages(copy.messages_to_copy);
  return [
    sentences(
      [
        t("Stream {} copies {} to {}.", stream.name, format.end(stream.source), format.end(stream.target)),
        { earliest: t("It begins with the oldest message that is kept."), latest: t("It copies only new messages.") }[
          start
        ] ?? t("It begins with the messages of {}.", format.dateTime(start.timestamp)),
        filters.length > 0 && t("Only messages that pass this filter are copied: {}", filters.join("; ")),
        t("Source queues: {}. Waiting to be read: {}.", copy.queues.length, waiting ?? t("unknown")),
        topic && t("The topic {} is created.", format.end(topic)),
      ].filter(Boolean),
    ),
    findings(found),
  ];
}

class Preview {
  constructor(value) {
    Object.assign(this, { value, list: el("div", { class: "stack" }) });
    this.node = el(
      "section",
      { class: "stack" },
      el(
        "div",
        {},
        el("h2", {}, t("Live preview")),
        aside(t("The newest messages of the source, with your rules. Nothing is changed.")),
      ),
      this.list,
    );
  }

  soon() {
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.load(), TYPING);
  }

  async load() {
    const { source, transform } = this.value();
    const turn = (this.turn = Symbol());
    if (!this.list.isConnected || document.querySelector("dialog")) return;
    if (!source.topic) return update(this.list, empty(t("Name a topic to see its messages.")));
    const body = { source: { ...source, start: undefined }, transform, messages: PREVIEWED };
    const show = ({ messages }) =>
      messages.length > 0 ? messages.toReversed().map(previewed) : empty(t("The topic has no messages yet."));
    const result = await send({ method: "POST", to: "/v1/streams:preview", body }).then(show, refusal);
    if (turn === this.turn) update(this.list, result);
  }
}

function previewed({ source, offset, stored_at: at, outcome, rules, original, outgoing }) {
  const [state, words] = {
    kept: ["ok", t("would be copied")],
    left_out: ["paused", t("left out")],
    failed: ["failed", t("cannot be copied")],
  }[outcome];
  const deciding = rules.find((rule) => rule.outcome !== "kept");
  const isChanged = outgoing && excerpt(outgoing).textContent !== excerpt(original).textContent;
  return el(
    "article",
    { class: "card previewed", "data-outcome": outcome },
    el(
      "div",
      { class: "heading" },
      badge(state, words),
      aside(format.joined(`${format.queue(source)} @ ${offset}`, format.time(at))),
    ),
    excerpt(original),
    deciding && aside(deciding.why),
    isChanged && [el("b", {}, t("Its copy")), excerpt(outgoing)],
  );
}
