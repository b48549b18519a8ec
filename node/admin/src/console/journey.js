// @ts-check
// Shared parts of the guided pages: a list of steps, each with its commands.
//
// Every step is judged by what the node reports. Nothing is kept in the browser, so a colleague can continue.

/** @import { Api, Content, Page } from "./types.d.ts" */

import { el, put } from "./elements.js";
import * as format from "./format.js";
import { actions, aside, code, empty, findings, link, notice, refusal } from "./parts.js";
import { call } from "./routes.js";
import { badge } from "./states.js";
import { t } from "./texts.js";

/**
 * @typedef {object} Step
 * @property {string} title
 * @property {boolean} isDone
 * @property {boolean} [isOptional] later steps do not wait for it
 * @property {boolean} [isParallel] it is needed, but later steps do not wait for it
 * @property {Content} body
 * @property {Content} [buttons]
 * @property {string[]} commands
 */

/**
 * @param {Step[]} steps
 * @param {string} finished shown when only optional and parallel steps are left
 */
export function journey(steps, finished) {
  const needed = steps.filter(({ isDone, isOptional }) => !isDone && !isOptional);
  const current = needed.find(({ isParallel }) => !isParallel) ?? needed[0];
  const reached = current ? steps.indexOf(current) : steps.length;
  const items = steps.map((step, place) => {
    const { title, isDone, isOptional, body, buttons, commands } = step;
    const isOpen = !isDone && place <= reached;
    return el(
      "li",
      { "aria-current": step === current && "step", "data-key": `${place} ${isOpen}` },
      el(
        "details",
        { open: isOpen },
        el(
          "summary",
          {},
          el("span", { class: "marker" }, place + 1),
          el("h2", {}, title),
          isDone ? badge("ok", t("done")) : isOptional && aside(t("optional")),
        ),
        el(
          "div",
          { class: "step-body stack" },
          body,
          actions(buttons),
          el("pre", { class: "command" }, commands.map(code)),
        ),
      ),
    );
  });
  const place = [
    needed.every(({ isParallel }) => isParallel) && notice("ok", el("b", {}, finished)),
    current && el("p", { class: "subline" }, t("Step {} of {}: {}", reached + 1, steps.length, current.title)),
  ];
  return [el("div", { role: "status" }, place), el("ol", { class: "journey" }, items)];
}

/**
 * The links that can be switched over and failed over.
 * @param {Api["Overview"] | undefined} overview
 */
export function movableLinks(overview) {
  return overview?.links.filter(({ direction, spare }) => direction === "one_way" && !spare) ?? [];
}

/** @param {Content[]} parts */
export const paragraph = (...parts) => el("p", {}, parts);

/**
 * Keeps an answer current. It is read again after each change, and is forgotten when its subject changes.
 * @template T
 * @param {Page} page
 * @param {{ subject: () => string | false | undefined, read: () => Promise<T>, seconds: (value: T) => number }} source
 *   `subject` is empty while the answer is not needed
 * @param {() => void} draw
 * @returns {() => { value?: T, failure?: unknown }}
 */
export function polled(page, { subject, read, seconds }, draw) {
  /** @type {{ subject?: string, due: number, value?: T, failure?: unknown }} */
  let last = { due: 0 };
  let revision = page.revision;
  void page.load(async () => {
    const asked = subject();
    if (!asked || (asked === last.subject && revision === page.revision && Date.now() < last.due)) return;
    revision = page.revision;
    last = await read().then(
      (value) => ({ subject: asked, due: Date.now() + 1000 * seconds(value), value }),
      (failure) => ({ subject: asked, due: Date.now() + 5000, failure }),
    );
    draw();
  }, 0);
  return () => (last.subject === subject() ? last : {});
}

/**
 * Keeps the readiness of a link current.
 * @param {Page} page
 * @param {() => Api["LinkView"] | false | undefined} wanted
 * @param {() => void} draw
 */
export function polledReadiness(page, wanted, draw) {
  const subject = () => {
    const item = wanted();
    return item && `${item.name} ${item.primary} ${item.source} ${item.target}`;
  };
  const read = () => call("GET /v1/links/{name}/readiness", { path: { name: (wanted() || {}).name ?? "" } });
  return polled(page, { subject, read, seconds: ({ verdict }) => (verdict === "not_ready" ? 8 : 45) }, draw);
}

/**
 * Keeps the moves of a link current, the latest first.
 * @param {Page} page
 * @param {() => Api["LinkView"] | undefined} wanted
 * @param {() => void} draw
 */
export function polledMoves(page, wanted, draw) {
  const read = () => call("GET /v1/links/{name}/moves", { path: { name: wanted()?.name ?? "" } });
  return polled(page, { subject: () => wanted()?.name, read, seconds: () => 2 }, draw);
}

/**
 * True if a standby is ready, and its link still copies.
 * @param {Api["LinkView"] | undefined} item
 * @param {Api["Readiness"] | undefined} readiness
 */
export function isReady(item, readiness) {
  const copies = item?.state === "running" || item?.state === "catching_up";
  return copies && readiness !== undefined && readiness.verdict !== "not_ready";
}

/**
 * The backlog of a link, and the findings that keep its standby from being ready.
 * @param {Api["LinkView"]} item
 * @param {{ value?: Api["Readiness"], failure?: unknown }} readiness
 */
export function whatIsMissing({ name, figures }, { value, failure }) {
  const lag = format.messages(figures.lag_messages) ?? t("unknown");
  const problems = value?.findings?.filter(({ verdict }) => verdict !== "warning") ?? [];
  const warnings = (value?.findings?.length ?? 0) - problems.length;
  const all = link(`/links/${name}?tab=readiness`, t("All checks"));
  return [
    paragraph(t("Not copied yet: {}.", lag), " ", warnings > 0 && [t("Warnings: {}.", warnings), " "], all),
    failure ? refusal(failure) : !value && empty(t("Asking both instances …")),
    findings(problems.map((finding) => ({ ...finding, verdict: "failed", subject: finding.kind }))),
  ];
}

/**
 * Lets the user choose the link that a page is about.
 * @param {HTMLElement} node
 * @param {[value: string, label: string][]} options
 * @param {{ current: string | undefined, address: string }} place
 */
export function chooseLink(node, options, { current, address }) {
  const shown = JSON.stringify([options, current]);
  if (node.dataset.shown === shown) return;
  node.dataset.shown = shown;
  /** @param {Event & { target: HTMLSelectElement }} event */
  const change = ({ target }) => void (location.hash = `${address}/${target.value}`);
  const choices = options.map(([value, label]) => el("option", { value, selected: value === current }, label));
  put(node, options.length > 1 && el("label", { class: "chooser" }, t("Link"), el("select", { change }, choices)));
}
