// The first screen of a laptop when the primary of a thousand topics is lost.

const assert = require("node:assert/strict");
const { ask, run, settings } = require("./harness.js");
const { User } = require("./user.js");

// Everything with a letter or digit that can be seen without scrolling, menus included.
function visibleWords() {
  const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  const words = [];
  while (walker.nextNode()) {
    const { data, parentElement: parent } = walker.currentNode;
    const { top, right, width } = parent.getBoundingClientRect();
    if (parent.checkVisibility() && top < innerHeight && right > 0 && width > 1) words.push(...data.split(/\s+/));
  }
  return words.filter((word) => /\w/.test(word));
}

run((browser) =>
  User.explained("first screen", async () => {
    const user = await User.open(browser, { viewport: { width: 1366, height: 768 } });
    await user.page.goto(`${settings.url}/#token=${settings.token}`);
    await user.sees("All 1,000 streams are running");
    await ask("lose qingdao");
    await user.sees(/^qingdao has not answered for \d/);
    await user.page.getByRole("link", { name: "Fail over to hohhot" }).waitFor();
    const words = await user.page.evaluate(visibleWords);
    const text = words.join(" ");
    console.log(`${words.length} words: ${text}`);
    assert.ok(words.length < 100);
    assert.match(
      text,
      /qingdao has not answered for .* hohhot may lack messages that qingdao stored after \d.* Fail over to hohhot/,
    );
    assert.match(text, /qingdao primary no answer.* hohhot standby answers/);
    assert.doesNotMatch(text, /os error/);
    await user.check();
  }),
);
