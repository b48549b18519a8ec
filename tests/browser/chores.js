// Occasional tasks of operators: further settings of a link, verification, brokers, backups, and who has consumed a
// message. The cluster is the same afterwards.

const assert = require("node:assert/strict");
const { createHash } = require("node:crypto");
const fs = require("node:fs");
const { ask } = require("./harness.js");

const RULE = "Fail over automatically after seconds of silence";
const LOSS = "Maximum loss of an automatic failover, in seconds";
const ACL = "accounts:\n- accessKey: shop-user\n  secretKey: not-for-the-page\n  topicPerms:\n  - payments=PUB|SUB\n";

async function maintenance(user) {
  await user.visit("links/dr?tab=maintenance");
  await user.sees("Rate limit now");
}

// Presses a button, and returns the content of the file that it saves.
async function saved(user, label) {
  const [file] = await Promise.all([user.page.waitForEvent("download"), user.press(label)]);
  return fs.readFileSync(await file.path());
}

async function furtherSettings(user) {
  const edit = async (values, planned) => {
    await user.press("Edit");
    await user.dialog.getByText("More settings").click();
    await user.submit(values, "Save", planned);
    const link = await ask("get", "/v1/links/dr");
    await maintenance(user);
    return [link.rate_limit, link.failover_rule, link.dead_letters, link.sync_settings];
  };
  await maintenance(user);
  const values = {
    "Consumer groups whose dead letters are copied": "nobody",
    "Rate limit in messages per second": "9000",
    "Times with other rate limits": "sat-mon 22:00-06:00 +08:00 bytes=5000000",
    [RULE]: "86400",
    [LOSS]: "10",
  };
  const set = await edit({ ...values, "Keep in sync at the standby": "settings of topics and groups" }, /9000/);
  assert.deepEqual(set[0].windows[0].days, ["mon", "sat", "sun"]);
  assert.deepEqual(set.slice(1), [
    { after_seconds: 86400, maximum_loss_seconds: 10 },
    { include: ["nobody"] },
    "settings",
  ]);
  await user.sees("after 1 d of silence");
  await user.check();
  assert.deepEqual(await edit({}, /like that already/), set, "an edit keeps them");
  const empty = Object.fromEntries(Object.keys(values).map((label) => [label, ""]));
  const removed = await edit({ ...empty, "Keep in sync at the standby": "nothing" }, /9000/);
  assert.deepEqual(removed.filter(Boolean), [{ include: ["*"] }], "dead letters return to their default");
}

async function verification(user) {
  await user.press("Verify");
  await user.dialog.waitFor();
  await user.press("Verify");
  await user.sees("No difference in 40 messages.");
  await user.check();
  const report = await saved(user, "Download the report");
  assert.equal(JSON.parse(report).copies, 40);
  const hash = createHash("sha256").update(report).digest("hex");
  await user.sees(hash);
  assert.match(JSON.stringify(await ask("get", "/v1/audit?limit=1000")), new RegExp(hash));
  await user.press("Close");
}

// Each of these stops at its plan or refusal.
async function plans(user) {
  const review = async (label, values, expected) => {
    await user.press(label);
    await user.dialog.waitFor();
    await user.fill(values);
    await user.press("Review");
    await user.sees(expected);
    await user.check();
    await user.page.keyboard.press("Escape");
    await user.dialog.waitFor({ state: "detached" });
  };
  await review("Retire queues", {}, "No queue is left to retire.");
  user.expectRefusal(/400.*:retire-queues/);
  const gone = { "Brokers or queues that will not come back": "broker-a" };
  await review("Retire queues", gone, /still exists and is copied/);
  await review("Move topics", { Topics: "payments", "To link": "other" }, "would move from link dr to link other");
  await user.visit("instances");
  await review("Identify a broker hohhot", { Broker: "broker-a" }, "would be accepted with its present store");
}

async function users(user) {
  await user.visit("links/dr?tab=drift");
  await user.press("Carry users");
  const choose = (text) =>
    user.page
      .getByLabel("ACL file")
      .setInputFiles({ name: "plain_acl.yml", mimeType: "text/yaml", buffer: Buffer.from(text) });
  await user.fill({ "Also without TLS": true });
  await choose(ACL.replace("not-for-the-page", "01234567"));
  user.expectRefusal(/400.*:align/);
  await user.press("Review");
  await user.sees("plain_acl.yml cannot be read: line 3:");
  await choose(ACL);
  // These brokers have no access control.
  user.expectRefusal(/502.*:align/);
  const [answer] = await Promise.all([user.page.waitForResponse(/:align\?/), user.press("Review")]);
  assert.match(answer.url(), /without_tls=true&with_users=true&dry_run=true/);
  assert.deepEqual(answer.request().postDataJSON().acl_files, [{ name: "plain_acl.yml", base64: btoa(ACL) }]);
  await user.sees("has no users to compare");
  assert.doesNotMatch(await user.dialog.innerText(), /not-for-the-page/);
  await user.check();
  await user.press("Cancel");
}

async function backup(user) {
  await user.visit("nodes");
  await user.press("Download a backup");
  await user.press("Review");
  await user.sees("What will happen");
  assert.ok((await saved(user, "Download")).length > 100);
  await user.sees(/Downloaded causeway-\d{8}T\d{6}Z\.backup/);
  await user.check();
  await user.press("Close");
}

// Finds a payment by its key, and waits for rows of these names.
async function payment(user, instance, key, ...rows) {
  await user.visit(`messages?instance=${instance}&topic=payments&key=${key}`);
  await user.page.getByRole("link", { name: `${instance}/payments` }).click();
  for (const name of rows) await user.page.getByRole("row", { name }).waitFor();
  await user.check();
}

async function choresOfALink(user) {
  const before = user.page.url();
  await payment(user, "qingdao", "order-4", /^hohhot Standby has a copy/, /^billing consumed past it/);
  await furtherSettings(user);
  await verification(user);
  await plans(user);
  await users(user);
  await backup(user);
  await user.page.goto(before);
}

async function messagesAfterAFailover(user) {
  const before = user.page.url();
  // Copied before the failover, and produced at hohhot after it.
  await payment(user, "hohhot", "order-4", /^qingdao Primary has the original/, /^hohhot Standby has a copy/);
  assert.equal(await user.page.getByText("Not copied yet").count(), 0);
  await payment(
    user,
    "hohhot",
    "order-47",
    /^qingdao Primary has a copy/,
    /^billing not consumed yet not consumed yet/,
  );
  await user.page.goto(before);
}

module.exports = { choresOfALink, messagesAfterAFailover };
