// From the first sign-in to a running stream; its messages; a fault.

const assert = require("node:assert/strict");
const { ask, settings } = require("./harness.js");

async function firstSignIn(user) {
  await user.page.goto(settings.url);
  await user.sees("Sign in");
  await user.check("sign-in");
  user.expectRefusal(/401.*\/v1\/session/);
  await user.signIn("admin", "cwy_wrong");
  await user.sees("The user or the token is wrong.");
  await user.signIn("admin", settings.token);
  await user.sees("Nothing is copied yet");
  const [cookie] = await user.context.cookies();
  assert.deepEqual([cookie.httpOnly, cookie.sameSite], [true, "Strict"]);
  const readable = await user.page.evaluate(() => document.cookie + JSON.stringify([localStorage, sessionStorage]));
  assert.ok(!readable.includes(settings.token) && !readable.includes(cookie.value));
  await user.page.reload();
  await user.sees("First steps");
  await user.check("first-steps");
}

async function instances(user) {
  await user.follow("Add instance");
  await user.fill({ Name: "qing dao", Region: "qingdao", "Name servers": "no-port" });
  user.expectRefusal(/400.*\/v1\/instances/);
  await user.press("Review");
  await user.dialog.locator("[aria-invalid=true]").nth(1).waitFor();
  await user.check();
  for (const name of ["qingdao", "hohhot"]) {
    if (name === "hohhot") await user.press("Add instance");
    await user.fill({ Name: name, Region: name, "Name servers": settings[name] });
    await user.press("Probe the address");
    await user.dialog.locator(".findings").waitFor();
    await user.press("Review");
    await user.confirm("Add instance", new RegExp(name));
    await user.sees(`${name} passed the test.`);
    await user.check();
    await user.press("Close");
  }
  await user.sees("Next, copy one topic");
  await user.check("instances");
  await user.press("Test qingdao");
  await user.sees("qingdao passed the test.");
  await user.fill({ "Topic to try": "ordres" });
  await user.press("Test with this topic");
  await user.sees("qingdao failed the test.");
  await user.check();
  await user.press("Close");
  await user.press("Edit hohhot");
  await user.fill({ "Name servers": `${settings.hohhot}，` });
  await user.press("Review");
  await user.confirm("Save", /hohhot/);
  await user.sees("hohhot passed the test.");
  await user.press("Close");
}

async function firstStream(user) {
  await user.follow("New stream");
  await user.fill({ Instance: "qingdao", Topic: "orders", "Start with": "The oldest message that is kept" });
  await user.sees("would be copied");
  await user.press("Next step");
  await user.fill({ Tags: "paid" });
  await user.sees("left out");
  await user.check("new-stream");
  await user.press("Next step");
  await user.fill({ Tag: "A constant", "Value for Tag": "copied" });
  await user.sees("Its copy");
  await user.press("Next step");
  await user.fill({ Topic: "paid-orders", "Name of the stream": "not a name" });
  user.expectRefusal(/400.*\/v1\/streams\?dry_run/);
  await user.press("Review");
  await user.page.locator("[aria-invalid=true]").waitFor();
  await user.fill({ "Name of the stream": "paid-orders" });
  await user.press("Review");
  await user.sees("The topic hohhot/paid-orders is created.");
  await user.check("plan");
  assert.deepEqual((await ask("get", "/v1/streams")).items, [], "a plan changes nothing");
  await user.finish(
    "Create stream",
    /qingdao\/orders to hohhot\/paid-orders.*oldest message.*filter are copied: paid/s,
  );
  await user.page.getByRole("heading", { name: "paid-orders running" }).waitFor();
  assert.equal(await ask("copies", ["paid-orders", 20]), 20);

  await user.press("Pause");
  await user.finish("Pause", /paid-orders/);
  await user.sees("not guaranteed while paused");
  await user.press("Resume");
  await user.finish("Resume", /paid-orders/);
  await user.follow("Edit");
  await user.fill({ Tags: "paid || refunded" });
  await user.press("4. Target");
  await user.press("Review");
  await user.finish("Save", /refunded/);
  await user.sees("paid || refunded");
  assert.equal((await ask("get", "/v1/streams/paid-orders")).transform.tags.value, "copied", "an edit keeps the rest");
  await user.page.getByRole("heading", { name: "paid-orders running" }).waitFor();
  await user.press("Verify");
  await user.sees("No difference in the last");
  await user.check();
  await user.page.keyboard.press("Escape");
  await user.check("stream");
}

