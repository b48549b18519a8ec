// A migration: assessed, not finished, and a link whose deletion warns.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { ask } = require("./harness.js");

async function migrationThatIsNotFinished(user) {
  await ask("send a delayed message");
  await user.follow("Migrate");
  await user.fill({ "Instance to leave": "qingdao", "Instance to move to": "hohhot" });
  // A small cluster is read within the first request.
  const progress = { message: "reading the queues of qingdao", done: 1, total: 2 };
  let hasBegun = false;
  await user.page.route(/:assess$/, async (route) => {
    if (route.request().postDataJSON().id !== "slow") return route.fulfill({ json: { id: "slow", progress } });
    if (!hasBegun) await user.sees(/reading the queues of qingdao.*1\/2/);
    hasBegun = true;
    await route.continue();
  });
  await user.press("Assess");
  await user.sees("delayed messages are copied only when they are due");
  await user.page.getByRole("row", { name: /^payments normal, delayed billing/ }).waitFor();
  await user.page.unroute(/:assess$/);
  await user.check("migrate");
  const [file] = await Promise.all([user.page.waitForEvent("download"), user.press("Download for causeway apply")]);
  const topics = JSON.parse(fs.readFileSync(await file.path())).links.flatMap((link) => link.topics.include);
  assert.ok(topics.includes("orders") && !topics.includes("payments"), `payments has a link: ${topics}`);

  await user.page.getByRole("heading", { name: "Finish" }).click();
  await user.press("Check what remains");
  await user.sees("qingdao is still needed.");
  await user.sees(/1 delayed message for topic payments; the wait ends by/);
  await user.check();

  await user.visit("links/dr");
  await user.press("Delete");
  await user.press("Review");
  await user.sees(/warning: (qingdao still holds 1 delayed message|.* took longer)/);
  await user.check();
  await user.press("Cancel");
}

module.exports = { migrationThatIsNotFinished };
