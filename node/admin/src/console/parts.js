// What views are made of: headings, tables, facts, notices.

import { base, Failure } from "./api.js";
import { el, put } from "./elements.js";
import * as format from "./format.js";
import { badge, shownState, tone } from "./states.js";
import { t } from "./texts.js";

// `style` is "primary", "danger" or "quiet". `about` tells a screen reader which of several equal buttons it is.
export function button(label, click, style, about) {
  return el(
    "button",
    { type: "button", class: style, click, "data-key": label, "aria-label": about && `${label} ${about}` },
    label,
  );
}

export function link(address, label, style) {
  return el("a", { href: `#${address}`, class: style }, label);
}

export function actions(...children) {
  return el("div", { class: "actions" }, children);
}

// The title of a view, a line below it, and what can be done there.
export function heading(title, line, ...buttons) {
  return el(
    "div",
    { class: "heading" },
    el("div", {}, el("h1", {}, title), line && el("p", { class: "subline" }, line)),
    actions(buttons),
  );
}

export function section(title, ...children) {
  const [head, ...buttons] = [title].flat();
  return el(
    "section",
    { "data-key": head },
    el("div", { class: "heading" }, el("h2", {}, head), actions(buttons)),
    children,
  );
}

export const aside = (...children) => el("span", { class: "aside" }, children);
export const empty = (...children) => el("p", { class: "empty" }, children);
export const code = (text) => el("code", {}, text);

// A value, or that it is unknown.
export function figure(value) {
  return value ?? el("span", { class: "unknown" }, t("unknown"));
}

// A column is [title, cell of an item, class]. The first cell names its row. `note` gives a row below an item.
export function table(columns, items, { key = (item) => item.name, none, note } = {}) {
  if (items.length === 0) return none ? empty(none) : null;
  const shown = columns.filter(Boolean);
  const heads = shown.map(([title, , style]) =>
    el("th", { role: "columnheader", scope: "col", class: style }, el("span", {}, title)),
  );
  const group = (item, position) => {
    const cells = shown.map(([title, cell, style], column) => {
      const attributes = column === 0 ? { role: "rowheader", scope: "row" } : { role: "cell", "data-label": title };
      return el(column === 0 ? "th" : "td", { ...attributes, class: style }, figure(cell(item)));
    });
    const below = note?.(item);
    const rows = [
      el("tr", { role: "row" }, cells),
      below && el("tr", { role: "row", class: "note" }, el("td", { role: "cell", colspan: shown.length }, below)),
    ];
    return el("tbody", { role: "rowgroup", "data-key": key(item) ?? position }, rows);
  };
  // Roles keep it a table for screen readers where a phone shows its rows as cards.
  return el(
    "table",
    { role: "table" },
    el("thead", { role: "rowgroup" }, el("tr", { role: "row" }, heads)),
    items.map(group),
  );
}

// The last column of a table, with buttons.
export function actionColumn(buttons) {
  return [t("Actions"), (item) => actions(buttons(item)), "row-actions"];
}

// A fact is [name, value, explanation].
export function facts(...all) {
  const fact = ([name, value, why]) =>
    el("div", {}, el("dt", {}, name), el("dd", {}, figure(value), why && aside(why)));
  return el("dl", { class: "facts" }, all.filter(Boolean).map(fact));
}

export function notice(state, ...children) {
  return el("div", { class: "notice", "data-tone": tone(state) }, children);
}

export function help(name) {
  const label = t("What to do about {}", name);
  return (
    /^CWY-\d{4}$/.test(name) &&
    el(
      "a",
      { class: "code", href: `${base}/errors/${name}`, target: "_blank", "aria-label": label, title: label },
      name,
    )
  );
}

// Why something is in its state; nothing if the state says it all.
export function reason(condition, now) {
  if (!condition.why) return null;
  const state = shownState(condition);
  const wait = condition.retry_at - now;
  const next = wait > 0 ? t("Next attempt in {}.", format.duration(wait / 1000)) : t("Retrying automatically.");
  return notice(state, condition.why, " ", help(condition.code), state === "blocked" && aside(next));
}

// Shows a failed request. Any other error is a defect of the console.
export function refusal(failure) {
  if (!(failure instanceof Failure)) console.error(failure);
  const faults = failure.faults ?? [{ message: t("The console failed: {}. Reload the page.", failure.message) }];
  const line = ({ field, message, code: name }) => el("p", {}, field && [code(field), " "], message, " ", help(name));
  return el("div", { role: "alert" }, notice("faulted", faults.map(line)));
}

// Shows in a node that work is under way, then its result. Only the latest work for a node counts.
export async function fill(node, waiting, work) {
  const turn = (node.turn = Symbol());
  if (waiting) put(node, el("p", { class: "empty", role: "status" }, waiting));
  const result = await work().catch(refusal);
  if (node.turn === turn) put(node, result);
}

export function sentences(all) {
  return (
    all.length > 0 &&
    el(
      "ul",
      { class: "sentences" },
      all.map((sentence) => el("li", {}, sentence)),
    )
  );
}

// Results of checks, each with verdict, subject, message and perhaps advice.
export function findings(all, subjects = {}) {
  const VERDICTS = { ready: "ok", at_risk: "warning", not_ready: "failed" };
  const item = ({ verdict, subject, message, advice, error }) =>
    el(
      "li",
      {},
      badge(VERDICTS[verdict] ?? verdict),
      el("span", { class: "subject" }, subjects[subject] ?? code(subject)),
      el("span", {}, message, " ", help(error?.code), advice && aside(advice)),
    );
  return all.length > 0 && el("ul", { class: "findings" }, all.map(item));
}

// Links to the parts of a view. A tab is [name, label].
export function tabs(address, all, current) {
  const tab = ([name, label]) =>
    el("a", { href: `#${address}?tab=${name}`, "aria-current": name === current && "page" }, label);
  return el("nav", { class: "tabs", "aria-label": t("Parts of this page") }, all.filter(Boolean).map(tab));
}

export function pager({ skip, shown, total, size }, go) {
  if (total <= size && skip === 0) return null;
  const step = (label, to, isPossible) =>
    el("button", { type: "button", disabled: !isPossible, click: () => go(to) }, label);
  const place = t(
    "{} to {} of {}",
    format.count(Math.min(total, skip + 1)),
    format.count(Math.min(total, skip + shown)),
    format.count(total),
  );
  return el(
    "div",
    { class: "pager" },
    step(t("Previous"), Math.max(0, skip - size), skip > 0),
    el("span", {}, place),
    step(t("Next"), skip + size, skip + size < total),
  );
}

let toastTimer;

export function toast(text) {
  const node = document.getElementById("toast");
  node.textContent = text;
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => (node.textContent = ""), 6000);
}

// A button that saves a value as JSON.
export function download(label, name, value) {
  return button(label, () => {
    const href = URL.createObjectURL(new Blob([JSON.stringify(value, null, 2)], { type: "application/json" }));
    el("a", { href, download: name }).click();
    URL.revokeObjectURL(href);
  });
}
