// A person at the console, who finds things by their roles and labels, as a screen reader does.

const assert = require("node:assert/strict");
const os = require("node:os");
const path = require("node:path");
const axe = require("axe-core");
const { settings } = require("./harness.js");

const TIMEOUT = 90000;

// The pages below each job of the menu.
const JOBS = {
  Protect: ["Links", "Sites", "Protect a cluster", "Recover from a lost region"],
  Integrate: ["Streams", "Event streams", "Event buses", "Messages"],
  Administer: ["Instances", "Networks", "Nodes", "Users", "Audit"],
};

class User {
  static async open(browser, options) {
    const context = await browser.newContext({
      viewport: { width: 1366, height: 768 },
      locale: "en-GB",
      reducedMotion: "reduce",
      ...options,
    });
    context.setDefaultTimeout(TIMEOUT);
    const user = Object.assign(new User(), {
      context,
      errors: [],
      expected: [],
      isChinese: options?.locale === "zh-CN",
    });
    context.on(
      "console",
      (message) => message.type() === "error" && user.errors.push(`${message.text()} ${message.location().url}`),
    );
    context.on("weberror", (error) => user.errors.push(error.error().stack));
    user.page = await context.newPage();
    User.latest = user;
    return user;
  }

  // Runs a journey. If it fails, prints what the latest user saw.
  static async explained(name, journey) {
    const began = Date.now();
    try {
      await journey();
    } catch (error) {
      const { page, errors } = User.latest;
      await page.screenshot({ path: path.join(os.tmpdir(), "causeway-console.png") });
      console.log(`${name} failed at ${page.url()}:\n${await page.locator("body").innerText()}\n${errors.join("\n")}`);
      throw error;
    }
    console.log(`${name}: ${Math.round((Date.now() - began) / 1000)} s`);
  }

  get dialog() {
    return this.page.getByRole("dialog");
  }

  // The open dialog, or else the page.
  async scope() {
    return (await this.dialog.count()) > 0 ? this.dialog : this.page.locator("body");
  }

  async visit(view) {
    await this.page.goto(`${settings.url}/#/${view}`);
  }

  async signIn(name, token) {
    await this.page.locator("#user").fill(name);
    await this.page.locator("#token").fill(token);
    await this.page.keyboard.press("Enter");
  }

  async press(name) {
    await (await this.scope()).getByRole("button", { name, exact: true }).first().click();
  }

  async follow(name) {
    await this.page.getByRole("link", { name, exact: true }).first().click();
  }

  // Opens a page through the menu.
  async choose(name) {
    const menu = this.page.getByRole("navigation", { name: "Sections" });
    const job = Object.keys(JOBS).find((each) => JOBS[each].includes(name));
    const page = menu.getByRole("link", { name, exact: true });
    if ((await page.count()) === 0) await menu.getByRole("link", { name: job }).click();
    await page.click();
  }

  async review() {
    await this.press(this.isChinese ? "预览变更" : "Review");
  }

  // Runs of English words that a missing translation would leave. Code is English, and past events quote brokers.
  english() {
    return this.page.evaluate(() => {
      const copy = document.body.cloneNode(true);
      copy.querySelectorAll("code, pre, noscript, .events .aside").forEach((node) => node.remove());
      const texts = [...copy.querySelectorAll("*")].flatMap((node) =>
        [...node.childNodes].filter((child) => child.data).map((child) => child.data),
      );
      return texts.filter((text) => /(\b[a-z]+ ){2}[a-z]+\b/i.test(text.replace(/causeway( [a-z-]+)+/g, "")));
    });
  }

  // Types into, chooses or ticks the fields with these labels.
  async fill(values) {
    for (const [label, value] of Object.entries(values)) {
      const field = this.page.getByLabel(label, { exact: true }).filter({ visible: true }).last();
      if (typeof value === "boolean") await field.setChecked(value);
      else if ((await field.evaluate((node) => node.tagName)) === "SELECT") await field.selectOption({ label: value });
      else await field.fill(value);
    }
  }

  async sees(text) {
    await this.page.getByText(text).filter({ visible: true }).first().waitFor();
  }

  async seesNo(text) {
    await this.page.getByText(text).filter({ visible: true }).first().waitFor({ state: "detached" });
  }

  // Waits for the plan, which must say this, and confirms it.
  async confirm(label, planned, typed) {
    await this.dialog.getByText(this.isChinese ? "目前尚未做任何变更。" : "Nothing has been changed yet.").waitFor();
    assert.match(await this.dialog.innerText(), planned);
    if (typed) await this.fill({ [this.isChinese ? `输入 ${typed} 以确认` : `Type ${typed} to confirm`]: typed });
    await this.press(label);
  }

  // Like confirm, for a change whose dialog closes by itself.
  async finish(label, planned, typed) {
    await this.confirm(label, planned, typed);
    await this.dialog.waitFor({ state: "detached" });
  }

  // Fills in the form of a change that is open, and makes the change.
  async submit(values, label, planned, typed) {
    await this.dialog.waitFor();
    await this.fill(values);
    await this.review();
    await this.finish(label, planned, typed);
  }

  // The browser logs every refused request. This one is part of the journey.
  expectRefusal(pattern) {
    this.expected.push(pattern);
  }

  // Checks what is shown, and takes a picture of it if it has a name.
  async check(picture) {
    await this.page.locator("main h1").waitFor();
    if (!(await this.page.evaluate(() => "axe" in window))) await this.page.evaluate(axe.source);
    // To describe every element that passes, and to send that from the page, takes longer than the check.
    const violations = await this.page.evaluate(
      async () => (await window.axe.run({ preload: false, resultTypes: ["violations"] })).violations,
    );
    assert.deepEqual(
      violations.map(({ id, nodes }) => `${id}: ${nodes.map((node) => node.html + node.failureSummary).join("\n")}`),
      [],
      this.page.url(),
    );
    assert.ok(
      await this.page.evaluate(() => document.documentElement.scrollWidth <= innerWidth),
      `${this.page.url()} is wider than the window`,
    );
    assert.doesNotMatch(await this.page.locator("body").innerText(), /undefined|NaN|\[object |\{\d+\}/);
    assert.deepEqual(
      this.errors.filter((error) => !this.expected.some((pattern) => pattern.test(error))),
      [],
      "errors in the browser's log",
    );
    if (!picture) return;
    await this.page.locator("#toast").evaluate((node) => node.replaceChildren());
    await this.page.evaluate(() => scrollTo(0, 0));
    const fullPage = (await this.dialog.count()) === 0;
    await this.page.screenshot({ path: path.join(settings.pictures, `${picture}.png`), fullPage });
  }
}

module.exports = { User };
