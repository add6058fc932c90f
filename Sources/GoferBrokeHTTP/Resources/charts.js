// SPDX-License-Identifier: Apache-2.0
// Small line charts, and the ring of members with their links.

import { byId, clock, count, html, roundTrip, shorten, show, svg, visible } from "./dom.js";
import { byName, cluster, forEachLink, linksOf } from "./cluster.js";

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

let places = new Map();
let drawn = -1;

/** The member nearest to a click, because the dots of a large cluster are too small to hit. */
export function memberAt(event) {
  const { x, y } = new DOMPoint(event.clientX, event.clientY).matrixTransform(byId("graph").getScreenCTM().inverse());
  const distance = (place) => Math.hypot(place.x - x, place.y - y);
  const [nearest] = [...places.values()].sort((a, b) => distance(a) - distance(b));
  return nearest && distance(nearest) < 30 ? nearest.name : undefined;
}

/** Labels beside the ring, moved apart until they do not overlap. */
function sideLabels(labelled, links, radius) {
  return [1, -1].flatMap((side) => {
    const column = labelled.filter((p) => (p.x >= 0 ? 1 : -1) === side).slice(0, 20).sort((a, b) => a.y - b.y);
    let y = -Infinity;
    return column.flatMap((p, index) => {
      y = Math.min(Math.max(p.y * 1.15, y + 14), 140 - 14 * (column.length - 1 - index));
      const x = side * Math.max(24, Math.sqrt(Math.max(0, (radius + 16) ** 2 - y * y)));
      const time = links.has(p.name) && svg("tspan", { class: "time" }, ` ${roundTrip(links.get(p.name).round_trip_us)}`);
      const room = Math.floor((228 - Math.abs(x)) / 6) - (time ? 8 : 0);
      return [
        svg("path", { class: "leader", d: `M${p.x},${p.y}L${x - 2 * side},${y}` }),
        svg("text", { x, y, class: `small ${p.status}`, "text-anchor": side > 0 ? "start" : "end", "data-member": p.name },
          shorten(visible(p.name), room), time),
      ];
    });
  });
}

/** Names at the dots, and round-trip times on the selected member's links. */
function directLabels(centre, links) {
  const names = [...places.values()].map((p) => {
    const anchor = Math.abs(p.x) < 1 ? "middle" : p.x > 0 ? "start" : "end";
    const room = anchor === "middle" ? 20 : Math.floor((228 - Math.abs(p.x) * 1.14) / 7);
    return svg("text", { x: p.x * 1.14, y: p.y * 1.19, class: p.status, "text-anchor": anchor, "data-member": p.name }, shorten(visible(p.name), room));
  });
  return names.concat([...links].map(([peer, link]) => {
    const along = (axis) => 0.38 * centre[axis] + 0.62 * places.get(peer)[axis];
    return svg("text", { x: along("x"), y: along("y"), class: "small time", "text-anchor": "middle" }, roundTrip(link.round_trip_us));
  }));
}

export function renderGraph() {
  if (drawn === cluster.revision) return;
  drawn = cluster.revision;
  const members = [...cluster.members.values()].sort((a, b) => byName(a.name, b.name));
  const isSmall = members.length <= 10;
  const radius = isSmall ? 116 : 104;
  places = new Map(members.map(({ name, status }, index) => {
    const angle = (2 * Math.PI * index) / members.length;
    return [name, { name, status, index, x: +(radius * Math.sin(angle)).toFixed(1), y: +(-radius * Math.cos(angle)).toFixed(1) }];
  }));
  // In a large ring, links bend inwards so that those between neighbours stay visible.
  const bend = isSmall ? 0.5 : 0.2;
  const edge = (a, b) => `M${a.x},${a.y}Q${((a.x + b.x) * bend).toFixed(1)},${((a.y + b.y) * bend).toFixed(1)} ${b.x},${b.y}`;
  const edges = new Set();
  const ring = [...places.values()];
  forEachLink((name, link) => {
    const [a, b] = [places.get(name).index, places.get(link.peer).index];
    edges.add(Math.min(a, b) * ring.length + Math.max(a, b));
  });
  // More lines than this only make a grey disc.
  const step = Math.ceil(edges.size / 600);
  const background = [...edges].filter((_, index) => index % step === 0)
    .map((pair) => edge(ring[Math.floor(pair / ring.length)], ring[pair % ring.length]));
  // More dots than this only cover each other.
  const dotStep = Math.ceil(ring.length / 600);
  const centre = places.get(cluster.selected);
  const links = linksOf(cluster.selected);
  const failing = ring.filter((p) => p.status === "dead" || p.status === "suspect");
  const marked = new Set([centre, ...[...links.keys()].map((name) => places.get(name)), ...failing].filter(Boolean));
  const size = Math.max(1, Math.min(7, 240 / members.length));
  const dot = (p, r) => svg("circle", { cx: p.x, cy: p.y, r, class: p.status });
  show(byId("graph"),
    svg("path", { d: background.join(""), opacity: isSmall ? 0.35 : 0.22, "stroke-width": background.length > 100 ? 0.4 : 1 }),
    svg("g", {}, [...links].map(([peer, link]) =>
      svg("path", { class: link.kind === "relayed" ? "chosen indirect" : "chosen", d: edge(centre, places.get(peer)) }))),
    svg("g", {}, ring.filter((p) => !marked.has(p) && p.index % dotStep === 0).map((p) => dot(p, size))),
    svg("g", {}, [...marked].map((p) => dot(p, Math.max(size, 3.5)))),
    centre && svg("circle", { class: "halo", cx: centre.x, cy: centre.y, r: Math.max(size, 3.5) + 3 }),
    svg("g", {}, isSmall ? directLabels(centre, links) : sideLabels([...marked], links, radius)));
  const sample = step > 1 ? ` (1 in ${step} drawn)` : "";
  show(byId("graph-note"), cluster.surveyed ? `${count(edges.size, "link")}${sample} at ${clock(cluster.surveyed)}` : "Waiting for the survey");
}
