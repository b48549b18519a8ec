// @ts-check
// The pages of the console by job, and the menu that leads to them.

import { may, mayAll, mayBuses, session } from "./api.js";
import { el, svg } from "./elements.js";
import { t } from "./texts.js";

/**
 * First segment of the address, label, who sees it, and the views: of the list, of one item, and of a form.
 * @typedef {[key: string, label: string, isSeen: () => boolean, ...views: string[]]} Section
 */

const anybody = () => true;
const hasStreams = () => !Object(session.identity).has_only_buses;

/** @type {{ label: string, icon: string, sections: Section[] }[]} */
const JOBS = [
  {
    label: t("Overview"),
    icon: "M3 3h5.5v7H3zM11.5 3H17v4h-5.5zM11.5 10H17v7h-5.5zM3 13h5.5v4H3z",
    sections: [["", t("Overview"), anybody, "./overview.js"]],
  },
  {
    label: t("Protect"),
    icon: "M10 2.5 16.5 5v5c0 3.6-2.7 6.3-6.5 7.5C6.2 16.3 3.5 13.6 3.5 10V5z",
    sections: [
      ["links", t("Links"), hasStreams, "./links.js", "./link.js"],
      ["sites", t("Sites"), hasStreams, "./sites.js", "./site.js"],
      ["protect", t("Protect a cluster"), hasStreams, "./protect.js", "./protect.js"],
      ["recover", t("Recover from a lost region"), hasStreams, "./recover.js", "./recover.js"],
    ],
  },
  {
    label: t("Migrate"),
    icon: "M3 4v12M7 10h10M13 6l4 4-4 4",
    sections: [["migration", t("Migrate"), () => mayAll("operator"), "./migration.js"]],
  },
  {
    label: t("Integrate"),
    icon: "M2.5 10H8l3.5-5h6M8 10l3.5 5h6M8 10h9.5",
    sections: [
      ["streams", t("Streams"), hasStreams, "./streams.js", "./stream.js", "./stream-form.js"],
      ["event-streams", t("Event streams"), () => mayBuses("viewer"), "./event-streams.js", "./event-streams.js"],
      ["buses", t("Event buses"), () => mayBuses("viewer"), "./buses.js", "./bus.js"],
      ["messages", t("Messages"), () => may("operator"), "./messages.js"],
    ],
  },
  {
    label: t("Administer"),
    icon: "M3 5.5h14M3 10h14M3 14.5h14M7 3.5v4M13 8v4M8.5 12.5v4",
    sections: [
      ["instances", t("Instances"), anybody, "./instances.js"],
      ["networks", t("Networks"), anybody, "./networks.js"],
      ["nodes", t("Nodes"), anybody, "./nodes.js"],
      ["users", t("Users"), () => mayAll("admin"), "./users.js"],
      ["audit", t("Audit"), () => mayAll("admin"), "./audit.js"],
    ],
  },
];

export const SECTIONS = JOBS.flatMap(({ sections }) => sections);

/**
 * A link for each job that the user has. The current job also lists its pages.
 * @param {string} current key of a section
 */
export function menu(current) {
  return JOBS.map(({ label, icon, sections }) => {
    const seen = sections.filter(([, , isSeen]) => isSeen());
    const isCurrent = seen.some(([key]) => key === current);
    const pages = isCurrent && sections.length > 1 && seen;
    const picture = svg("svg", { viewBox: "0 0 20 20", "aria-hidden": "true" }, svg("path", { d: icon }));
    const here = isCurrent && (pages ? "true" : "page");
    return (
      seen[0] && [
        el("a", { class: "job", href: `#/${seen[0][0]}`, "aria-current": here, "data-key": label }, picture, label),
        pages &&
          el(
            "div",
            { class: "pages", "data-key": `${label} pages` },
            pages.map(([key, words]) =>
              el("a", { href: `#/${key}`, "aria-current": key === current && "page" }, words),
            ),
          ),
      ]
    );
  });
}
