// @ts-check
// Maintenance of the whole cluster: backup, the end of an upgrade, a new sealing key.

/** @import { Api } from "./types.d.ts" */

import { Failure, mayAll, open } from "./api.js";
import { change } from "./change.js";
import { el } from "./elements.js";
import * as format from "./format.js";
import { save } from "./long-work.js";
import { actions, button, notice, sentences } from "./parts.js";
import { request } from "./routes.js";
import { t } from "./texts.js";

export function backUp() {
  const key = t("Keep secret.key of any node's data directory apart from it: sealed secrets need it.");
  const stale = {
    path: "stale",
    label: t("Also if no leader confirms that it is current"),
    kind: "check",
    hint: t("For a cluster without a majority. The latest changes may be missing."),
  };
  change({
    title: t("Download a backup"),
    confirm: t("Download"),
    fields: [stale],
    effects: [t("You get a file with all settings and checkpoints, for causeway cluster restore."), key],
    request: (/** @type {{ stale: boolean }} */ query) => request("GET /v1/cluster/backup", { query }),
    send: download,
    done: (/** @type {Awaited<ReturnType<typeof download>>} */ { name, bytes, mayBeStale }) => [
      notice("ok", t("Downloaded {} ({}).", name, format.bytes(bytes))),
      mayBeStale && notice("warning", t("No leader has confirmed it. The latest changes may be missing.")),
      el("p", {}, key),
    ],
  });
}

/** @param {Parameters<typeof open>[0]} asked */
async function download(asked) {
  const response = await open(asked);
  const content = await response
    .blob()
    .catch(() => Promise.reject(new Failure(0, [{ message: t("The node does not answer.") }])));
  const at = new Date(Number(response.headers.get("causeway-taken-at")));
  const name = `causeway-${at.toISOString().replace(/[-:]|\.\d+/g, "")}.backup`;
  save(name, content);
  return { name, bytes: content.size, mayBeStale: response.headers.get("causeway-may-be-stale") === "true" };
}

export function rotateKey() {
  change({
    title: t("Rotate the sealing key"),
    confirm: t("Rotate the key"),
    plan: (/** @type {Api["ChangePlan"]} */ { effects }) =>
      sentences([...effects, t("Everyone has to sign in to the console again.")]),
    danger: true,
    request: () => request("POST /v1/cluster/sealing-key:rotate", {}),
  });
}

function finishUpgrade() {
  change({
    title: t("Finish the upgrade"),
    confirm: t("Finish the upgrade"),
    danger: true,
    request: () => request("POST /v1/cluster/upgrade:finish", {}),
  });
}

/**
 * An upgrade that is not finished, and its next step.
 * @param {Api["Upgrade"]} upgrade
 */
export function upgradeNotice({ waiting_for: waiting }) {
  if (waiting.length > 0)
    return notice("starting", t("An upgrade is under way. Upgrade these nodes next: {}.", waiting.join(", ")));
  return notice(
    "warning",
    el("p", {}, t("All nodes run the new version. Finish the upgrade to use its features. No node can go back then.")),
    mayAll("admin") && actions(button(t("Finish the upgrade"), finishUpgrade)),
  );
}
