// @ts-check
// Compares all messages of a link or stream with their copies, and writes the same report as `causeway link verify`.

/** @import { Api } from "./types.d.ts" */
/** @import { Progress } from "./long-work.js" */

import { Failure } from "./api.js";
import { el } from "./elements.js";
import * as format from "./format.js";
import { longWork, queueName, queuesOf, retrying, save, streamsOf } from "./long-work.js";
import { actions, aside, button, code, empty, notice, refusal, table } from "./parts.js";
import { call } from "./routes.js";
import { sha256 } from "./sha256.js";
import { t } from "./texts.js";

/** @typedef {Api["PartitionVerification"]} Findings */

// Number of messages in a request, and the minimum if an instance is too slow for that.
const [PART, SMALLEST_PART] = [1000, 50];
// Number of differences after which the comparison of a queue ends.
const MOST_DIFFERENCES = 100000;
const [SHOWN_QUEUES, SHOWN_OFFSETS] = [50, 5];
// No answer, the rate limit, an instance or the cluster that is unavailable.
const TEMPORARY = [0, 429, 502, 503];

const KINDS = /** @type {const} */ (["missing", "doubled", "different", "misplaced", "unexpected"]);

/** @type {<T>(all: readonly T[], amount: (item: T) => number) => number} */
const sum = (all, amount) => all.reduce((total, item) => total + amount(item), 0);
/** @type {(found: Findings) => number} */
const count = (found) => sum(KINDS, (kind) => found[kind].length);

/** @param {string} name */
export function verifyLink(name) {
  const streams = async () => {
    const { comparing } = await call("GET /v1/links/{name}", { path: { name } });
    const message = t("The link is still comparing its topics at both instances. Try again afterwards.");
    if (comparing) throw new Failure(409, [{ message }]);
    return (await streamsOf(name)).map((stream) => stream.name);
  };
  verify("link", name, streams, (body) => call("POST /v1/links/{name}:verified", { path: { name }, body }));
}

/** @param {string} name */
export function verifyStream(name) {
  const streams = async () => [name];
  verify("stream", name, streams, (body) => call("POST /v1/streams/{name}:verified", { path: { name }, body }));
}

/**
 * @param {"link" | "stream"} kind
 * @param {string} name
 * @param {() => Promise<string[]>} listStreams
 * @param {(note: Api["VerificationNote"]) => Promise<unknown>} record
 */
function verify(kind, name, listStreams, record) {
  const options = {
    title: t("Verify {}", name),
    intro: t("Compares every copied message that both ends still have. Keep this page open until it ends."),
    start: t("Verify"),
    fields: [{ path: "rate", label: t("Messages per second"), kind: "number", hint: t("0 for no limit.") }],
    value: { rate: 5000 },
    cancelled: t("The verification did not finish. There is no report, and nothing in the audit trail."),
  };
  longWork(options, async ({ rate }, progress) => {
    const [beganAt, names] = [Date.now(), await listStreams()];
    /** @type {Map<string, Findings[]>} */
    const streams = new Map();
    let [compared, differences] = [0, 0];
    for (const [position, stream] of names.entries()) {
      const queues = await queuesOf(stream, progress);
      /** @type {Findings[]} */
      const done = [];
      for (const source of queues) {
        const found = await compare(stream, source, rate, progress.wait, (so, share) => {
          const figures = [format.count(compared + so.compared), format.count(differences + count(so))];
          const words = format.joined(stream, queueName(source), t("Compared: {}. Differences: {}.", ...figures));
          progress.tell(position + (done.length + share) / queues.length, names.length, words);
        });
        [compared, differences] = [compared + found.compared, differences + count(found)];
        done.push(found);
      }
      streams.set(stream, done);
    }
    const all = [...streams.values()].flat();
    const report = {
      subject: `${kind} ${name}`,
      began_at: beganAt,
      ended_at: Date.now(),
      is_sound: differences === 0,
      compared,
      copies: sum(all, (found) => found.copies),
      differences: Object.fromEntries(KINDS.map((each) => [each, sum(all, (found) => found[each].length)])),
      streams: Object.fromEntries(streams),
    };
    // The file and the hash must have the same bytes.
    const text = `${JSON.stringify(report, null, 2)}\n`;
    const note = { compared, differences, report: sha256(text) };
    await progress.wait(0);
    const recorded = await record(note).then(
      () => el("p", {}, t("SHA-256 of the report, also in the audit trail:"), " ", code(note.report)),
      (failure) => [el("p", {}, t("The result may be missing in the audit trail:")), refusal(failure)],
    );
    const file = new Blob([text], { type: "application/json" });
    const download = button(t("Download the report"), () => save(`${name}-verification.json`, file));
    return [result(streams, note), recorded, actions(download)];
  });
}

