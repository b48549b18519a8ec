// @ts-check
// Guided: from the assessment of a cluster, through its waves, to the finish.

/** @import { Api, Page } from "./types.d.ts" */
/** @import { Step } from "./journey.js" */

import { mayAll } from "./api.js";
import { change, prepared } from "./change.js";
import { el, put, update } from "./elements.js";
import { Form, submitting } from "./form.js";
import { editInstance } from "./instances.js";
import { journey, paragraph } from "./journey.js";
import { account, assessment, read } from "./migration-report.js";
import { button, empty, fill, heading, notice } from "./parts.js";
import { call, request } from "./routes.js";
import { t } from "./texts.js";
import { createWaves, deleteButtons, waveTable } from "./waves.js";

/** @param {Page} page */
export default async function show(page) {
  const [chooser, list, report] = [el("div", {}), el("div", { class: "stack" }), el("div", { class: "view" })];
  const intro = t("Move to a new cluster in waves. Each wave can go back until you finish.");
  put(page.root, heading(t("Migrate"), intro), chooser, list, report);
  const migration = new Migration(page, list, report);
  await migration.begin(chooser);
}

class Migration {
  /** @type {Api["Overview"] | undefined} */
  overview;
  /** @type {Api["Assessment"] | undefined} */
  assessed;
  isFinished = false;
  /** @type {{ old?: string, new?: string, bytes_per_second?: number }} */
  ends = {};

  /**
   * @param {Page} page
   * @param {HTMLElement} list for the steps
   * @param {HTMLElement} report for the result of the latest check
   */
  constructor(page, list, report) {
    this.page = page;
    this.list = list;
    this.report = report;
  }

  /**
   * Continues the migration of the address, or else one whose waves exist.
   * @param {HTMLElement} chooser
   */
  async begin(chooser) {
    const { query } = this.page;
    this.overview = await call("GET /v1/overview", { query: { limit: 0 } });
    const wave = this.overview.links.find(({ name }) => /-wave-\d/.test(name));
    this.ends = query.old ? { old: query.old, new: query.new } : { old: wave?.source, new: wave?.target };
    let shown = "";
    this.page.watch({ limit: 0 }, (overview) => {
      this.overview = overview;
      const instances = overview.map?.instances ?? [];
      const names = instances.map(({ name }) => name);
      // The first one is preselected, and a standby has no applications to move.
      const options = instances.toSorted((one, other) => Number(one.standby) - Number(other.standby));
      if (shown !== `${names}.`) put(chooser, this.form(options.map(({ name }) => name)));
      shown = `${names}.`;
      this.draw();
    });
    if (query.tab === "finish") this.check([]);
    else if (query.old && this.links.length === 0) this.assess();
  }

  /** @param {string[]} options */
  form(options) {
    const add =
      mayAll("admin") &&
      button(
        t("Add instance"),
        prepared(() => editInstance()),
      );
    if (options.length === 0) return empty(t("Add an instance first."), " ", add);
    const form = new Form(
      [
        { path: "old", label: t("Instance to leave"), kind: "select", options },
        { path: "new", label: t("Instance to move to"), kind: "select", options: [["", t("none")], ...options] },
        { path: "bytes_per_second", label: t("Assumed bytes per second"), kind: "number", example: "20000000" },
      ],
      this.ends,
    );
    const choose = () => {
      const before = this.ends;
      this.ends = form.read();
      this.page.remember({ old: this.ends.old, new: this.ends.new });
      if (before.old === this.ends.old && before.new === this.ends.new) return;
      [this.assessed, this.isFinished] = [undefined, false];
      void fill(this.report, null, async () => null);
      this.draw();
    };
    const submit = () => {
      choose();
      this.assess();
    };
    const go = el("button", { type: "submit", class: "primary" }, t("Assess"));
    return submitting(
      submit,
      { class: "card filters", change: choose },
      form.node,
      el("div", { class: "actions" }, go, add),
    );
  }

  /** The links between the two instances. */
  get links() {
    const { old, new: to } = this.ends;
    return this.overview?.links.filter(({ source, target }) => source === old && target === to) ?? [];
  }

  assess() {
    const { old: name = "", ...body } = this.ends;
    const draw = (/** @type {Api["Assessment"]} */ found) => {
      this.assessed = found;
      this.draw();
      return assessment(found);
    };
    const asked = request("POST /v1/migrations/{name}:assess", { path: { name }, body });
    void fill(this.report, null, () => read(this.report, asked, draw));
  }

