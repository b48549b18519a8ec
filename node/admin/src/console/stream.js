// One stream: its state, what it does, its charts and its queues.

import { get, list, may, path, send, session } from "./api.js";
import { brokerDecisions } from "./brokers.js";
import { pauseOrResume, remove, report } from "./change.js";
import { Chart } from "./chart.js";
import { el, put, update } from "./elements.js";
import { failures, faults } from "./faults.js";
import { Form } from "./form.js";
import * as format from "./format.js";
import { isPaused, rate, rpo } from "./lists.js";
import {
  actions,
  aside,
  button,
  code,
  facts,
  heading,
  link,
  notice,
  reason,
  refusal,
  section,
  table,
} from "./parts.js";
import { retireQueuesOfStream } from "./retire-queues.js";
import { badge, shownState } from "./states.js";
import { t } from "./texts.js";
import { verifyStream } from "./verify.js";

const HOUR = 3600000;
const VERIFIED_MESSAGES = 1000;

export default async function show(page) {
  const to = path`/v1/streams/${page.name}`;
  const [head, details] = [el("div", { class: "stack" }), el("div", { class: "view" })];
  const charts = new Charts(to);
  let [settings, partitions, overview] = [await get(to), null, null];
  const draw = () => {
    const status = overview?.streams[0];
    if (!status)
      return update(
        head,
        heading(page.name),
        overview && notice("paused", t("This stream is not known here yet, or was deleted.")),
      );
    update(head, top(status, settings, partitions ?? [], overview.at));
    update(
      details,
      section(t("What it does"), rules(settings)),
      partitions && section(t("Queues"), queues(partitions, overview.nodes)),
      failures(status),
    );
    charts.show(status, overview.at);
  };
  put(page.root, head, charts.node, details);
  page.watch({ stream: page.name }, (latest) => {
    overview = latest;
    draw();
  });
  page.load(async () => {
    partitions = await list(`${to}/partitions`);
    draw();
  }, 2);
  page.load(async () => (settings = await get(to)));
  page.load(() => charts.load(), 10);
}

function top(status, settings, partitions, now) {
  const { name, figures, catch_up: catchUp } = status;
  const to = path`/v1/streams/${name}`;
  const isOwn = !settings.link;
  const buttons = may("operator") && [
    pauseOrResume(name, to, isPaused(status)),
    isOwn && link(`/streams/${name}/edit`, t("Edit"), "button"),
    link(
      `/messages?${new URLSearchParams({ instance: status.source.instance, topic: status.source.topic })}`,
      t("Messages"),
      "button",
    ),
    button(t("Verify"), () => verify(name)),
    button(t("Retire queues"), () => retireQueuesOfStream(name)),
    isOwn && button(t("Delete"), () => remove(t("Delete stream {}", name), to, { typed: name, after: "/streams" })),
  ];
  const ends = `${format.end(status.source)} → ${format.end(status.target)}`;
  const { compared_messages: compared, differences } = figures.verified;
  const verified =
    differences > 0
      ? t("{} differ", format.messages(differences))
      : compared > 0
        ? t("no difference")
        : t("not started");
  const decisions = faults(name, partitions);
  return [
    heading(
      [name, " ", badge(shownState(status))],
      [ends, settings.link && [" · ", link(`/links/${settings.link}`, t("part of link {}", settings.link))]],
      buttons,
    ),
    decisions.length > 0 ? decisions : reason(status, now),
    brokerDecisions(status),
    catchUp && progress(catchUp),
    facts(
      [t("Rate"), rate(status)],
      [
        t("Lag"),
        format.messages(figures.lag_messages),
        figures.lag_messages > 0 &&
          figures.lag_seconds !== null &&
          t("{} behind", format.duration(figures.lag_seconds)),
      ],
      ["RPO", rpo(status), !isPaused(status) && t("lost if the source failed now")],
      [
        t("Copied"),
        format.count(figures.copied_messages),
        t("{} since the nodes started", format.bytes(figures.copied_bytes)),
      ],
      [t("Filtered"), format.count(figures.filtered_messages)],
      [t("Failed messages"), format.count(format.failed(figures))],
      [t("Verification"), verified, compared > 0 && t("{} compared", format.messages(compared))],
    ),
  ];
}

function progress(catchUp) {
  const left =
    catchUp.remaining_messages === null
      ? t("backlog unknown")
      : t("{} to go", format.messages(catchUp.remaining_messages));
  const reached = catchUp.copied_up_to !== null && t("copied up to {}", format.dateTime(catchUp.copied_up_to));
  return el(
    "div",
    {},
    el("progress", { max: 100, value: catchUp.percent, "aria-label": t("catching up") }),
    aside(format.joined(left, format.timeToCatchUp(catchUp), reached, catchUp.slowed_by)),
  );
}

