// The last hour of a bus or an event stream.

import { get } from "./api.js";
import { Chart } from "./chart.js";
import { el } from "./elements.js";
import * as format from "./format.js";
import { t } from "./texts.js";

export function charts(page, to) {
  const rate = { unit: t("events a second"), show: format.compact };
  const all = [
    new Chart({ title: t("Delivered"), key: "delivered_events_per_second", tone: "rate", ...rate }),
    new Chart({ title: t("Lag"), unit: t("events"), key: "lag_events", show: format.count, tone: "lag" }),
    new Chart({ title: t("Not delivered"), key: "failed_events_per_second", tone: "lag", ...rate }),
  ];
  page.load(async () => {
    const { items } = await get(`${to}/history`);
    for (const chart of all) chart.update(items, items.at(-1)?.at ?? Date.now());
  }, 10);
  return el(
    "div",
    { class: "card charts" },
    all.map((chart) => chart.node),
  );
}
