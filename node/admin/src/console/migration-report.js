// The reports of a migration: the assessment of an instance, and what still remains there.

import { send } from "./api.js";
import { el, put, setText, update } from "./elements.js";
import * as format from "./format.js";
import { actions, aside, download, empty, facts, findings, notice, pager, section, sentences, table } from "./parts.js";
import { t } from "./texts.js";

const ROWS = 25;
const NAMES = 8;

// Repeats a request until it has a result, or its progress is no longer shown.
export async function read(node, request, draw) {
  const [step, bar] = [
    el("span", { role: "status" }, t("Checking …")),
    el("progress", { "aria-label": t("Checking …") }),
  ];
  put(node, empty(bar, " ", step));
  for (let id; bar.isConnected;) {
    const answer = await send({ ...request, method: "POST", body: { ...request.body, id } });
    if (answer.result) return draw(answer.result);
    const { message, done, total } = answer.progress;
    Object.assign(bar, { max: total || 1, value: done });
    setText(step, format.joined(message, `${format.count(done)}/${format.count(total)}`));
    id = answer.id;
  }
}

// A section that shows a long list page by page; nothing for an empty one.
function paged(title, items, draw) {
  const node = el("div", { class: "stack" });
  const go = (skip) =>
    update(
      node,
      draw(items.slice(skip, skip + ROWS)),
      pager({ skip, shown: ROWS, total: items.length, size: ROWS }, go),
    );
  go(0);
  return items.length > 0 && section(title, node);
}

const listed = (title, items, ...columns) => paged(title, items, (some) => table(columns, some));
const named = ({ name, unused }) => [name, unused && aside(t("unused"))];
const unchecked = (all) => el("div", {}, el("p", {}, t("Not checked:")), sentences(all));

function few(all) {
  if (all.length <= NAMES) return all.join(", ") || t("none");
  const summary = el("summary", {}, `${all.slice(0, NAMES).join(", ")} (+${format.count(all.length - NAMES)})`);
  return el("details", {}, summary, all.slice(NAMES).join(", "));
}

export function assessment(found) {
  const KINDS = {
    normal: t("normal"),
    ordered: t("ordered"),
    delayed: t("delayed"),
    transactional: t("transactional"),
  };
  const obstacles = found.obstacles.map(({ kind, severity, subjects, message, advice }) => ({
    verdict: severity === "problem" ? "failed" : "warning",
    subject: kind,
    message: [subjects[0] !== "*" || subjects.length > 1 ? el("div", {}, few(subjects)) : null, message],
    advice,
  }));
  const size = [t("Estimated size"), (item) => format.bytes(item.size_bytes), "number"];
  const [topics, groups] = [
    [t("Topics"), (item) => few(item.topics)],
    [t("Consumer groups"), (item) => few(item.groups)],
  ];
  return [
    found.missing.length > 0 && notice("faulted", t("Missing here:"), sentences(found.missing)),
    facts(
      [t("Topics"), format.count(found.topics.length)],
      [t("Consumer groups"), format.count(found.groups.length)],
      [t("Estimated size"), format.bytes(found.size_bytes)],
      [t("Time to copy"), format.duration(found.copy_seconds), `${format.bytes(found.bytes_per_second)}/s`],
      [t("Users"), found.users && few(found.users)],
    ),
    section(
      [t("Obstacles"), download(t("Download the report"), `${found.old}-assessment.json`, found)],
      findings(obstacles) || empty(t("No obstacle was found.")),
    ),
    listed(
      [t("Waves"), found.file && download(t("Download for causeway apply"), `${found.old}-waves.json`, found.file)],
      found.waves,
      [t("Name"), named],
      topics,
      groups,
      size,
      [t("Time to copy"), (wave) => format.duration(wave.copy_seconds), "number"],
    ),
    listed(
      t("Topics"),
      found.topics.toSorted((one, other) => other.messages_last_hour - one.messages_last_hour),
      [t("Topic"), named],
      [t("Kinds of messages"), ({ kinds }) => few(kinds.map((kind) => KINDS[kind] ?? kind))],
      groups,
      [t("Messages"), (topic) => format.count(topic.messages), "number"],
      [t("In the last hour"), (topic) => format.count(topic.messages_last_hour), "number"],
      size,
    ),
    listed(
      t("Consumer groups"),
      found.groups,
      [t("Group"), named],
      topics,
      [t("Clients"), (group) => format.count(group.clients), "number"],
      [t("Unconsumed"), (group) => format.count(group.backlog_messages), "number"],
    ),
    listed(
      t("Clients"),
      found.clients,
      [t("Group"), ({ group, kind }) => [group, kind === "producer" && aside(t("producer"))]],
      [t("Address"), ({ address, id }) => [address, aside(id)]],
      [t("Client"), ({ language, version }) => format.joined(language, version) || null],
    ),
    listed(
      t("Brokers"),
      found.brokers.map(({ instance, name, version }) => ({ name: `${instance}/${name}`, version })),
      [t("Name"), named],
      [t("Version"), ({ version }) => version],
    ),
    listed(
      t("Settings that differ"),
      found.settings,
      [t("Name"), named],
      [found.old, (setting) => few(setting.old)],
      [found.new, (setting) => few(setting.new)],
    ),
    unchecked(found.uncovered),
  ];
}

export function account(found, isRecorded) {
  const { old, links, finished, remaining, topics, groups, uncovered } = found;
  const OUTCOMES = {
    empty: t("no messages"),
    copied: t("copied"),
    filtered: t("copied through rules"),
    consumed: t("consumed"),
    abandoned: t("abandoned"),
    remaining: t("still needed"),
  };
  const verdict = links.length
    ? t("Nothing of these links was found that still needs {}.", old)
    : t("Nothing was found that still needs {}.", old);
  const file = finished && isRecorded && download(t("Download the account"), `${old}-account.json`, found);
  return [
    finished
      ? notice("ok", verdict, actions(file))
      : notice("faulted", t("{} is still needed. Keep it and its links running.", old)),
    paged(t("What remains"), remaining, (some) =>
      findings(some.map((one) => ({ ...one, verdict: "failed", subject: one.kind }))),
    ),
    listed(
      t("Topics"),
      topics,
      [t("Topic"), named],
      [t("Result"), ({ outcome }) => OUTCOMES[outcome] ?? outcome],
      [t("Copied to"), (topic) => few(topic.copied_to)],
      [t("Messages"), (topic) => format.count(topic.messages), "number"],
      [t("Without a copy"), (topic) => format.count(topic.only_here_messages), "number"],
    ),
    listed(
      t("Consumer groups"),
      groups,
      [t("Group"), named],
      [t("Continues at"), (group) => few(group.continues_at)],
      [t("Unconsumed"), (group) => format.count(group.backlog_messages), "number"],
    ),
    unchecked(uncovered),
  ];
}
