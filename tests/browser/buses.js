// A rule with a webhook, from a RocketMQ topic.

const assert = require("node:assert/strict");
const { ask, settings } = require("./harness.js");

// JavaScript would round the first number, and shorten the second.
const NUMBERS = '"id": 1834567890123456789, "price": 1.10';
const PATTERN = '{"data": {"systemProperties": {"TAGS": ["paid", 1834567890123456789, 1.10]}}}';

async function ruleWithWebhook(user) {
  await user.choose("Event buses");
  await user.press("New bus");
  await user.submit({ Name: "shop", "Instance that keeps its events": "hohhot" }, "Save", /shop/);
  await user.press("New rule");
  await user.submit({ Name: "paid", "Event pattern": PATTERN }, "Save", /paid/);

  const target = {
    Name: "hook",
    Address: settings.webhook,
    Body: "A part of the event",
    "Value for Body": "$.data.body",
  };
  await user.press("Add target paid");
  await user.dialog.waitFor();
  await user.fill(target);
  user.expectRefusal(/40[03].*\/v1\/rules\/shop\/paid/);
  await user.press("Review");
  await user.sees("is not on the allow-list");
  await user.check();
  await user.press("Cancel");

  await user.choose("Event buses");
  await user.follow("Connections and allow-list");
  await user.press("Edit the allow-list");
  await user.submit({ "Allowed addresses": new URL(settings.webhook).host }, "Save", /127\.0\.0\.1/);
  await user.press("New secret");
  await user.submit({ Name: "hook-token", Value: "not-for-the-page" }, "Save", /hook-token/);
  await user.press("New connection");
  await user.submit({ Name: "partner", Type: "http" }, "Save", /partner/);
  await user.press("New API destination");
  await user.submit({ Name: "partner-api", Address: settings.webhook, Connection: "partner" }, "Save", /partner-api/);
  await user.sees("secret:hook-token");
  assert.doesNotMatch(await user.page.content(), /not-for-the-page/);
  await user.check("connections");

  await user.follow("Buses");
  await user.follow("shop");
  await user.press("Add target paid");
  await user.submit(target, "Save", /paid/);
  await user.press("New source");
  await user.submit(
    { Name: "orders", Instance: "qingdao", Topic: "payments", "Start with": "The oldest message that is kept" },
    "Save",
    /orders/,
  );
  const bodies = await ask("webhook", 20);
  assert.deepEqual(
    bodies.map(({ order }) => order).sort((a, b) => a - b),
    Array.from({ length: 20 }, (_, index) => index * 2),
  );
  await user.page.getByRole("row", { name: /^hook .* running 0 20 / }).waitFor();
  await user.press("Edit paid/hook");
  await user.submit({ "Value for Body": "$.data" }, "Save", /paid/);
  // The rule was saved again with each of its targets.
  assert.equal((await ask("get", "/v1/rules/shop/paid")).settings.pattern, PATTERN);
  await user.check("bus");

  await user.follow("Events");
  await user.press("Send a test event");
  await user.submit(
    { "Event id": "first", "Data as JSON": `{"systemProperties": {"TAGS": "paid"}, "order": 99, ${NUMBERS}}` },
    "Send",
    /stored on the bus/,
  );
  assert.equal((await ask("webhook", 21)).at(-1).order, 99);
  assert.match(await ask("last webhook body"), /"id": ?1834567890123456789, ?"price": ?1\.10\b/);
  // The record of the delivery follows it.
  for (let tries = 0; (await user.page.getByRole("row", { name: /paid → hook delivered/ }).count()) === 0; tries += 1) {
    assert.ok(tries < 30, "no trace");
    await user.page.waitForTimeout(1000);
    await user.press("Search");
    await user.seesNo("Searching …");
  }
  for (const member of NUMBERS.split(", ")) await user.sees(member);
  await user.check("event");
  await eventStream(user);
}

async function eventStream(user) {
  await user.choose("Streams");
  await user.follow("New stream");
  await user.press("Other sources and targets: Kafka, HTTP, databases");
  const source = { Instance: "qingdao", Topic: "payments", "Start with": "The oldest message that is kept" };
  await user.submit(
    { Name: "direct", ...source, "Event pattern": PATTERN, Address: settings.webhook },
    "Save",
    /direct/,
  );
  assert.equal((await ask("webhook", 41)).at(-1).source, "acs:mq");
  await user.page.getByRole("row", { name: /^direct .* running 0 20 / }).waitFor();
  await user.check("event-streams");
  await user.press("Edit direct");
  await user.submit({ Tags: "paid" }, "Save", /direct/);
  await user.page.getByRole("row", { name: /^direct .* running / }).waitFor();
  await user.follow("direct");
  await user.page.getByRole("heading", { name: "direct" }).waitFor();
  await user.press("Pause direct");
  await user.dialog.getByRole("button", { name: "Pause" }).click();
  await user.page.getByRole("row", { name: /^direct .* paused / }).waitFor();
}

module.exports = { ruleWithWebhook };
