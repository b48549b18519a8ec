// The language of the console. English texts stand in the code; `node/texts/zh/console.json` has the Chinese ones.

const KEY = "causeway-language";
const preferred = navigator.languages.find((tag) => /^(zh|en)\b/i.test(tag)) ?? "en";

export const language = (localStorage.getItem(KEY) ?? preferred).toLowerCase().startsWith("zh") ? "zh" : "en";
export const locale = language === "zh" ? "zh-CN" : "en";

const catalog =
  language === "zh"
    ? await fetch(new URL("zh.json", import.meta.url))
        .then((answer) => answer.json())
        .catch(() => ({}))
    : {};
document.documentElement.lang = locale;

// A text in the user's language, with values in its placeholders. The text must be a literal, so that a test finds it.
export function t(english, ...values) {
  let next = 0;
  return (catalog[english] ?? english).replace(/\{(\d*)\}/g, (_, number) => values[number ? number - 1 : next++]);
}

export function setLanguage(tag) {
  localStorage.setItem(KEY, tag);
  location.reload();
}