async function messages(user) {
  const find = async (values) => {
    await user.choose("Messages");
    await user.seesNo(/ @ /);
    await user.fill(values);
    await user.press("Search");
    await user.page.getByRole("link", { name: / @ / }).first().waitFor();
  };
  const openFirst = () => user.page.getByRole("link", { name: / @ / }).first().click();
  await find({ Instance: "qingdao", Key: "order-4" });
  assert.equal(await user.page.getByRole("link", { name: / @ / }).count(), 2, "one in each topic");
  await user.page.getByRole("link", { name: "qingdao/orders" }).click();
  await user.sees("The bodies are the same.");
  await user.page.getByRole("row", { name: "TAGS paid copied" }).waitFor();
  // Markup stays text, and a number above 2^53 is not rounded.
  await user.sees('"customer": 9007199254740993');
  await user.sees("<b>Li</b>");
  await user.check("message");
  const id = await user.page.locator("dd code").first().innerText();
  await user.press("Hex");
  await user.sees("000000  7b 22 6f");
  await openFirst();
  await user.sees("This is a copy. Its original:");

  await find({ Instance: "hohhot", "Message id": id });
  await user.sees("hohhot/paid-orders");
  await find({ Instance: "qingdao", Topic: "orders", Key: "order-5" });
  await openFirst();
  await user.sees("the stream's filter leaves it out");
  await find({ Instance: "qingdao", Topic: "orders", "Stored from": "2020-01-01T00:00" });
  assert.equal(await user.page.getByRole("link", { name: / @ / }).count(), 40);
  await find({ Instance: "qingdao", "Stored until": "2100-01-01T00:00" });
  await find({ Instance: "qingdao", Key: "customer-1" });
  await user.check("messages");
}

async function fault(user) {
  await user.follow("Overview");
  await ask("send too large");
  await user.sees("1 stream stopped: action needed");
  assert.match(await user.page.title(), /action needed/);
  await user.follow("paid-orders");
  await user.sees(/Queue broker-a\/0 stopped at/);
  await user.check("fault");
  const [tab] = await Promise.all([user.context.waitForEvent("page"), user.follow("What to do about CWY-0406")]);
  await tab.getByRole("heading", { name: "What to do" }).waitFor();
  await tab.close();
  await user.press("Skip broker-a/0");
  await user.finish("Skip", /1 message will be skipped for good/);
  await user.page.getByRole("heading", { name: "paid-orders running" }).waitFor();
  assert.equal(await ask("copies", ["paid-orders", 21]), 21, "the message behind it follows");
  await user.choose("Audit");
  await user.fill({ Search: "resolve" });
  await user.page.getByRole("row", { name: /admin.*resolve.*paid-orders/ }).waitFor();
}

async function longHistory(user) {
  await user.visit("streams/paid-orders");
  await user.sees("Replicated offset");
  // Prometheus needs some scrapes.
  for (let tries = 0; ; tries += 1) {
    const { items } = await ask("get", "/v1/streams/paid-orders/history?hours=6");
    const last = items.at(-1);
    if (last.lag_messages !== null && last.copied_messages_per_second !== null && last.lag_seconds !== null) break;
    assert.ok(tries < 60 && items[0].lag_messages === null, JSON.stringify(last));
    await user.page.waitForTimeout(1000);
  }
  const [answer] = await Promise.all([user.page.waitForResponse(/history\?hours=6/), user.fill({ Period: "6 hours" })]);
  assert.equal(answer.status(), 200);
  await user.page.getByRole("img", { name: /Lag, last 6 h/ }).waitFor();
}

module.exports = { firstSignIn, instances, firstStream, messages, fault, longHistory };
