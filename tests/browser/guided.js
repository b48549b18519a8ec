// The guided pages from their first step to their last: protect in Chinese, migrate, and recover by a replacement.

const assert = require("node:assert/strict");
const { ask, run, settings } = require("./harness.js");
const { User } = require("./user.js");

const NO_WAIT = { "Seconds for producers to notice": "0" };

// Another person, whose browser knows nothing of the steps so far.
async function colleague(browser, view, options) {
  const user = await User.open(browser, options);
  await user.page.goto(`${settings.url}/#token=${settings.token}`);
  await user.page.locator(".headline").waitFor();
  await user.visit(view);
  return user;
}

// Waits until this is the current step, and checks the command beside it.
async function isAt(user, title, command) {
  const step = user.page.locator('[aria-current="step"]', { has: user.page.getByRole("heading", { name: title }) });
  await step.getByText(command).waitFor();
  await user.check();
  if (user.isChinese) assert.deepEqual(await user.english(), []);
}

// An operator would not switch a link whose streams still start.
async function running(user, link, streams) {
  for (let tries = 0; (await ask("get", `/v1/links/${link}`)).figures.stream_states.running !== streams; tries += 1) {
    assert.ok(tries < 180, `${link} does not run`);
    await user.page.waitForTimeout(500);
  }
}

async function protect(browser) {
  const user = await colleague(browser, "", { locale: "zh-CN" });
  await user.follow("保护集群");
  await isAt(user, "添加实例", "causeway instance add");
  for (const name of ["qingdao", "hohhot"]) {
    await user.press("添加实例");
    await user.fill({ 名称: name, 地域: name, "NameServer 地址": settings[name] });
    await user.review();
    await user.confirm("添加实例", new RegExp(name));
    await user.press("关闭");
  }
  await isAt(user, "创建链路", "causeway link create");
  await user.press("创建容灾链路");
  await user.submit({ 名称: "dr", 主实例: "qingdao", 备实例: "hohhot" }, "创建容灾链路", /estate-0/);
  await isAt(user, "试切", "causeway link switchover dr --to hohhot");
  await ask("copied to", "hohhot");
  const switchOver = async (who, to) => {
    await who.press(`计划切换到 ${to}`);
    await who.submit({ "等待生产者感知的时间（秒）": "0" }, "计划切换", new RegExp(to), "dr");
  };
  await switchOver(user, "hohhot");

  const next = await colleague(browser, "protect", { locale: "zh-CN", colorScheme: "dark" });
  await isAt(next, "切回", "causeway link switchover dr --to qingdao");
  await running(next, "dr", 4);
  await switchOver(next, "qingdao");
  await user.sees("qingdao 已受保护，试切已完成。");
  const { items } = await ask("get", "/v1/links/dr/moves");
  assert.deepEqual(
    items.map(({ to }) => to),
    ["qingdao", "hohhot"],
  );
  await Promise.all([user.context.close(), next.context.close()]);
}

async function migrate(browser) {
  await ask("register", "old");
  await ask("register", "new");
  const user = await colleague(browser, "migration");
  await user.fill({ "Instance to leave": "old", "Instance to move to": "new" });
  await isAt(user, "Assess", "causeway migration assess old new");
  await user.press("Assess");
  await isAt(user, "Create the waves", "causeway apply");
  await user.press("Create the waves");
  await user.finish("Create the waves", /old-wave-1: estate-\d[^]*old-wave-2: estate-\d/);
  await ask("copied to", "new");
  await user.context.close();

  const next = await colleague(browser, "migration");
  const finish = async (values) => {
    await next.press("Finish");
    await next.dialog.getByText("More settings").click();
    await next.submit({ "Seconds without a new message": "0", ...values }, "Finish", /Nothing changes/);
  };
  for (const wave of ["old-wave-1", "old-wave-2"]) {
    await isAt(next, "Move one wave after the other", `causeway link switchover ${wave} --to new`);
    await running(next, wave, 1);
    await next.press(`Switch over ${wave}`);
    await next.submit(NO_WAIT, "Switch over", /new/, wave);
  }
  await isAt(next, "Finish", "causeway migration finish old --wait");
  await ask("forget a topic");
  await finish({});
  await next.sees("old is still needed.");
  await next.sees("forgotten");
  await finish({ "Abandon these topics": "forgotten" });
  await isAt(next, "Delete the links", "causeway link delete old-wave-1");
  assert.match(JSON.stringify(await ask("get", "/v1/audit")), /migration\.finish.*forgotten/);
  for (const wave of ["old-wave-1", "old-wave-2"]) {
    await next.press(`Delete link ${wave}`);
    await next.finish("Delete", new RegExp(wave), wave);
  }
  await next.sees("The migration is finished. Stop old.");
  await next.context.close();
}

async function recover(browser) {
  const user = await colleague(browser, "");
  await running(user, "dr", 4);
  await ask("lose qingdao");
  await user.follow("Fail over to hohhot");
  await user.dialog.waitFor();
  await user.review();
  await user.confirm("Fail over", /messages that qingdao stored after \d{4}-.* would be missing/, "dr");
  await user.dialog.getByText(settings.hohhot).waitFor();
  await user.context.close();
  await ask("produce at hohhot");

  const next = await colleague(browser, "");
  await next.follow("Continue the recovery");
  await isAt(next, "Point applications at the new primary", "causeway link moves dr");
  await next.sees(settings.hohhot);
  await ask("register", "beijing");
  await next.page.getByRole("heading", { name: "Get a standby again" }).click();
  await next.press("Replace qingdao");
  await next.submit({ "Instance that takes its place in all links": "beijing" }, "Replace", /beijing/, "qingdao");
  await next.sees("hohhot is protected again, by beijing.");
  await ask("copied to", "beijing");
  await next.page.getByRole("heading", { name: "Check that it is ready" }).click();
  await next.press("Refill");
  await next.submit({}, "Refill", /what beijing lacks/);
  await next.follow("Overview");
  await next.page.locator(".instance", { hasText: /^beijing standby/ }).waitFor();
  assert.equal(await next.page.locator(".instance").count(), 5, "each instance is shown once");
  await next.check();
}

run(async (browser) => {
  for (const journey of [protect, migrate, recover]) await User.explained(journey.name, () => journey(browser));
});
