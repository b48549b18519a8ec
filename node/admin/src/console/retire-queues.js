// @ts-check
// Gives up source queues of a stream, or of all streams of a link. Exactly those of the plan are retired.

/** @import { Api } from "./types.d.ts" */
/** @import { Progress } from "./long-work.js" */

import { Failure } from "./api.js";
import { change } from "./change.js";
import { el } from "./elements.js";
import * as format from "./format.js";
import { longWork, queueName, queuesOf, retrying, streamsOf } from "./long-work.js";
import { aside, empty, notice, sentences, table } from "./parts.js";
import { call } from "./routes.js";
import { t } from "./texts.js";

/** @typedef {{ queues: Api["RetiredQueue"][], stream: string }} Planned */
/** @typedef {{ from?: string, named: string[] }} Choice */

// Number of queues in one request, and in the table of the plan.
const [MOST_QUEUES, SHOWN_QUEUES] = [500, 100];

/** @type {(queue: Api["RetiredQueue"]) => boolean} */
const isLossy = (queue) => queue.uncopied_messages !== 0;
/** @type {Progress["wait"]} */
const sleep = (seconds) => new Promise((resolve) => setTimeout(resolve, seconds * 1000));

/** @param {Api["LinkView"]} link */
export function retireQueuesOfLink({ name, primary, source, target }) {
  // Both instances may have brokers of the same name.
  const from = {
    path: "from",
    label: t("Instance of these brokers"),
    kind: "select",
    options: [primary, primary === source ? target : source],
    when: (/** @type {Choice} */ { named }) => named.length > 0,
  };
  retire(name, [from], async (instance) => {
    const streams = (await streamsOf(name)).filter((stream) => !instance || stream.source.instance === instance);
    return streams.map((stream) => stream.name);
  });
}

/** @param {string} name */
export function retireQueuesOfStream(name) {
  retire(name, [], async () => [name]);
}

/**
 * @param {string} name
 * @param {unknown[]} fields
 * @param {(from: string | undefined) => Promise<string[]>} listStreams
 */
function retire(name, fields, listStreams) {
  const title = t("Retire queues of {}", name);
  const gone = {
    path: "named",
    label: t("Brokers or queues that will not come back"),
    kind: "list",
    example: "broker-b, broker-a/7",
    hint: t("Leave it empty for all queues that have ended."),
  };
  const intro = t("Gives up source queues that their broker does not have any more.");
  const options = { title, intro, start: t("Review"), fields: [gone, ...fields] };
  longWork(options, async (/** @type {Choice} */ { from, named }, progress) => {
    const { planned, refused } = await plan(await listStreams(from), named, progress);
    if (planned.length === 0) return failures(refused) || empty(t("No queue is left to retire."));
    await progress.wait(0);
    const isLoss = planned.some(({ queues }) => queues.some(isLossy));
    change({
      title,
      confirm: t("Retire queues"),
      effects: [],
      plan: () => [
        isLoss && notice("warning", t("Messages that were not copied are given up for good.")),
        queueTable(planned),
        failures(refused),
      ],
      danger: true,
      typed: isLoss && name,
      request: () => planned,
      send: apply,
      done: (/** @type {{ retired: number, failed: string[] }} */ { retired, failed }) => [
        notice(failed.length > 0 ? "warning" : "ok", t("Queues retired: {}.", format.count(retired))),
        failures(failed),
      ],
    });
    return null;
  });
}

/**
 * Asks each stream what it would retire.
 * @param {string[]} streams
 * @param {string[]} named
 * @param {Progress} progress
 */
async function plan(streams, named, progress) {
  /** @type {{ planned: Planned[], refused: string[] }} */
  const found = { planned: [], refused: [] };
  const unseen = new Set(named);
  const isNamed = (/** @type {Api["QueuePart"]} */ part) => {
    const names = [part.broker, `${part.broker}/${part.queue}`, queueName(part)].filter((one) => named.includes(one));
    for (const one of names) unseen.delete(one);
    return names.length > 0;
  };
  for (const [position, stream] of streams.entries()) {
    progress.tell(position, streams.length, stream);
    try {
      const parts = named.length > 0 ? (await queuesOf(stream, progress)).filter(isNamed) : null;
      const queues = await ask(stream, parts, { dry_run: true }, progress.wait);
      if (queues.length > 0) found.planned.push({ stream, queues });
    } catch (failure) {
      if (!isRefusal(failure)) throw failure;
      found.refused.push(`${stream}: ${/** @type {Error} */ (failure).message}`);
    }
  }
  if (unseen.size > 0) throw new Failure(404, [{ message: t("No stream copies from {}.", [...unseen].join(", ")) }]);
  return found;
}

/** @param {Planned[]} planned */
async function apply(planned) {
  /** @type {{ retired: number, failed: string[] }} */
  const done = { retired: 0, failed: [] };
  for (const { stream, queues } of planned) {
    const parts = queues.map(({ source }) => source);
    try {
      done.retired += (await ask(stream, parts, { force: queues.some(isLossy) }, sleep)).length;
    } catch (failure) {
      if (!isRefusal(failure)) throw failure;
      done.failed.push(`${stream}: ${/** @type {Error} */ (failure).message}`);
    }
  }
  return done;
}

/**
 * True if only this stream has refused, so that the others are worth asking.
 * @param {unknown} failure
 */
function isRefusal(failure) {
  return [400, 404, 409, 412].includes(/** @type {{ status: number }} */ (failure).status);
}

/**
 * @param {string} name
 * @param {Api["QueuePart"][] | null} parts Null for all that have ended.
 * @param {{ dry_run?: boolean, force?: boolean }} options
 * @param {Progress["wait"]} wait
 */
async function ask(name, parts, options, wait) {
  const all = [];
  for (let from = 0; from < (parts?.length ?? 1); from += MOST_QUEUES) {
    const query = {
      ...options,
      queues: parts
        ?.slice(from, from + MOST_QUEUES)
        .map(queueName)
        .join(","),
    };
    const send = () => call("POST /v1/streams/{name}:retire-queues", { path: { name }, query });
    all.push(...(await retrying(send, wait)).queues);
  }
  return all;
}

/** @param {Planned[]} planned */
function queueTable(planned) {
  const all = planned.flatMap(({ stream, queues }) => queues.map((queue) => ({ stream, queue })));
  const rows = all.toSorted((a, b) => Number(isLossy(b.queue)) - Number(isLossy(a.queue)));
  /** @type {[string, (row: (typeof rows)[number]) => unknown, string?][]} */
  const columns = [
    [t("Source queue"), ({ stream, queue }) => [queueName(queue.source), aside(stream)]],
    [t("Not copied"), ({ queue }) => format.messages(queue.uncopied_messages), "number"],
  ];
  return [
    el("p", {}, t("Queues to retire: {}.", format.count(rows.length))),
    table(columns, rows.slice(0, SHOWN_QUEUES), { key: () => null }),
    rows.length > SHOWN_QUEUES && empty(t("There are more.")),
  ];
}

/** @param {string[]} all */
function failures(all) {
  return all.length > 0 && notice("warning", el("p", {}, t("Not retired:")), sentences(all));
}
