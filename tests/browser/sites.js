// A site: created, checked, switched over until it is aborted, and deleted.

const assert = require("node:assert/strict");
const { ask } = require("./harness.js");

async function siteWithAnAbortedSwitchover(user) {
  await user.choose("Sites");
  await user.press("New site");
  await user.submit({ Name: "east", Stages: "dr" }, "Save", /site east would be created/);
  await user.sees("Links at home: 1 of 1");
  await user.press("Failover readiness");
  await user.dialog.getByRole("row", { name: /^dr / }).waitFor();
  await user.check();
  await user.press("Close");

  await user.press("Switch over");
  await user.submit({ "Seconds for producers to notice": "600" }, "Switch over", /would move/, "east");
  await user.sees("Switchover away from the site: in stage 1, 0 of 1 links are there");
  await user.check();
  await user.press("Abort the operation");
  await user.finish("Abort the operation", /link dr would open qingdao to producers again/);
  await user.page.getByRole("row", { name: /^dr .* cancelled/ }).waitFor();
  for (let tries = 0; (await ask("get", "/v1/links/dr")).operation; tries += 1) {
    assert.ok(tries < 180, "the link is not opened again");
    await user.page.waitForTimeout(500);
  }

  // The view may ask for the site once more while it is deleted.
  user.expectRefusal(/404.*\/sites\/east/);
  await user.press("Delete");
  await user.finish("Delete", /its links stay/);
  await user.sees("No site yet.");
}

module.exports = { siteWithAnAbortedSwitchover };
