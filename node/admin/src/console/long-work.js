// @ts-check
// Work that takes many requests, such as one for each stream of a link. It ends when its dialog is closed.

/** @import { Api } from "./types.d.ts" */

import { list, path } from "./api.js";
import { dialog } from "./change.js";
import { el, put, setText } from "./elements.js";
import { Form, submitting } from "./form.js";
import * as format from "./format.js";
import { actions, button, refusal } from "./parts.js";
import { t } from "./texts.js";

const ATTEMPTS = 5;
const RETRY_SECONDS = 5;

/**
 * @typedef {object} Progress
 * @property {(done: number, all: number, words: string) => void} tell Throws if the user has cancelled.
 * @property {(seconds: number) => Promise<void>} wait Throws if the user cancels meanwhile.
 */

/**
 * A form, the progress of the work, and its result. Work without a result has opened another dialog.
 * @template Value
 * @param {{ title: string, intro: string, start: string, fields: unknown[], value?: Value, cancelled?: string }} options
 * @param {(value: Value, progress: Progress) => Promise<unknown>} work
 */
export function longWork({ title, intro, start, fields, value, cancelled }, work) {
  const [body, close] = /** @type {[HTMLElement, () => void]} */ (dialog(title));
  const form = new Form(fields, value ?? {});
  const ask = () => {
    const buttons = actions(el("button", { type: "submit", class: "primary" }, start), button(t("Cancel"), close));
    put(body, submitting(run, {}, el("p", {}, intro), form.node, buttons));
    body.querySelector("input")?.focus();
  };
  const show = (/** @type {unknown} */ result) => {
    put(body, el("div", { class: "stack", role: "status" }, result), actions(button(t("Close"), close, "primary")));
    /** @type {HTMLElement | null} */ (body.querySelector(".primary"))?.focus();
  };
  async function run() {
    const [bar, line] = [el("progress", { "aria-label": title }), el("p", {}, t("Working …"))];
    const cancel = button(t("Cancel"), () => (cancelled ? show(el("p", {}, cancelled)) : close()));
    put(body, bar, line, actions(cancel));
    cancel.focus();
    const isWanted = () => bar.isConnected && Boolean(body.closest("dialog")?.open);
    const expectWanted = () => {
      if (!isWanted()) throw new Error("cancelled");
    };
    try {
      const result = await work(/** @type {Value} */ (form.read()), {
        tell(done, all, words) {
          expectWanted();
          Object.assign(bar, { max: Math.max(1, all), value: done });
          setText(line, words);
        },
        wait: (seconds) => new Promise((resolve) => setTimeout(resolve, seconds * 1000)).then(expectWanted),
      });
      if (result && isWanted()) show(result);
    } catch (failure) {
      if (isWanted()) show([refusal(failure), cancelled && el("p", {}, cancelled)]);
    }
  }
  ask();
}

/**
 * Repeats a request that was answered with one of these statuses; by default, beyond the node's rate limit.
 * @template T
 * @param {() => Promise<T>} ask
 * @param {Progress["wait"]} wait
 * @returns {Promise<T>}
 */
export async function retrying(ask, wait, statuses = [429]) {
  for (let attempt = 0; ; attempt += 1) {
    try {
      return await ask();
    } catch (error) {
      const { status = -1, retrySeconds } = /** @type {{ status?: number, retrySeconds?: number }} */ (error);
      if (attempt === ATTEMPTS || !statuses.includes(status)) throw error;
      await wait(retrySeconds || RETRY_SECONDS);
    }
  }
}

/**
 * @param {string} link
 * @returns {Promise<Api["StreamView"][]>}
 */
export async function streamsOf(link) {
  return (await list("/v1/streams")).filter((stream) => stream.link === link);
}

/**
 * @param {string} stream
 * @param {Progress} progress
 * @returns {Promise<Api["QueuePart"][]>}
 */
export async function queuesOf(stream, progress) {
  const partitions = await retrying(() => list(path`/v1/streams/${stream}/partitions`), progress.wait);
  return partitions.map(({ source }) => source);
}

/** @param {Api["QueuePart"]} part */
export function queueName({ broker, queue, lane }) {
  return format.queue({ broker, queue, lane });
}

/**
 * Saves a file on the user's computer.
 * @param {string} name
 * @param {Blob} content
 */
export function save(name, content) {
  const href = URL.createObjectURL(content);
  el("a", { href, download: name }).click();
  URL.revokeObjectURL(href);
}
