// The nodes of the cluster, and their maintenance.

import { mayAll, path } from "./api.js";
import { act, change, remove, shownOnce } from "./change.js";
import { backUp, rotateKey, upgradeNotice } from "./cluster-changes.js";
import { el, put, update } from "./elements.js";
import * as format from "./format.js";
import { clusterProblems, tasks } from "./node-problems.js";
import { actionColumn, aside, button, code, heading, notice, table } from "./parts.js";
import { call } from "./routes.js";
import { badge, nodeState } from "./states.js";
import { t } from "./texts.js";

const ROLES = { voter: t("voter"), learner: t("learner") };

export default function show(page) {
  const list = el("div", { class: "stack" });
  const upgrading = el("div", {});
  put(
    page.root,
    heading(
      t("Nodes"),
      t("The processes of this Causeway cluster."),
      mayAll("admin") && [
        button(t("Add node"), addNode, "primary"),
        button(t("Download a backup"), backUp),
        button(t("Rotate the sealing key"), rotateKey),
      ],
    ),
    el("div", { class: "stack" }, list, upgrading),
  );
  page.load(async () => {
    const { upgrade } = await call("GET /v1/nodes", {});
    update(upgrading, upgrade && upgradeNotice(upgrade));
  }, 10);
  page.watch({ limit: 0 }, (overview) => {
    const { nodes, at } = overview;
    const isAlone = nodes.length < 2;
    const problems = clusterProblems(overview);
    const place = (node) =>
      format.joined(node.region, !isAlone && role(node), node.answers && t("you are connected to this node"));
    const columns = [
      [
        t("Node"),
        (node) => [
          node.name,
          " ",
          node.leader && !isAlone && el("span", { class: "badge" }, t("leader")),
          aside(place(node)),
        ],
      ],
      [t("State"), (node) => badge(nodeState(node))],
      [t("Queues"), (node) => [format.count(node.partitions), aside(moving(node))], "number"],
      !isAlone && [
        t("Log entries behind"),
        (node) => format.count(node.behind_entries ?? node.figures?.apply_lag_entries),
        "number",
      ],
      !isAlone && [t("Lease"), lease, "number"],
      !isAlone && [t("Relay"), relay],
      [
        t("Up for"),
        (node) => [
          node.starts > 0 && nodeState(node) !== "down" ? format.duration((at - node.started_at) / 1000) : "–",
          aside(node.figures?.version),
        ],
        "number",
      ],
      !isAlone && mayAll("admin") && actionColumn(buttons),
    ];
    update(
      list,
      problems.length > 0 && notice("faulted", problems.join(" ")),
      table(columns, nodes, { note }),
      isAlone && notice("ready", t("Single node, no high availability. That needs three nodes.")),
    );
  });
}

function role({ member, role: wanted }) {
  return member === wanted ? ROLES[member] : t("to be {}", ROLES[wanted]);
}

function moving({ leaving_partitions: leaving, arriving_partitions: arriving }) {
  return format.joined(leaving > 0 && t("{} leaving", leaving), arriving > 0 && t("{} arriving", arriving));
}

function lease({ figures }) {
  if (!figures) return null;
  const held = {
    unlimited: t("not needed"),
    held: format.duration(figures.lease_seconds) ?? t("held"),
    none: t("none"),
  }[figures.lease];
  return [held, figures.lease_losses > 0 && aside(t("losses: {}", format.count(figures.lease_losses)))];
}

function relay({ figures }) {
  if (!figures) return null;
  const { served_streams: served, received_streams: received, raw_bytes: raw, sent_bytes: sent } = figures.relay;
  const words = format.joined(
    served > 0 && t("queues read for others: {}", served),
    received > 0 && t("queues read for it: {}", received),
  );
  return [words || "–", raw > 0 && aside(t("{} sent as {}", format.bytes(raw), format.bytes(sent)))];
}

function note(node) {
  const isApart = node.connection && !["connected", "connecting"].includes(node.connection);
  const words = [
    nodeState(node) === "down" && node.partitions > 0 && t("Its queues wait for another node."),
    node.figures?.lease === "none" && t("It may not write: no leader grants it a lease."),
    isApart && t("This node does not reach it: {}.", node.connection),
    ...tasks(node).map((task) => task.note),
  ].filter(Boolean);
  return words.length > 0 && notice("blocked", words.join(" "));
}

function buttons(node) {
  const { name } = node;
  const to = path`/v1/nodes/${name}`;
  const verb = (label, action) => button(label, () => act(`${label} ${name}`, label, `${to}:${action}`), "quiet", name);
  const lead = () =>
    change({
      title: t("Make {} the leader", name),
      confirm: t("Make leader"),
      effects: [t("{} leads the cluster from then on. Copying goes on meanwhile.", name)],
      request: () => ({ method: "POST", to: "/v1/cluster/leader", body: { to: name } }),
    });
  return [
    node.draining ? verb(t("Undrain"), "undrain") : verb(t("Drain"), "drain"),
    node.role === "voter" ? verb(t("Demote"), "demote") : verb(t("Promote"), "promote"),
    node.member === "voter" && !node.leader && button(t("Make leader"), lead, "quiet", name),
    button(
      t("Remove"),
      () => remove(t("Remove node {}", name), to, { typed: name, confirm: t("Remove") }),
      "quiet",
      name,
    ),
  ];
}

function addNode() {
  change({
    title: t("Add node"),
    confirm: t("Create join token"),
    fields: [
      {
        path: "role",
        label: t("Role"),
        kind: "select",
        options: Object.entries(ROLES),
        hint: t("Voters elect the leader: have three or five. A learner only copies."),
      },
    ],
    effects: [t("You get a token with which one new node can join.")],
    request: (body) => ({ method: "POST", to: "/v1/cluster/join-tokens", body }),
    done: ({ token, members, expires_at: until }) => [
      shownOnce([t("Token"), token]),
      el("p", {}, t("Save it in a file on the new node, and run there before {}:", format.dateTime(until))),
      code(`causeway cluster join --peer ${members[0] ?? "ADDRESS"} --join-token-file FILE --config causeway.toml`),
    ],
  });
}
