// All links.

import { may } from "./api.js";
import { prepared } from "./change.js";
import { el, put, update } from "./elements.js";
import { editLink } from "./link-changes.js";
import { linkTable } from "./lists.js";
import { button, heading } from "./parts.js";
import { t } from "./texts.js";

export default function show(page) {
  const list = el("div", {});
  const create = prepared(() => editLink());
  const intro = t("A link copies all topics and consumer progress to a standby, and fails over.");
  put(page.root, heading(t("Links"), intro, may("operator") && button(t("New link"), create, "primary")), list);
  page.watch({ limit: 0 }, (overview) => update(list, linkTable(overview, t("No link yet."))));
  if (page.query.add) create();
  page.remember({});
}