  /**
   * Shows what remains at the old instance. With `record`, it is a finish if nothing does.
   * @param {string[]} links
   * @param {Api["FinishRequest"]} [record]
   */
  check(links, record) {
    const parts = { path: { name: this.ends.old ?? "" }, query: { dry_run: !record }, body: { ...record, links } };
    const draw = (/** @type {Api["MigrationAccount"]} */ found) => {
      if (record) this.isFinished = found.finished;
      this.draw();
      return account(found, Boolean(record));
    };
    void fill(this.report, null, () => read(this.report, request("POST /v1/migrations/{name}:finish", parts), draw));
    this.report.scrollIntoView();
  }

  finish() {
    const hint = t("Names with commas between; * stands for anything.");
    const list = { kind: "list", more: true, hint };
    change({
      title: t("Finish the migration"),
      intro: t("Checks the old instance once more. If nothing remains there, that is recorded in the audit trail."),
      confirm: t("Finish"),
      fields: [
        { ...list, path: "abandon_topics", label: t("Abandon these topics") },
        { ...list, path: "abandon_groups", label: t("Abandon these consumer groups") },
        { ...list, path: "abandon_brokers", label: t("Abandon these brokers, which are gone for good") },
        { path: "quiet_seconds", label: t("Seconds without a new message"), kind: "number", more: true, example: "60" },
      ],
      request: (/** @type {Api["FinishRequest"]} */ body) => body,
      effects: [t("Nothing changes at either instance. What you abandon is not waited for, and stays behind.")],
      send: async (/** @type {Api["FinishRequest"]} */ body) => this.check([], body),
      toast: t("Checking …"),
    });
  }

  draw() {
    const finished = t("The migration is finished. Stop {}.", this.ends.old);
    update(
      this.list,
      journey([this.assessStep(), this.createStep(), this.moveStep(), ...this.finishSteps()], finished),
    );
  }

  /** @returns {Step} */
  assessStep() {
    const { old = "OLD", new: to = "NEW" } = this.ends;
    return {
      title: t("Assess"),
      isDone: Boolean(this.assessed?.file) || this.links.length > 0 || this.isFinished,
      body: paragraph(t("Choose both instances above, and assess while the applications run. This only reads.")),
      commands: [`causeway migration assess ${old} ${to} --waves waves.yaml`],
    };
  }

  /** @returns {Step} */
  createStep() {
    const names = () => this.overview?.links.map(({ name }) => name) ?? [];
    const file = this.assessed?.file;
    const isLeft = Boolean(file?.links.some(({ name }) => !names().includes(name))) && !this.isFinished;
    const problems = this.assessed?.obstacles.filter(({ severity }) => severity === "problem").length;
    return {
      title: t("Create the waves"),
      isDone: this.isFinished || (!isLeft && this.links.length > 0),
      body: [
        paragraph(t("A wave is a link with the topics and consumer groups that must move together.")),
        isLeft &&
          Boolean(problems) &&
          notice("warning", t("Problems in the assessment below: {}. Mend them first.", problems)),
      ],
      buttons: file && isLeft && button(t("Create the waves"), () => createWaves(file, names), "primary"),
      commands: ["causeway apply -f waves.yaml"],
    };
  }

  /** @returns {Step} */
  moveStep() {
    const { old = "OLD", new: to = "NEW" } = this.ends;
    const next = this.links.find(({ primary, operation }) => primary !== to || operation);
    const name = (next ?? this.links[0])?.name ?? "WAVE";
    return {
      title: t("Move one wave after the other"),
      isDone: this.isFinished || (this.links.length > 0 && !next),
      body: [
        paragraph(
          t("Once a wave has no lag, carry its users over and switch it over. Then start its applications at {}.", to),
        ),
        waveTable(this.links, to, (link) => this.check([link])),
      ],
      commands: [
        `causeway link sync-settings ${name} --with-users`,
        `causeway link switchover ${name} --to ${to}`,
        `causeway migration finish ${old} --link ${name} --dry-run`,
      ],
    };
  }

  /** @returns {Step[]} */
  finishSteps() {
    const { old } = this.ends;
    return [
      {
        title: t("Finish"),
        isDone: this.isFinished,
        body: paragraph(
          t("Keep the old instance and its links running until no client, backlog or delayed message remains there."),
        ),
        buttons: old && [
          button(t("Finish"), () => this.finish(), "primary"),
          button(t("Check what remains"), () => this.check([])),
        ],
        commands: [`causeway migration finish ${old ?? "OLD"} --wait`],
      },
      {
        title: t("Delete the links"),
        isDone: this.isFinished && this.links.length === 0,
        body: paragraph(t("This ends the way back.")),
        buttons: this.isFinished && deleteButtons(this.links),
        commands: [`causeway link delete ${this.links[0]?.name ?? "WAVE"}`],
      },
    ];
  }
}