/**
 * Compares one queue, part by part.
 * @param {string} name
 * @param {Api["QueuePart"]} source
 * @param {number | undefined} rate
 * @param {Progress["wait"]} wait
 * @param {(found: Findings, share: number) => void} tell
 */
async function compare(name, source, rate, wait, tell) {
  const path = { name, broker: source.broker, queue: queueName(source).slice(source.broker.length + 1) };
  /** @type {{ messages: number, cursor?: string }} */
  const query = { messages: PART };
  /** @type {Findings | undefined} */
  let found;
  const ask = () => call("POST /v1/streams/{name}/partitions/{broker}/{queue}:verify", { path, query });
  for (;;) {
    const began = Date.now();
    const part = await retrying(ask, wait, TEMPORARY).catch((failure) => {
      if (failure.status !== 504 || query.messages === SMALLEST_PART) throw failure;
      query.messages = Math.max(SMALLEST_PART, Math.floor(query.messages / 2));
      return wait(0);
    });
    if (!part) continue;
    found = absorb(found ?? nothing(source, part.from), part);
    tell(found, Math.min(1, (found.to - found.from) / Math.max(1, part.end - found.from)));
    if (!part.next || count(found) > MOST_DIFFERENCES) return found;
    query.cursor = part.next;
    if (rate) await wait((part.to - part.from) / rate - (Date.now() - began) / 1000);
  }
}

/** @type {(source: Api["QueuePart"], from: number) => Findings} */
function nothing(source, from) {
  const lists = { missing: [], doubled: [], different: [], misplaced: [], unexpected: [], passed_over: [] };
  return { source, from, to: from, compared: 0, copies: 0, ...lists };
}

/**
 * Adds the part that follows, as `Findings::absorb` does. A late copy of a message that was missing is misplaced; any
 * other one is doubled, unless its message is from before the comparison.
 * @param {Findings} found
 * @param {Api["VerificationPart"]} part
 * @returns {Findings}
 */
function absorb(found, part) {
  const late = (part.late ?? []).filter((offset) => offset >= found.from);
  const missed = new Set(found.missing);
  const next = {
    ...part,
    misplaced: [...part.misplaced, ...late.filter((offset) => missed.has(offset))],
    doubled: [...part.doubled, ...late.filter((offset) => !missed.has(offset))],
  };
  const all = {
    ...found,
    to: part.to,
    compared: found.compared + part.compared,
    copies: found.copies + part.copies,
    missing: [...missed.difference(new Set(next.misplaced))],
    passed_over: [...found.passed_over, ...part.passed_over],
  };
  for (const kind of KINDS) all[kind] = [...new Set([...all[kind], ...next[kind]])].toSorted((a, b) => a - b);
  return all;
}

/**
 * @param {Map<string, Findings[]>} streams
 * @param {Api["VerificationNote"]} note
 */
function result(streams, { compared, differences }) {
  const all = [...streams].flatMap(([stream, queues]) => queues.map((found) => ({ stream, found })));
  const wrong = all.filter(({ found }) => count(found) > 0);
  const passed = sum(all, ({ found }) => found.passed_over.length);
  const unstarted = [...streams.values()].filter((queues) => queues.length === 0).length;
  const [state, words] =
    differences > 0
      ? ["failed", t("Compared: {}. Differences: {}.", format.count(compared), format.count(differences))]
      : compared > 0
        ? ["ok", t("No difference in {}.", format.messages(compared))]
        : ["warning", t("No message was compared.")];
  const titles = [t("Missing"), t("Doubled"), t("Different"), t("Out of order"), t("Unexpected")];
  /** @typedef {[string | undefined, (row: { stream: string, found: Findings }) => unknown, string?]} Column */
  /** @type {Column[]} */
  const columns = [
    [t("Stream"), ({ stream, found }) => [stream, aside(queueName(found.source))]],
    [t("Offsets"), ({ found }) => `${found.from} – ${found.to - 1}`, "number"],
    ...KINDS.map((kind, at) => /** @type {Column} */ ([titles[at], ({ found }) => offsets(found[kind]), "number"])),
  ];
  return [
    notice(state, el("b", {}, words), aside(t("Messages that are not copied yet or have expired were not compared."))),
    passed > 0 &&
      notice("warning", t("Skipped, parked or dead letters, and so without a copy: {}.", format.messages(passed))),
    unstarted > 0 && notice("warning", t("Streams without queues, and so not compared: {}.", unstarted)),
    table(columns, wrong.slice(0, SHOWN_QUEUES), { key: () => null }),
    wrong.length > SHOWN_QUEUES && empty(t("There are more.")),
  ];
}

/**
 * The number of messages, and their first source offsets.
 * @param {number[]} all
 */
function offsets(all) {
  const first = `@ ${all.slice(0, SHOWN_OFFSETS).join(", ")}${all.length > SHOWN_OFFSETS ? ", …" : ""}`;
  return [format.count(all.length), all.length > 0 && aside(first)];
}
