// States as icon and word. Each has a shape of its own, so that none is told by colour alone.

import { el, svg } from "./elements.js";
import { t } from "./texts.js";

const CHECK = [
  ["circle", { cx: 8, cy: 8, r: 6, class: "solid" }],
  ["path", { d: "M5.2 8.2 7.2 10.2 11 6", class: "cut" }],
];
const STOP = [
  ["path", { d: "M8 1.8 15 14H1z", class: "solid" }],
  ["path", { d: "M8 6v3.6M8 11.8v.2", class: "cut" }],
];
const RING = [["circle", { cx: 8, cy: 8, r: 5.5 }]];
const line = (d) => [["path", { d }]];
const WARN = line("M8 1.8 15 14H1zM8 6v3.6M8 11.8v.2");
const PAUSE = line("M5.5 3.5v9M10.5 3.5v9");
const CROSS = line("M3.5 3.5l9 9M12.5 3.5l-9 9");
const BAR = line("M5.4 1.8h5.2l3.6 3.6v5.2l-3.6 3.6H5.4l-3.6-3.6V5.4zM5 8h6");

// Tone, shape, word and meaning.
const STATES = {
  ready: ["calm", RING, t("ready"), t("exists, nothing runs yet")],
  starting: ["busy", line("M8 2.5a5.5 5.5 0 1 1-5.5 5.5M2.5 8V4.2M2.5 8h3.6"), t("starting")],
  catching_up: ["busy", line("M3 3.5 7.5 8 3 12.5M8.5 3.5 13 8l-4.5 4.5"), t("catching up"), t("copying a backlog")],
  running: ["good", CHECK, t("running")],
  slow: [
    "busy",
    line("M2.5 11.5a5.5 5.5 0 1 1 11 0M8 11.5 5 8"),
    t("slow"),
    t("copying as fast as a busy instance allows"),
  ],
  paused: ["calm", PAUSE, t("paused")],
  pausing: ["calm", PAUSE, t("pausing"), t("the last sends are in flight")],
  blocked: ["warn", BAR, t("interrupted"), t("something is unavailable; retrying automatically")],
  faulted: ["bad", STOP, t("stopped"), t("action needed")],
  deleting: ["calm", CROSS, t("deleting")],
  up: ["good", CHECK, t("up")],
  draining: [
    "busy",
    line("M8 2.5v8M4.5 7.2 8 10.7l3.5-3.5M3.5 13.5h9"),
    t("draining"),
    t("its queues move to other nodes"),
  ],
  drained: ["busy", line("M3.5 13.5h9M3.5 9.5h9"), t("drained"), t("runs nothing and is given nothing")],
  stopping: ["busy", line("M4 4h8v8H4z"), t("stopping"), t("its queues move to other nodes")],
  joining: ["busy", line("M8 3v10M3 8h10"), t("joining"), t("was let in and has not started yet")],
  silent: ["warn", BAR, t("silent"), t("did not ask for its lease for a while, and may still hold it")],
  away: ["warn", line("M2.5 8h3.5M10 8h3.5M6.5 5.5v5M9.5 5.5v5"), t("out of reach")],
  down: ["bad", CROSS, t("down"), t("holds no lease: other nodes take over its queues")],
  ok: ["good", CHECK, t("ok")],
  warning: ["warn", WARN, t("warning")],
  failed: ["bad", STOP, t("problem")],
  unknown: ["calm", RING, t("unknown")],
};

const of = (state) => STATES[state] ?? ["calm", RING, state];

export const tone = (state) => of(state)[0];
export const word = (state) => of(state)[2];

export function icon(state) {
  const shapes = of(state)[1].map(([tag, attributes]) => svg(tag, attributes));
  return svg(
    "svg",
    { class: "state-icon", viewBox: "0 0 16 16", "aria-hidden": "true", "data-tone": tone(state) },
    shapes,
  );
}

// A state with its own word, or with another one.
export function badge(state, other) {
  return el(
    "span",
    { class: "state", "data-tone": tone(state), title: other ? null : of(state)[3] },
    icon(state),
    el("span", {}, other ?? word(state)),
  );
}

// What copies although an instance is busy is slow, unless it needs a decision.
export function shownState({ state, slow }) {
  return slow && state !== "faulted" ? "slow" : state;
}

// The switchover or failover of a link for which producers still wait. A failover lasts longer: until the lost instance
// is back and has been closed.
export function moveOf(link) {
  const { operation } = link;
  return operation?.kind === "failover" && operation.step === "closing" ? null : operation;
}

// State of a node as reported by the leader, or else as seen by the responding node.
export function nodeState(node) {
  const seen = node.answers || node.connection === "connected" ? "up" : node.connection ? "away" : "unknown";
  const state = node.liveness ?? seen;
  if (state !== "up") return node.starts === 0 && !node.figures ? "joining" : state;
  if (node.leaving) return "stopping";
  return node.draining ? (node.partitions === 0 ? "drained" : "draining") : "up";
}

export const isNodeAway = (node) => ["down", "silent", "away"].includes(nodeState(node));
