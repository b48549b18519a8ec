// What people do in the console, one journey after the other on the same cluster.

const { choresOfALink, messagesAfterAFailover } = require("./chores.js");
const { run, settings } = require("./harness.js");
const { linkWithStandby, failoverAndBack } = require("./links.js");
const { User } = require("./user.js");

const JOURNEYS = {
  ...require("./streams.js"),
  ...require("./buses.js"),
  linkWithStandby,
  choresOfALink,
  ...require("./migration.js"),
  failoverAndBack,
  messagesAfterAFailover,
  ...require("./sites.js"),
  ...require("./people.js"),
};

run(async (browser) => {
  const admin = await User.open(browser);
  for (const [name, journey] of Object.entries(JOURNEYS)) {
    User.latest = admin;
    await User.explained(name, async () => {
      await journey(admin, browser, settings);
      await admin.check();
    });
    admin.errors = [];
    admin.expected = [];
  }
});
