// All sites, and the form that creates or edits one.

import { list, may, path, read } from "./api.js";
import { change, prepared, saving } from "./change.js";
import { el, put, update } from "./elements.js";
import { button, heading, link, table } from "./parts.js";
import { t } from "./texts.js";

export default async function show(page) {
  const node = el("div", {});
  const create = prepared(() => editSite());
  const intro = t("A site switches many links with one action, in stages.");
  put(page.root, heading(t("Sites"), intro, may("operator") && button(t("New site"), create, "primary")), node);
  const columns = [
    [t("Site"), ({ name }) => link(`/sites/${name}`, name)],
    [t("Links at home"), atHome],
    [t("Last operation"), ({ operation }) => (operation ? outcome(operation) : t("none"))],
  ];
  await page.load(async () => update(node, table(columns, await list("/v1/sites"), { none: t("No site yet.") })), 5);
}

export function atHome({ links }) {
  return t("{} of {}", links.filter(({ primary, home }) => primary === home).length, links.length);
}

// State of an operation in one sentence.
export function outcome({ kind, to, ended, stage, links }) {
  const title = {
    switchover: { away: t("Switchover away from the site"), home: t("Return to the site") },
    failover: { away: t("Failover away from the site"), home: t("Failover to the site") },
  }[kind][to];
  const there = links.filter(({ state }) => state === "moved" || state === "already_there").length;
  return ended
    ? t("{}: ended, {} of {} links are there", title, there, links.length)
    : t("{}: in stage {}, {} of {} links are there", title, stage, there, links.length);
}

async function existingSite(name) {
  const to = path`/v1/sites/${name}`;
  const { answer, version } = await read({ to });
  const stages = answer.stages.map((links) => links.join(", ")).join("\n");
  return { to, version, value: { name, stages, homes: answer.homes } };
}

// Creates a site, or edits the one with this name.
export async function editSite(name) {
  const existing = name && (await existingSite(name));
  const stagesOf = (text = "") =>
    text
      .split("\n")
      .map((line) => line.split(/[\s,;，；、]+/).filter(Boolean))
      .filter((links) => links.length > 0);
  change({
    title: existing ? t("Edit site {}", name) : t("New site"),
    value: existing?.value,
    fields: [
      { path: "name", label: t("Name"), required: true, fixed: Boolean(existing) },
      {
        path: "stages",
        label: t("Stages"),
        kind: "area",
        required: true,
        hint: t("One stage on each line, in their order: links with commas between. They move at the same time."),
      },
      {
        path: "homes",
        label: t("Instances at the site"),
        kind: "pairs",
        more: true,
        hint: t("One on each line: link = instance. Only needed where it is not the link's source."),
      },
    ],
    request: (value) => saving("/v1/sites", existing)({ ...value, stages: stagesOf(value.stages) }),
    done: (site) => void (location.hash = `/sites/${site.name}`),
  });
}
