// @ts-check
// Guided: from a lost primary to a standby that is ready again.

/** @import { Api, Page } from "./types.d.ts" */
/** @import { Step } from "./journey.js" */

import { may, mayAll, names, path } from "./api.js";
import { change, pauseOrResume, prepared } from "./change.js";
import { el, put, update } from "./elements.js";
import * as format from "./format.js";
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
import { failOver, nameServers, refill } from "./link-changes.js";
import { rollCallSummary } from "./link-moves.js";
import { progress } from "./link.js";
import { ends, isPaused, standbyOf } from "./lists.js";
import { healthOf } from "./map.js";
import { button, empty, heading, link, notice, refusal } from "./parts.js";
import { call, request } from "./routes.js";
import { moveOf } from "./states.js";
import { stranded } from "./stranded.js";
import { t } from "./texts.js";

/**
 * @typedef {object} Incident
 * @property {Api["Overview"]} overview
 * @property {Api["LinkView"]} item
 * @property {Api["MoveRecordView"] | undefined} failover its record, until the next move
 * @property {boolean} hasFailedOver
 * @property {boolean} hasStandby the standby answers again, and is closed to producers
 */

/** @param {Page} page */
export default function show(page) {
  const [chooser, list] = [el("div", {}), el("div", { class: "stack" })];
  put(page.root, heading(t("Recover from a lost region"), null, chooser), list);
  /** @type {Api["Overview"] | undefined} */
  let overview;
  const links = () => movableLinks(overview);
  // The page stays with the link that it has chosen.
  const chosen = () => links().find(({ name }) => name === page.name);

  /** @returns {Incident | undefined} */
  const incident = () => {
    const item = chosen();
    if (!overview || !item) return undefined;
    const [latest] = moves().value?.items ?? [];
    const failover = latest?.kind === "failover" && latest.to === item.primary ? latest : undefined;
    const hasFailedOver =
      Boolean(failover || item.undecided) && !moveOf(item) && healthOf(overview, item.primary) !== "down";
    const hasStandby =
      hasFailedOver && !item.operation && ["up", "degraded"].includes(healthOf(overview, standbyOf(item)));
    return { overview, item, failover, hasFailedOver, hasStandby };
  };
  const draw = () => {
    const now = incident();
    const options = links().map(({ name }) => /** @type {[string, string]} */ ([name, name]));
    chooseLink(chooser, options, { current: page.name, address: "/recover" });
    if (!now)
      return update(
        list,
        empty(t("There is no such link, or it is outside your scope."), " ", link("/protect", t("Protect a cluster"))),
      );
    const steps = [
      failOverStep(now),
      moveApplications(now, primary().value),
      getStandby(now),
      decide(now, leftBehind()),
      checkReadiness(now, readiness()),
    ];
    update(
      list,
      paragraph(link(`/links/${now.item.name}`, now.item.name), " · ", ends(now.item)),
      otherLinks(now),
      journey(steps, t("{} is protected again, by {}.", now.item.primary, standbyOf(now.item))),
    );
  };

  const moves = polledMoves(page, chosen, draw);
  const readPrimary = () => call("GET /v1/instances/{name}", { path: { name: chosen()?.primary ?? "" } });
  const primary = polled(page, { subject: () => chosen()?.primary, read: readPrimary, seconds: () => 60 }, draw);
  const readStranded = () => call("GET /v1/links/{name}/divergence", { path: { name: page.name ?? "" } });
  const isUndecided = () => incident()?.hasStandby && chosen()?.undecided && page.name;
  const leftBehind = polled(page, { subject: isUndecided, read: readStranded, seconds: () => 60 }, draw);
  const readiness = polledReadiness(page, () => incident()?.hasStandby && !chosen()?.undecided && chosen(), draw);

  let starts = Boolean(page.query.start) && may("operator");
  page.remember({});
  page.watch({ limit: 0 }, (latest) => {
    overview = latest;
    const lost = links().find((item) => healthOf(latest, item.primary) === "down");
    page.name ||= (lost ?? links().find(({ undecided }) => undecided) ?? links()[0])?.name;
    const item = chosen();
    if (starts && item && healthOf(latest, item.primary) === "down") failOver(item);
    starts = false;
    draw();
  });
}

/** @param {Incident} incident */
function otherLinks({ overview, item }) {
  const others = movableLinks(overview).filter(
    (other) => other !== item && healthOf(overview, other.primary) === "down",
  );
  const links = others.map(({ name }) => [" ", link(`/recover/${name}`, name)]);
  return others.length > 0 && notice("warning", t("These links have lost their primary too:"), links);
}

/**
 * @param {Incident} incident
 * @returns {Step}
 */
