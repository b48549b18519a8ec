// A limited user behind a reverse proxy makes a bus, sees a delivery fail, and sends its dead letter again.

const assert = require("node:assert/strict");
const { ask, run, settings } = require("./harness.js");
const { User } = require("./user.js");

async function journey(user) {
  const { page } = user;
  await page.goto(settings.url);
  if (settings.token) await user.signIn("pay", settings.token);
  else {
    await user.press("Use single sign-on");
    await page.locator("#username").fill("pay");
    await page.locator("#password").fill(settings.password);
    await page.keyboard.press("Enter");
  }
  await user.choose("Event buses");
  await user.sees("No bus yet.");
  assert.ok((await user.context.cookies()).find(({ name }) => name.includes("causeway-session")).secure);
  await user.press("New bus");
  await user.submit({ Name: "payments" }, "Save", /payments/);

  await user.press("New rule");
  await user.fill({ Name: "large", "Event pattern": '{"source": ["console"], "tenant": [{"exists": false}]}' });
  await page.getByText("Test the pattern").click();
  await user.press("Test");
  await user.sees("The event does not match.");
  await user.fill({ "Event as JSON": '{"source": "console"}' });
  await user.press("Test");
  await user.sees("The event matches.");
  await user.check("team-pattern");
  await user.submit({}, "Save", /large/);

  await user.press("Add target large");
  await user.fill({ Type: "postgresql" });
  await user.check("team-target");
  assert.deepEqual(await user.dialog.locator("label.required:visible").allInnerTexts(), [
    "Name",
    "Address",
    "Database",
    "User",
  ]);
  assert.deepEqual(
    (await user.dialog.locator("label").allTextContents()).filter((label) => /^[a-z]/.test(label)),
    [],
    "parameters without a label",
  );
  await page.getByText("More settings").click();
  const letters = { "Instance for dead letters": "qingdao", "Topic for dead letters": "pay-unsent" };
  await user.submit(
    { Name: "books", Type: "http", Address: settings.webhook, "Statuses that are not retried": "400", ...letters },
    "Save",
    /passes its test/,
  );
  await user.press("Test payments/large/books");
  await user.sees("the server accepts a connection");
  await user.press("Close");

  await user.follow("Events");
  await user.press("Send a test event");
  await user.submit({ "Event id": "refund-1" }, "Send", /stored/);
  await user.follow("Overview");
  await user.sees("Open dead letters: 1");
  await user.visit("buses/payments");
  await user.follow("Open dead letters: 1");
  await user.sees("no such city");
  await user.check("team-dead-letters");
  await user.press("refund-1");
  await user.sees("hello");
  await user.press("Close");
  await ask("mend the webhook");
  await user.press("Send again refund-1");
  await user.finish("Send again", /no other target/);
  await user.sees("No open dead letter.");
  await user.follow("Charts");
  await page.locator(".chart :is(.dot, .line)").first().waitFor({ state: "attached" });
  await user.check("team-charts");

  await user.follow("Rules and sources");
  await user.press("中文");
  await page.getByRole("button", { name: "编辑 large/books" }).click();
  await user.dialog.getByText("地址", { exact: true }).waitFor();
  await page.goto(`${settings.url}/errors/CWY-0315`);
  await user.sees("causeway target allow");
  await user.check();
}

run(async (browser) => {
  const user = await User.open(browser, { ignoreHTTPSErrors: true });
  await journey(user).catch(async (error) => {
    console.log(`${await user.page.locator("body").innerText()}\n${user.errors.join("\n")}`);
    throw error;
  });
});
