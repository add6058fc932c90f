// SPDX-License-Identifier: Apache-2.0
// Small line charts.

import { byId, html, show, svg } from "./dom.js";
import { cluster } from "./cluster.js";

/** A chart of [time, value] over the last `span` milliseconds. `limit` draws a dashed line and fixes the scale. */
export function chart({ title, points, format, span = 120000, limit = null, note = "", isCurrent = true }) {
  const now = Date.now();
  const shown = points.filter(([time]) => time >= now - span);
  const peak = Math.max(0, ...shown.map(([, value]) => value));
  const top = limit ? limit * 1.25 : peak || 1;
  // A young chart is stretched, so that it does not start as a dot in a corner.
  const width = Math.max(10000, now - (shown[0]?.[0] ?? now));
  const xy = shown.map(([time, value]) => [(100 - (100 * (now - time)) / width).toFixed(2), (100 - 100 * Math.min(1, value / top)).toFixed(1)]);
  const line = `M${xy.join("L")}h0`;
  return html("figure", {},
    html("figcaption", {}, title, html("b", {}, isCurrent && shown.length ? format(shown.at(-1)[1]) : "–")),
    svg("svg", { class: "chart", viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": true },
      limit && svg("path", { class: "limit", d: "M0,20H100" }),
      xy.length > 0 && [svg("path", { class: "area", d: `${line}V100H${xy[0][0]}Z` }), svg("path", { d: line }), svg("path", { class: "last", d: `M${xy.at(-1)}h0` })]),
    html("small", {}, shown.length ? `Peak ${format(peak)} in ${Math.round(width / 1000)} s. ` : "No data yet. ", note));
}

const bytes = (n) => (n < 1000 ? `${n.toFixed(0)} B/s` : n < 1e6 ? `${(n / 1e3).toFixed(1)} kB/s` : `${(n / 1e6).toFixed(1)} MB/s`);
const rate = (n) => `${n.toFixed(n < 10 ? 1 : 0)}/s`;

export function renderTraffic() {
  const charts = [
    ["Received by this node", "bytes_received", bytes], ["Sent by this node", "bytes_sent", bytes],
    ["Updates applied", "deltas_applied", rate], ["Gossip exchanges", "exchanges", rate],
  ];
  show(byId("traffic"), charts.map(([title, name, format]) =>
    chart({ title, format, note: format === bytes ? "Includes surveys." : "", points: cluster.traffic.map(([time, rates]) => [time, rates.get(name)]) })));
}