function failOverStep({ overview, item, failover, hasFailedOver }) {
  const causes = overview.causes ?? [];
  const lost = causes.find(({ link: name, instance }) => name === item.name && instance === item.primary);
  const lacksMajority = causes.some(({ kind }) => kind === "no_majority");
  const to = hasFailedOver ? item.primary : standbyOf(item);
  const since = failover?.lost_seconds && format.dateTime(failover.began - 1000 * failover.lost_seconds);
  const before = [
    lost && notice("failed", el("b", {}, lost.message), paragraph(lost.effect)),
    healthOf(overview, item.primary) === "up"
      ? paragraph(t("{} answers. If it has to be left, a switchover loses nothing.", item.primary))
      : paragraph(t("If {} will be back soon and producers can wait, do nothing: no message is lost.", item.primary)),
    lacksMajority && notice("failed", paragraph(t("No node leads: nothing can be changed.")), paragraph(lost?.advice)),
    lost?.site && paragraph(link(`/sites/${lost.site}`, t("Fail over site {}", lost.site))),
  ];
  const after = paragraph(
    t("{} takes producers.", item.primary),
    since && [" ", t("Messages that {} stored after {} may be stranded there.", failover.from, since)],
    failover?.undelivered_messages && [
      " ",
      t("Up to {} delayed messages arrive only if {} returns.", failover.undelivered_messages, failover.from),
    ],
  );
  const canStart =
    may("operator") &&
    !hasFailedOver &&
    !lacksMajority &&
    healthOf(overview, to) !== "down" &&
    item.operation?.kind !== "failover";
  return {
    title: t("Fail over"),
    isDone: hasFailedOver,
    body: moveOf(item) ? progress(item, overview.at) : hasFailedOver ? after : before,
    buttons:
      canStart &&
      button(t("Fail over to {}", to), () => failOver(item), lost?.kind === "primary_away" ? "danger" : "caution"),
    commands: [`causeway link failover ${item.name} --to ${to}`],
  };
}

/**
 * @param {Incident} incident
 * @param {Api["InstanceView"] | undefined} primary
 * @returns {Step}
 */
function moveApplications({ item, failover, hasFailedOver, hasStandby }, primary) {
  const rollCall = hasFailedOver ? failover?.roll_call : undefined;
  const missing = [rollCall?.topics, rollCall?.groups].some((all) => !all || all.stayed + all.silent + all.unknown > 0);
  return {
    title: t("Point applications at the new primary"),
    isDone: Boolean(rollCall?.complete && rollCall.knows_traffic && !missing),
    // It is the urgent step until the roll call has a result. An application that is missing must not hide the rest.
    isParallel: hasStandby || Boolean(rollCall?.complete),
    body: [
      paragraph(t("Clients that follow move by themselves. Each group continues at its replicated offset.")),
      hasFailedOver && primary && nameServers(primary),
      rollCall && rollCallSummary(rollCall),
    ],
    buttons: hasFailedOver && link(`/links/${item.name}?tab=moves`, t("See who has arrived")),
    commands: [`causeway link moves ${item.name} --wait`],
  };
}

/**
 * @param {Incident} incident
 * @returns {Step}
 */
function getStandby({ overview, item, hasFailedOver, hasStandby }) {
  const old = hasFailedOver ? standbyOf(item) : item.primary;
  const canReplace = hasFailedOver && !hasStandby && mayAll("admin");
  return {
    title: t("Get a standby again"),
    isDone: hasStandby,
    body: [
      paragraph(t("Start the brokers of {}. Causeway notices them, closes them to producers and fills them.", old)),
      paragraph(t("If it is gone for good, add another instance and replace it. That gives up its stranded messages.")),
      hasFailedOver &&
        healthOf(overview, old) !== "down" &&
        item.operation?.waits_for &&
        notice("warning", item.operation.waits_for),
    ],
    buttons: canReplace && [
      button(
        t("Add instance"),
        prepared(() => editInstance()),
      ),
      button(
        t("Replace {}", old),
        prepared(() => replace(old, item.primary)),
        "caution",
      ),
    ],
    commands: [`causeway instance replace ${old} --with INSTANCE`],
  };
}

/**
 * @param {string} name
 * @param {string} primary
 */
async function replace(name, primary) {
  const others = (await names("/v1/instances")).filter((other) => other !== name && other !== primary);
  const options = [["", t("Choose …")], ...others];
  const hint = others.length === 0 && t("Add an instance first.");
  change({
    title: t("Replace {}", name),
    confirm: t("Replace"),
    fields: [
      {
        path: "with",
        label: t("Instance that takes its place in all links"),
        kind: "select",
        options,
        required: true,
        hint,
      },
    ],
    request: (/** @type {{ with: string }} */ query) =>
      request("POST /v1/instances/{name}:replace", { path: { name }, query }),
    danger: true,
    typed: name,
  });
}

/**
 * @param {Incident} incident
 * @param {{ value?: Api["Divergence"], failure?: unknown }} found
 * @returns {Step}
 */
function decide({ item, hasFailedOver, hasStandby }, { value, failure }) {
  const waiting = hasStandby && item.undecided && empty(t("Asking both instances …"));
  return {
    title: t("Decide about stranded messages"),
    isDone: hasFailedOver && !item.undecided,
    body: value
      ? stranded(item.name, value)
      : [
          paragraph(
            t("Messages that only the old primary has are stranded. Decide before its retention deletes them."),
          ),
          failure ? refusal(failure) : waiting,
        ],
    commands: [`causeway link stranded ${item.name}`, `causeway link stranded ${item.name} --copy`],
  };
}

/**
 * @param {Incident} incident
 * @param {{ value?: Api["Readiness"], failure?: unknown }} readiness
 * @returns {Step}
 */
function checkReadiness({ item, hasStandby }, readiness) {
  const isDue = hasStandby && !item.undecided;
  return {
    title: t("Check that it is ready"),
    isDone: isDue && isReady(item, readiness.value),
    body: [
      paragraph(
        t("A standby that is new, empty or restored is filled by itself. Refill it if a problem below says so."),
      ),
      isDue && whatIsMissing(item, readiness),
    ],
    buttons:
      isDue &&
      may("operator") &&
      (isPaused(item)
        ? pauseOrResume(item.name, path`/v1/links/${item.name}`, true)
        : button(t("Refill"), () => refill(item))),
    commands: [`causeway link readiness ${item.name}`, `causeway link refill ${item.name}`],
  };
}
