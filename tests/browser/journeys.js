// What people do in the console, one journey after the other on the same cluster.

const os = require("node:os");
const path = require("node:path");
const { run, settings } = require("./harness.js");
const { linkWithStandby, failoverAndBack } = require("./links.js");
const { User } = require("./user.js");

const JOURNEYS = {
  ...require("./streams.js"),
  ...require("./buses.js"),
  linkWithStandby,
  ...require("./migration.js"),
  failoverAndBack,
  ...require("./sites.js"),
  ...require("./people.js"),
};

run(async (browser) => {
  const admin = await User.open(browser);
  for (const [name, journey] of Object.entries(JOURNEYS)) {
    const began = Date.now();
    User.latest = admin;
    try {
      await journey(admin, browser, settings);
      await admin.check();
    } catch (error) {
      const { page, errors } = User.latest;
      await page.screenshot({ path: path.join(os.tmpdir(), "causeway-console.png") });
      console.log(`${name} failed at ${page.url()}:\n${await page.locator("body").innerText()}\n${errors.join("\n")}`);
      throw error;
    }
    admin.errors = [];
    admin.expected = [];
    console.log(`${name}: ${Math.round((Date.now() - began) / 1000)} s`);
  }
});
