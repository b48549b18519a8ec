// The records of a link's moves, with their roll calls.

import { get, path } from "./api.js";
import { el, update } from "./elements.js";
import * as format from "./format.js";
import { actions, aside, download, empty, facts, notice, section, table } from "./parts.js";
import { badge } from "./states.js";
import { t } from "./texts.js";

const STATES = {
  stayed: ["failed", t("still at the old instance")],
  silent: ["failed", t("not seen")],
  unknown: ["warning", t("unknown")],
  awaited: ["paused", t("awaited")],
  quiet: ["paused", t("quiet")],
  arrived: ["ok", t("arrived")],
};

const STEPS = {
  closing: t("closing"),
  fencing: t("fencing"),
  draining: t("draining"),
  opening: t("opening"),
  giving: t("delayed messages"),
};

const between = (from, to) => format.duration((to - from) / 1000);

export function moves(page, node) {
  page.load(async () => {
    const { items } = await get(path`/v1/links/${page.name}/moves`);
    const records = items.map((move, place) => record(page.name, move, place === 0));
    update(node, items.length === 0 ? empty(t("No move of this link is recorded.")) : records);
  }, 5);
}

function record(link, move, isLatest) {
  const { kind, from, to, began, steps, opened, ended, lost_seconds: lost, plan, roll_call: rollCall } = move;
  const title = kind === "failover" ? t("Failover from {} to {}", from, to) : t("Switchover from {} to {}", from, to);
  const took = steps.map(({ step, since }, place) => {
    const end = steps[place + 1]?.since ?? ended;
    return end === null ? STEPS[step] : `${STEPS[step]} ${between(since, end)}`;
  });
  const notOpened = ended === null ? t("not yet") : t("never: the move was given up");
  return section(
    title,
    rollCall && rollCallSummary(rollCall),
    facts(
      [t("Began"), format.dateTime(began)],
      [t("Open to producers after"), opened === null ? notOpened : between(began, opened), format.joined(...took)],
      kind === "failover" && [t("Maximum age of lost messages"), format.duration(lost)],
      move.undelivered_messages && [
        t("Delayed messages that arrive only if {} returns", from),
        t("up to {}", format.count(move.undelivered_messages)),
      ],
      plan && [t("Consumed again, by the plan"), format.messages(plan.repeated_messages)],
      plan && [t("Skipped, by the plan"), format.messages(plan.skipped_messages)],
      plan?.findings.length > 0 && [
        t("Findings of the plan"),
        format.count(plan.findings.length),
        plan.findings.join(", "),
      ],
      rollCall && [t("Topics"), ...totals(rollCall.topics)],
      rollCall && [t("Consumer groups"), ...totals(rollCall.groups)],
    ),
    rollCall && entries(rollCall.items.filter(({ advice }) => isLatest || advice)),
    actions(download(t("Download the record"), `${link}-${kind}-${began}.json`, move)),
  );
}

export function rollCallSummary({ complete, open, knows_traffic: knowsTraffic, topics, groups }) {
  const sum = (state) => topics[state] + groups[state];
  const left = sum("stayed") + sum("silent");
  if (left > 0) return notice("failed", t("Applications that have not arrived: {}.", format.count(left)));
  if (!complete)
    return notice("paused", open ? t("The roll call takes two minutes.") : t("The roll call was cut short."));
  if (!knowsTraffic || sum("unknown") > 0) return notice("warning", t("It is not known whether all have arrived."));
  return notice("ok", t("No application is missing."));
}

function totals(all) {
  const counted = Object.entries(STATES).filter(([state]) => state === "arrived" || all[state] > 0);
  const last = all.last_arrival_seconds;
  return [
    format.joined(...counted.map(([state, [, word]]) => `${format.count(all[state])} ${word}`)),
    last !== null && t("within {} of the opening", format.duration(last)),
  ];
}

function entries(items) {
  const columns = [
    [t("Topic"), ({ topic }) => topic],
    [t("Consumer group"), ({ group }) => group ?? aside(t("producers"))],
    [t("State"), ({ state }) => badge(...STATES[state])],
    [t("Hosts"), ({ hosts }) => (hosts.length > 0 ? el("span", {}, hosts.join(", ")) : null)],
  ];
  const note = ({ advice }) => advice && notice("warning", advice);
  return table(columns, items, { key: ({ topic, group }) => `${topic} ${group}`, note });
}