function rules({ source, transform = {}, run = {}, about = {} }) {
  const { tag, sql, pattern } = source.filter ?? {};
  const filters = [
    tag && tag !== "*" && [t("Tags"), code(tag)],
    sql && ["SQL92", code(sql)],
    pattern && [t("Event pattern"), code(pattern)],
  ].filter(Boolean);
  const changes = Object.entries(transform).filter(([, rule]) => rule);
  const failing =
    run.errors_tolerance !== "all"
      ? t("stops its queue")
      : run.dead_letters
        ? t("goes to {}", format.end(run.dead_letters))
        : t("is parked");
  return facts(
    about.description && [t("Description"), about.description],
    ...(filters.length > 0 ? filters : [[t("Filter"), t("none: every message is copied")]]),
    ...(changes.length > 0
      ? changes.map(([field, rule]) => [t("Sets {}", field), code(rule.template ?? rule.value ?? rule.form)])
      : [[t("Transform"), t("none: copies are unchanged")]]),
    [t("A message that cannot be copied"), failing],
  );
}

function queues(partitions, nodes) {
  const name = (id) => nodes.find((node) => node.id === id)?.name ?? String(id);
  const owner = ({ owner: id, figures }) =>
    id === null
      ? t("none")
      : [name(id), figures?.read_path === "relay" && aside(t("reads through {}", name(figures.relay)))];
  const columns = [
    [t("Source queue"), (item) => [format.queue(item.source), aside(`→ ${format.queue(item.target)}`)]],
    [t("State"), (item) => [badge(shownState(item)), item.figures?.dormant && aside(t("dormant: checked every 20 s"))]],
    [t("Rate"), ({ figures }) => format.rate(figures?.copied_messages_per_second), "number"],
    [t("Lag"), ({ figures }) => format.count(figures?.lag_messages), "number"],
    [
      t("Replicated offset"),
      ({ checkpoint }) => (checkpoint ? format.count(checkpoint.source_next) : t("none yet")),
      "number",
    ],
    [t("Node"), owner],
  ];
  return table(columns, partitions, {
    key: (item) => format.queue(item.source),
    none: t("The queues of the source topic are not known yet."),
  });
}

function verify(name) {
  report(t("Verify {}", name), t("Comparing copies with their originals …"), async () => {
    const { is_sound: isSound, partitions } = await send({
      method: "POST",
      to: path`/v1/streams/${name}:verify`,
      query: { messages: VERIFIED_MESSAGES },
    });
    const offsets = (title, field) => [title, (item) => item[field]?.join(", ") || "0", "number"];
    const columns = [
      [t("Source queue"), (item) => format.queue(item.source)],
      [t("Compared"), (item) => format.count(item.compared), "number"],
      offsets(t("Missing"), "missing"),
      offsets(t("Doubled"), "doubled"),
      offsets(t("Different"), "different"),
      offsets(t("Out of order"), "misplaced"),
      offsets(t("Unexpected"), "unexpected"),
    ];
    const words = isSound
      ? t("No difference in the last {} messages of each queue.", format.count(VERIFIED_MESSAGES))
      : t("Some copies differ. The table has their source offsets.");
    const whole = button(t("Verify all messages"), () => verifyStream(name));
    return [notice(isSound ? "ok" : "failed", words), table(columns, partitions), actions(whole)];
  });
}

// The last hour from the node, and longer periods from Prometheus.
class Charts {
  constructor(to) {
    Object.assign(this, { to, points: [], hours: 1, trouble: el("div", {}) });
    this.charts = [
      new Chart({
        title: t("Rate"),
        unit: t("messages a second"),
        key: "copied_messages_per_second",
        show: format.rate,
        tone: "rate",
      }),
      new Chart({ title: t("Lag"), unit: t("messages"), key: "lag_messages", show: format.messages, tone: "lag" }),
    ];
    const periods = [
      ["1", t("Last hour")],
      ["6", t("6 hours")],
      ["24", t("24 hours")],
      ["168", t("7 days")],
      ["720", t("30 days")],
    ];
    const form = new Form([{ path: "hours", label: t("Period"), kind: "select", options: periods }]);
    const input = () => {
      Object.assign(this, { hours: Number(form.read().hours), points: [], loaded: 0 });
      this.load();
    };
    const choice = session.long_history && el("div", { class: "filters", input }, form.node);
    this.node = el(
      "div",
      { class: "card stack" },
      choice,
      this.trouble,
      el(
        "div",
        { class: "charts" },
        this.charts.map((chart) => chart.node),
      ),
    );
  }

  async load() {
    const { hours } = this;
    if (hours > 1 && Date.now() - this.loaded < 60000) return;
    this.loaded = Date.now();
    try {
      const points =
        hours > 1
          ? (await get(`${this.to}/history`, { hours })).items
          : (await get(`${this.to}:status`, { history_since: 0 })).history;
      if (hours === this.hours) this.points = points ?? [];
      put(this.trouble);
    } catch (failure) {
      put(this.trouble, hours > 1 && refusal(failure));
    }
    if (this.status) this.show(this.status, this.now);
  }

  // The present is the last point, so that a line reaches the edge between two points of the history.
  show(status, now) {
    Object.assign(this, { status, now });
    const points = [...this.points.filter((point) => point.at < now), { at: now, ...status.figures }];
    const period = this.hours > 1 ? { spans: [this.hours * HOUR], longestStep: (this.hours * HOUR) / 100 } : {};
    for (const chart of this.charts) chart.update(points, now, period);
  }
}
