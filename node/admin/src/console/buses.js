// All event buses, and what their targets share: connections, API destinations, secrets, the allow-list.

import { get, list, mayAll, mayBuses, path, session } from "./api.js";
import { editAllowList, editBus, editConnection, editDestination, editSecret } from "./bus-forms.js";
import { prepared, remove } from "./change.js";
import { el, put, update } from "./elements.js";
import * as format from "./format.js";
import { actionColumn, aside, button, code, empty, heading, link, section, table, tabs } from "./parts.js";
import { badge } from "./states.js";
import { t } from "./texts.js";

const URGENCY = ["faulted", "blocked", "starting", "running", "paused"];

export default async function show(page) {
  const node = el("div", { class: "view" });
  const isShared = page.query.tab === "shared";
  const create =
    mayBuses("operator") &&
    button(
      t("New bus"),
      prepared(() => editBus()),
      "primary",
    );
  const intro = t("Sources put events on a bus. Rules select them, and targets deliver them to other systems.");
  put(
    page.root,
    heading(t("Event buses"), intro, create),
    tabs(
      "/buses",
      [
        ["buses", t("Buses")],
        ["shared", t("Connections and allow-list")],
      ],
      isShared ? "shared" : "buses",
    ),
    node,
  );
  await page.load(async () => update(node, await (isShared ? shared() : buses())), isShared ? Infinity : 5);
}

async function buses() {
  const state = ({ status = [] }) =>
    badge(URGENCY.find((each) => status.some((reader) => reader.state === each)) ?? "ready");
  const sum =
    (of) =>
    ({ status = [] }) =>
      format.count(status.filter(({ rule }) => rule).reduce((total, reader) => total + (of(reader) ?? NaN), 0));
  const columns = [
    [
      t("Bus"),
      ({ name, settings }) => [
        link(`/buses/${name}`, name),
        aside(format.joined(settings.instance, settings.description)),
      ],
    ],
    [t("State"), state],
    [t("Targets"), sum(() => 1), "number"],
    [t("Lag"), sum((reader) => reader.lag_events), "number"],
    [t("Delivered"), sum((reader) => reader.counts.delivered), "number"],
    [t("Dead letters"), sum((reader) => reader.open_dead_letters ?? 0), "number"],
  ];
  return table(columns, await list("/v1/buses"), { none: t("No bus yet.") });
}

async function shared() {
  const [{ allow }, connections, destinations, secrets] = await Promise.all([
    get("/v1/allow-list"),
    ...["connections", "destinations", "secrets"].map((kind) => list(`/v1/${kind}`)),
  ]);
  const objects = (title, kind, items, column, edit, add, role) => {
    const buttons = ({ name }) => [
      button(
        t("Edit"),
        prepared(() => edit(name)),
        "quiet",
        name,
      ),
      button(t("Delete"), () => remove(t("Delete {}", name), path`/v1/${kind}/${name}`), "quiet", name),
    ];
    const columns = [
      [t("Name"), ({ name, settings }) => [name, aside(settings.description)]],
      column,
      mayBuses(role) && actionColumn(buttons),
    ];
    return section(
      [
        title,
        mayBuses(role) &&
          button(
            add,
            prepared(() => edit()),
          ),
      ],
      table(columns, items, { none: t("None yet.") }),
    );
  };
  const allowed =
    allow.length > 0
      ? el("p", { class: "card" }, code(allow.join(", ")))
      : empty(t("Targets may connect to no address yet."));
  return [
    section([t("Allow-list"), mayAll("admin") && button(t("Edit the allow-list"), prepared(editAllowList))], allowed),
    objects(
      t("Connections"),
      "connections",
      connections,
      [t("Type"), ({ settings }) => code(settings.type)],
      editConnection,
      t("New connection"),
      "operator",
    ),
    objects(
      t("API destinations"),
      "destinations",
      destinations,
      [t("Address"), ({ settings }) => code(settings.url)],
      editDestination,
      t("New API destination"),
      "operator",
    ),
    objects(
      t("Secrets"),
      "secrets",
      secrets,
      [t("Written in parameters as"), ({ name }) => code(`secret:${name}`)],
      editSecret,
      t("New secret"),
      session.identity.buses ? "operator" : "admin",
    ),
  ];
}
