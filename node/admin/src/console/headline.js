// Says in one sentence whether the user has to do anything.

import * as format from "./format.js";
import { moveOf, nodeState, word } from "./states.js";
import { t } from "./texts.js";

// Returns the state for the icon, the words, and whether they belong into the title of every view.
export function summary({ totals, readers, links, open_dead_letters: letters, losing_readers: losing }) {
  const { states } = totals;
  const streams = (state) => format.streams(states[state]);
  const busReaders = (state) =>
    readers[state] === 1 ? t("1 target or source") : t("{} targets or sources", format.count(readers[state]));
  const undecided = links.find((link) => link.undecided && !moveOf(link));
  const operation = links.find(moveOf);
  const urgent = [
    operation && ["starting", t("Link {} is moving to {}", operation.name, operation.operation.to)],
    undecided && ["faulted", t("Link {} failed over to {}: a decision is open", undecided.name, undecided.primary)],
    states.faulted && ["faulted", t("{} stopped: action needed", streams("faulted"))],
    readers.faulted && ["faulted", t("{} stopped: action needed", busReaders("faulted"))],
    states.blocked && ["blocked", t("{} interrupted, retrying", streams("blocked"))],
    readers.blocked && ["blocked", t("{} interrupted, retrying", busReaders("blocked"))],
    losing && ["warning", t("Events were dropped or missed in the last hour")],
    letters && ["warning", t("Open dead letters: {}", format.count(letters))],
    totals.failed_messages && ["warning", t("{} could not be copied", format.messages(totals.failed_messages))],
  ].find(Boolean);
  const all =
    totals.streams === 1 ? t("The stream is running") : t("All {} streams are running", format.count(totals.streams));
  const calm = [
    states.slow && ["slow", t("{} slow: an instance is busy", streams("slow"))],
    states.starting && ["starting", t("{} starting", streams("starting"))],
    states.catching_up && ["catching_up", t("{} catching up", streams("catching_up"))],
    states.running && ["running", states.running === totals.streams ? all : t("{} running", streams("running"))],
    states.paused && ["paused", t("{} paused", streams("paused"))],
    Object.keys(readers).length > 0 && ["running", t("No target or source needs attention")],
    ["ready", t("Nothing is copied yet")],
  ].find(Boolean);
  const [state, words] = urgent ?? calm;
  return { state, words, isUrgent: Boolean(urgent) };
}

export function tasks(node) {
  return Object.values(node.figures?.tasks ?? {});
}

// Problems of the cluster itself: a missing leader, nodes that are not up, failed background tasks.
export function clusterProblems({ nodes, raft, node: own }) {
  const troubled = nodes.filter((node) => ["down", "silent", "away"].includes(nodeState(node)));
  const failing = nodes.filter((node) => tasks(node).some((task) => !task.running));
  return [
    raft.removed && t("{} was removed from its cluster: what it shows is old.", own.name),
    nodes.length > 0 && !nodes.some((node) => node.leader) && t("No node leads: nothing can be changed."),
    ...troubled.map((node) => t("Node {}: {}.", node.name, word(nodeState(node)))),
    ...failing.map((node) => t("A background task of {} does not run.", node.name)),
  ].filter(Boolean);
}
