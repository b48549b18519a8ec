// The page of an error code, made from the little Markdown that these pages use. It needs no session.

import { base, open } from "./api.js";
import { el, put } from "./elements.js";
import { block } from "./message.js";
import { code, table } from "./parts.js";
import { language, t } from "./texts.js";

// Only other error pages are links: the node does not serve the guides.
function inline(text) {
  return text.split(/(`[^`]+`|\*\*[^*]+\*\*|\[[^\]]+\]\([^)]+\))/).map((piece, position) => {
    if (position % 2 === 0) return piece;
    if (piece.startsWith("`")) return code(piece.slice(1, -1));
    if (piece.startsWith("**")) return el("b", {}, inline(piece.slice(2, -2)));
    const [, label, target] = /^\[(.+)\]\((.+)\)$/s.exec(piece);
    const other = /(CWY-\d{4})\.md$/.exec(target);
    if (other) return el("a", { href: `${base}/errors/${other[1]}` }, inline(label));
    return [
      inline(label),
      " (",
      code(new URL(target, `file:///docs/${language === "zh" ? "zh/" : ""}errors/`).pathname.slice(1)),
      ")",
    ];
  });
}

function paragraph(text) {
  const level = /^#+ /.exec(text)?.[0].length - 1;
  if (level) return el(`h${level}`, {}, inline(text.slice(level + 1)));
  const marker = /^(- |\d+\. )/gm;
  if (/^(- |\d+\. )/.test(text))
    return el(
      text.startsWith("-") ? "ul" : "ol",
      { class: "sentences" },
      text
        .replace(marker, "\0")
        .split("\0")
        .slice(1)
        .map((item) => el("li", {}, inline(item))),
    );
  if (!text.startsWith("|")) return el("p", {}, inline(text));
  const [titles, , ...rows] = text.split("\n").map((row) =>
    row
      .split("|")
      .slice(1, -1)
      .map((cell) => cell.trim()),
  );
  return table(
    titles.map((title, column) => [title, (row) => inline(row[column] ?? "")]),
    rows,
  );
}

export default async function show(main) {
  const markdown = await (await open({ to: location.pathname.slice(base.length) })).text();
  const parts = markdown.split(/^ *```.*\n?/m).map((part, position) =>
    position % 2
      ? block(part, t("Example"))
      : part
          .split(/\n{2,}/)
          .map((text) => text.trim())
          .filter(Boolean)
          .map(paragraph),
  );
  put(main, el("article", { class: "card prose" }, parts));
  document.title = main.querySelector("h1").textContent;
}
