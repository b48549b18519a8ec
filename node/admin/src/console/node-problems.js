// Problems of Causeway's own nodes.

import { isNodeAway, nodeState, word } from "./states.js";
import { t } from "./texts.js";

export function tasks(node) {
  return Object.values(node.figures?.tasks ?? {});
}

// Problems of the cluster itself: a missing leader, nodes that are not up, failed background tasks.
export function clusterProblems({ nodes, raft, node: own }) {
  const troubled = nodes.filter(isNodeAway);
  const failing = nodes.filter((node) => tasks(node).some((task) => !task.running));
  return [
    raft.removed && t("{} was removed from its cluster: what it shows is old.", own.name),
    nodes.length > 0 && !nodes.some((node) => node.leader) && t("No node leads: nothing can be changed."),
    ...troubled.map((node) => t("Node {}: {}.", node.name, word(nodeState(node)))),
    ...failing.map((node) => t("A background task of {} does not run.", node.name)),
  ].filter(Boolean);
}
