// @ts-check
// Guided: from two RocketMQ clusters to a standby that is ready and rehearsed.

/** @import { Api, Page } from "./types.d.ts" */
/** @import { Step } from "./journey.js" */

import { may, mayAll } from "./api.js";
import { prepared } from "./change.js";
import { el, put, update } from "./elements.js";
import { editInstance } from "./instances.js";
import {
  chooseLink,
  isReady,
  journey,
  movableLinks,
  paragraph,
  polled,
  polledMoves,
  polledReadiness,
  whatIsMissing,
} from "./journey.js";
import { editLink, switchOver } from "./link-changes.js";
import { progress } from "./link.js";
import { standbyOf } from "./lists.js";
import { button, heading, link } from "./parts.js";
import { call } from "./routes.js";
import { moveOf } from "./states.js";
import { t } from "./texts.js";

/** The name in the address of a link that does not exist yet. */
const NEW = "-";

/** @param {Page} page */
export default function show(page) {
  const [chooser, list] = [el("div", {}), el("div", { class: "stack" })];
  const intro = t("Keep a standby of a RocketMQ cluster ready in another region, and prove that it works.");
  put(page.root, heading(t("Protect a cluster"), intro, chooser), list);
  /** @type {Api["Overview"] | undefined} */
  let overview;
  const links = () => movableLinks(overview);
  const chosen = () => links().find(({ name }) => !page.name || name === page.name);
  const draw = () => {
    if (!overview) return;
    const item = chosen();
    const options = links().map(({ name }) => /** @type {[string, string]} */ ([name, name]));
    chooseLink(chooser, [...options, [NEW, t("a new one")]], { current: item?.name ?? NEW, address: "/protect" });
    const steps = [
      addInstances(overview),
      createLink(overview, item),
      waitUntilReady(item, readiness()),
      runDrill(item, drill().value),
      ...rehearse(item, moves().value?.items ?? [], overview.at),
    ];
    update(list, journey(steps, t("{} is protected, and the switchover is rehearsed.", item?.primary)));
  };
  const readiness = polledReadiness(page, chosen, draw);
  const moves = polledMoves(page, chosen, draw);
  const readDrill = () => call("GET /v1/links/{name}/drill", { path: { name: chosen()?.name ?? "" } });
  const drill = polled(page, { subject: () => chosen()?.name, read: readDrill, seconds: () => 15 }, draw);
  page.watch({ limit: 0 }, (latest) => {
    overview = latest;
    draw();
  });
}

/**
 * @param {Api["Overview"]} overview
 * @returns {Step}
 */
function addInstances({ instances }) {
  return {
    title: t("Add the instances"),
    isDone: instances >= 2,
    body: paragraph(
      t("Add the cluster that producers use, and the one that will be its standby. Added: {}.", instances),
    ),
    buttons:
      mayAll("admin") &&
      button(
        t("Add instance"),
        prepared(() => editInstance()),
        instances < 2 && "primary",
      ),
    commands: ["causeway instance add NAME --region REGION --name-server HOST:9876"],
  };
}

/**
 * @param {Api["Overview"]} overview
 * @param {Api["LinkView"] | undefined} item
 * @returns {Step}
 */
function createLink({ instances }, item) {
  const create = prepared(() => editLink(undefined, "/protect"));
  return {
    title: t("Create a link"),
    isDone: Boolean(item),
    body: paragraph(t("A link copies all topics and consumer progress to a standby, and fails over.")),
    buttons: item
      ? link(`/links/${item.name}`, t("Show link {}", item.name))
      : instances >= 2 && may("operator") && button(t("New link"), create, "primary"),
    commands: [
      `causeway link create ${item?.name ?? "NAME"} --from ${item?.source ?? "PRIMARY"} --to ${item?.target ?? "STANDBY"}`,
    ],
  };
}

/**
 * @param {Api["LinkView"] | undefined} item
 * @param {{ value?: Api["Readiness"], failure?: unknown }} readiness
 * @returns {Step}
 */
function waitUntilReady(item, readiness) {
  return {
    title: t("Wait until it is ready"),
    // A link is not ready while it moves.
    isDone: isReady(item, readiness.value) || Boolean(item && moveOf(item)),
    body: [paragraph(t("The standby is ready when it could take over now.")), item && whatIsMissing(item, readiness)],
    buttons: item?.differences ? link(`/links/${item.name}?tab=drift`, t("Compare settings"), "button") : null,
    commands: [`causeway link readiness ${item?.name ?? "NAME"}`],
  };
}

/**
 * @param {Api["LinkView"] | undefined} item
 * @param {Api["Drill"] | undefined} drill
 * @returns {Step}
 */
function runDrill(item, drill) {
  const groups = drill?.groups ?? [];
  return {
    title: t("Run a drill"),
    isDone: groups.length > 0 && groups.every(({ state }) => state === "level"),
    isOptional: true,
    body: paragraph(
      t(
        "In a drill, a copy of an application consumes at the standby under a group of its own. Production is not touched.",
      ),
    ),
    buttons: item && link(`/links/${item.name}?tab=drill`, t("Go to the drill"), "button"),
    commands: [`causeway link drill start ${item?.name ?? "NAME"} --group GROUP`],
  };
}

/**
 * @param {Api["LinkView"] | undefined} item
 * @param {Api["MoveRecordView"][]} moves
 * @param {number} now
 * @returns {Step[]}
 */
function rehearse(item, moves, now) {
  const [name, home, away] = [item?.name ?? "NAME", item?.source ?? "PRIMARY", item?.target ?? "STANDBY"];
  const isMoving = Boolean(item && moveOf(item));
  const isAway = item?.primary === away;
  const wasAway = moves.some(({ kind, opened, ended }) => opened && (ended || kind === "failover"));
  const move = item && isMoving && progress(item, now);
  const start =
    item &&
    !item.operation &&
    may("operator") &&
    button(t("Switch over to {}", standbyOf(item)), () => switchOver(item), "primary");
  const arrivals = item && wasAway && link(`/links/${name}?tab=moves`, t("See who has arrived"));
  return [
    {
      title: t("Rehearse a switchover"),
      isDone: wasAway && (isAway || !isMoving),
      body: [
        paragraph(
          t(
            "Announce it first: producers cannot send for about a minute, unless all clients follow. No message is lost.",
          ),
        ),
        !isAway && move,
      ],
      buttons: (!isAway || !wasAway) && start,
      commands: [`causeway link switchover ${name} --to ${isAway && !wasAway ? home : away}`],
    },
    {
      title: t("Switch back"),
      isDone: wasAway && !isAway && !isMoving,
      body: [
        paragraph(t("Move the applications that do not follow, and check that all have arrived. Then switch back.")),
        isAway && move,
      ],
      buttons: [isAway && start, arrivals],
      commands: [`causeway link moves ${name} --wait`, `causeway link switchover ${name} --to ${home}`],
    },
  ];
}
