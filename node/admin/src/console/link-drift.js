// @ts-check
// Settings and users that differ between the instances of a link, and how the standby takes them over.

/** @import { Api } from "./types.d.ts" */

import { may, mayAll } from "./api.js";
import { change, dialog } from "./change.js";
import { el, put } from "./elements.js";
import { Form, submitting } from "./form.js";
import * as format from "./format.js";
import { standbyOf } from "./lists.js";
import { actions, aside, button, code, empty, fill, notice, table } from "./parts.js";
import { call, request } from "./routes.js";
import { t } from "./texts.js";

/** @typedef {Api["DifferenceView"]} Difference */

const WITHOUT_TLS = {
  path: "without_tls",
  label: t("Also without TLS"),
  kind: "check",
  hint: t("The passwords of all users then cross the network in clear text."),
};

/**
 * Content of the tab.
 * @param {string} name
 */
export async function drift(name) {
  const [link, found] = await Promise.all([
    call("GET /v1/links/{name}", { path: { name } }),
    call("GET /v1/links/{name}/drift", { path: { name } }),
  ]);
  const align = () =>
    change({
      title: t("Sync the settings of {}", name),
      confirm: t("Sync settings"),
      request: () => request("POST /v1/links/{name}:align", { path: { name } }),
      ...outcomes(link),
    });
  return [
    listed(found, t("{} has the same settings as {}.", found.standby, found.primary)),
    actions(
      may("operator") && found.differences.length > 0 && button(t("Sync settings"), align, "primary"),
      mayAll("operator") && button(t("Compare users"), () => compareUsers(name)),
      mayAll("admin") && button(t("Carry users"), () => carryUsers(link)),
    ),
  ];
}

/**
 * Opens the dialog that gives the standby the users of the primary. Needs `mayAll("admin")`.
 * @param {Api["LinkView"]} link
 */
export function carryUsers(link) {
  /** @type {Api["UploadedFile"][]} */
  let files = [];
  change({
    title: t("Carry users from {} to {}", link.primary, standbyOf(link)),
    intro: t("Copies RocketMQ users with their passwords and rights, and syncs the other settings too."),
    confirm: t("Carry users"),
    fields: [WITHOUT_TLS],
    beside: () => aclField((read) => (files = read)),
    request: (/** @type {{ without_tls: boolean }} */ query) =>
      request("POST /v1/links/{name}:align", {
        path: { name: link.name },
        query: { ...query, with_users: true },
        body: { acl_files: files },
      }),
    ...outcomes(link),
  });
}

/**
 * Files are loaded when they are chosen. The node reads their YAML.
 * @param {(files: Api["UploadedFile"][]) => void} chosen
 */
function aclField(chosen) {
  const [hint, fault] = [el("p", { class: "hint", id: "acl-hint" }), el("p", { class: "fault", role: "alert" })];
  const read = async () => {
    input.setCustomValidity(t("Reading …"));
    let problem = "";
    try {
      chosen(await Promise.all([...input.files].map(uploaded)));
    } catch (error) {
      problem = /** @type {Error} */ (error).message;
    }
    input.setCustomValidity(problem);
    put(fault, problem);
  };
  const input = el("input", { id: "acl", type: "file", multiple: true, "aria-describedby": "acl-hint", change: read });
  put(hint, t("Only for brokers with access control 1.0: their plain_acl.yml. It is not stored."));
  return el("div", { class: "field" }, el("label", { for: "acl" }, t("ACL file")), input, hint, fault);
}

/** @param {File} file */
async function uploaded(file) {
  // In Base64, a larger one exceeds the 1 MiB of a request.
  if (file.size > 750 * 1024) throw new Error(t("{} is larger than 750 KiB.", file.name));
  const bytes = new Uint8Array(await file.arrayBuffer());
  return { name: file.name, base64: btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join("")) };
}

/** @param {string} name */
function compareUsers(name) {
  const [body, close] = /** @type {[HTMLElement, () => void]} */ (dialog(t("Compare users")));
  const [form, result] = [new Form([WITHOUT_TLS]), el("div", { class: "stack", role: "status" })];
  const compare = () =>
    fill(result, t("Asking both instances …"), async () => {
      const query = { ...form.read(), with_users: true };
      const found = await call("GET /v1/links/{name}/drift", { path: { name }, query });
      return listed(found, t("{} has the same users and settings as {}.", found.standby, found.primary));
    });
  const buttons = actions(el("button", { type: "submit", class: "primary" }, t("Compare")), button(t("Close"), close));
  put(body, submitting(compare, {}, form.node, buttons), result);
  body.querySelector("input")?.focus();
}

/**
 * @param {Api["Drift"]} found
 * @param {string} same
 */
function listed({ differences: all, primary, standby, has_more: hasMore }, same) {
  return [
    all.length > 0 ? differences(all, primary, standby) : notice("ok", same),
    hasMore && empty(t("There are more.")),
  ];
}

/**
 * The plan and the result of aligning.
 * @param {Api["LinkView"]} link
 */
function outcomes(link) {
  /** @type {(words: (count: number, standby: string, primary: string) => string) => (answer: Api["Alignment"]) => unknown} */
  const shown =
    (words) =>
    ({ differences: all, standby, has_more: hasMore }) => {
      const primary = standby === link.source ? link.target : link.source;
      const [aligned, left] = [
        all.filter((item) => item.result !== "left"),
        all.filter((item) => item.result === "left"),
      ];
      return [
        el("p", {}, words(aligned.length, standby, primary)),
        differences(aligned, primary, standby),
        left.length > 0 && [el("p", {}, t("These stay as they are:")), differences(left, primary, standby)],
        hasMore && empty(t("There are more.")),
      ];
    };
  return {
    plan: shown((count, standby, primary) => t("Settings that {} takes over from {}: {}.", standby, primary, count)),
    done: shown((count) => t("Synced: {}.", count)),
  };
}

/** @param {Difference} item */
const note = ({ why, by_hand: byHand }) => (why || byHand) && aside(why, " ", byHand && code(byHand));

/** @param {string} text */
const value = (text) => (text ? code(text) : aside(t("none")));

/**
 * @param {Difference[]} all
 * @param {string} primary
 * @param {string} standby
 */
function differences(all, primary, standby) {
  /** @type {[string, (item: Difference) => unknown][]} */
  const columns = [
    [t("Setting"), (item) => [item.name, aside(code(format.joined(item.kind, item.setting)))]],
    [primary, (item) => value(item.at_primary)],
    [standby, (item) => value(item.at_standby)],
  ];
  const options = { key: () => null, note };
  return table(columns, all, options);
}
