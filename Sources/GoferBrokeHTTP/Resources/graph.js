// SPDX-License-Identifier: Apache-2.0
// The picture of the cluster: a ring of members, ordered by zone, with their links.

import { byId, clock, count, html, roundTrip, shorten, show, svg, visible } from "./dom.js";
import { byName, cluster, findingsOf, forEachLink, linksOf } from "./cluster.js";

// More lines or dots than this only cover each other.
const drawingLimit = 600;
const zoneColourCount = 6;

let places = new Map();
let drawn = -1;
let linkCount = 0;

/** The member nearest to a click, because the dots of a large cluster are too small to hit. */
export function memberAt(event) {
  const { x, y } = new DOMPoint(event.clientX, event.clientY).matrixTransform(byId("graph").getScreenCTM().inverse());
  const distance = (place) => Math.hypot(place.x - x, place.y - y);
  const [nearest] = [...places.values()].sort((a, b) => distance(a) - distance(b));
  return nearest && distance(nearest) < 30 ? nearest.name : undefined;
}

/** Cuts the middle, because the names of a cluster often differ only at their end. */
function abbreviate(name, room) {
  const text = visible(name);
  const end = Math.max(1, Math.floor(room / 3));
  return text.length > room ? shorten(text, room - end) + text.slice(-end) : text;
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
        svg("text", { x, y, class: `small ${p.tone}`, "text-anchor": side > 0 ? "start" : "end", "data-member": p.name },
          abbreviate(p.name, room), time),
      ];
    });
  });
}

/** Names at the dots, and round-trip times on the selected member's links. */
function directLabels(centre, links) {
  const names = [...places.values()].map((p) => {
    const anchor = Math.abs(p.x) < 1 ? "middle" : p.x > 0 ? "start" : "end";
    const room = anchor === "middle" ? 20 : Math.floor((228 - Math.abs(p.x) * 1.18) / 7);
    return svg("text", { x: p.x * 1.18, y: p.y * 1.22, class: p.tone, "text-anchor": anchor, "data-member": p.name }, abbreviate(p.name, room));
  });
  return names.concat([...links].map(([peer, link]) => {
    const along = (axis) => 0.38 * centre[axis] + 0.62 * places.get(peer)[axis];
    return svg("text", { x: along("x"), y: along("y"), class: "small time", "text-anchor": "middle" }, roundTrip(link.round_trip_us));
  }));
}

const zoneOf = (member) => member.tags?.zone ?? "";

function pointAt(turn, radius) {
  const angle = 2 * Math.PI * turn;
  return { x: +(radius * Math.sin(angle)).toFixed(1), y: +(-radius * Math.cos(angle)).toFixed(1) };
}

/** The colour of a member is that of its worst finding. Its status counts too, because that is known first. */
function toneOf({ name, status }) {
  const severity = findingsOf(name)[0]?.severity;
  if (status === "dead" || severity === "critical") return "critical";
  return severity || status === "suspect" ? "warning" : status;
}

const isSick = ({ tone }) => tone === "critical" || tone === "warning";

/** A band under the members of a zone. It has two arcs, because one cannot go all the way round. */
function band(members, colour, radius) {
  const margin = 0.32;
  const first = members[0].index - margin;
  const last = members.at(-1).index + margin;
  const [start, middle, end] = [first, (first + last) / 2, last].map((index) => pointAt(index / places.size, radius));
  const arcTo = ({ x, y }) => `A${radius},${radius} 0 0 1 ${x},${y}`;
  return svg("path", { class: `band ${colour}`, d: `M${start.x},${start.y}${arcTo(middle)}${arcTo(end)}` });
}

/** A sick member has a sign, so that it stands out without colour too. */
function sign(p, radius) {
  return svg("g", { class: `sick ${p.tone}`, "data-member": p.name },
    svg("circle", { cx: p.x, cy: p.y, r: radius }), svg("text", { x: p.x, y: p.y + 1 }, p.status === "dead" ? "×" : "!"));
}

function renderLegend(zones, sick, missing) {
  const entry = (kind, text) => html("li", { class: kind }, text);
  show(byId("legend"),
    zones.slice(0, zoneColourCount).map(({ name, colour }) => entry(`zone ${colour}`, shorten(name, 24))),
    zones.length > zoneColourCount && entry("", `and ${count(zones.length - zoneColourCount, "more zone")}`),
    ["critical", "warning"].filter((tone) => sick.some((p) => p.tone === tone)).map((tone) => entry(`status ${tone}`, tone)),
    missing.length > 0 && entry("missing", count(missing.length, "missing link")));
}

function drawRing() {
  const members = [...cluster.members.values()].sort((a, b) => byName(zoneOf(a), zoneOf(b)) || byName(a.name, b.name));
  const isSmall = members.length <= 10;
  const radius = isSmall ? 114 : 104;
  const ring = members.map((member, index) =>
    ({ name: member.name, status: member.status, zone: zoneOf(member), tone: toneOf(member), index, ...pointAt(index / members.length, radius) }));
  places = new Map(ring.map((p) => [p.name, p]));
  // In a large ring, links bend inwards so that those between neighbours stay visible.
  const bend = isSmall ? 0.5 : 0.2;
  const edge = (a, b) => `M${a.x},${a.y}Q${((a.x + b.x) * bend).toFixed(1)},${((a.y + b.y) * bend).toFixed(1)} ${b.x},${b.y}`;
  const edges = new Set();
  forEachLink((name, link) => {
    const [a, b] = [places.get(name).index, places.get(link.peer).index];
    edges.add(Math.min(a, b) * ring.length + Math.max(a, b));
  });
  linkCount = edges.size;
  const step = Math.ceil(edges.size / drawingLimit);
  const background = [...edges].filter((_, index) => index % step === 0)
    .map((pair) => edge(ring[Math.floor(pair / ring.length)], ring[pair % ring.length]));
  const missing = cluster.missingLinks.map((pair) => pair.map((name) => places.get(name))).filter((pair) => pair.every(Boolean));
  const zones = [...Map.groupBy(ring.filter((p) => p.zone), (p) => p.zone)]
    .map(([name, inside], index) => ({ name, inside, colour: `zone-${index % zoneColourCount}` }));
  const dotStep = Math.ceil(ring.length / drawingLimit);
  const centre = places.get(cluster.selected);
  const links = linksOf(cluster.selected);
  // A finding that names every member must not take the labels from the few members that have another one.
  const sick = ring.filter(isSick)
    .sort((a, b) => (b.tone === "critical") - (a.tone === "critical") || findingsOf(b.name).length - findingsOf(a.name).length);
  const signed = sick.slice(0, 20);
  const marked = new Set([centre, ...signed, ...missing.flat(), ...[...links.keys()].map((name) => places.get(name))].filter(Boolean));
  const size = Math.max(1, Math.min(7, 240 / members.length));
  const markSize = Math.max(size, 3.5);
  const signSize = isSmall ? 10 : 7.5;
  const dot = (p, r) => svg("circle", { cx: p.x, cy: p.y, r, class: p.tone });
  show(byId("graph"),
    svg("g", {}, zones.slice(0, drawingLimit).map(({ inside, colour }) => band(inside, colour, radius))),
    svg("path", { d: background.join(""), opacity: isSmall ? 0.35 : 0.22, "stroke-width": background.length > 100 ? 0.4 : 1 }),
    svg("g", {}, [...links].map(([peer, link]) =>
      svg("path", { class: link.kind === "relayed" ? "chosen indirect" : "chosen", d: edge(centre, places.get(peer)) }))),
    svg("g", {}, missing.map(([a, b]) => svg("path", { class: "missing", d: edge(a, b) }, svg("title", {}, `No link between ${a.name} and ${b.name}`)))),
    svg("g", {}, ring.filter((p) => !marked.has(p) && p.index % dotStep === 0).map((p) => dot(p, size))),
    svg("g", {}, sick.slice(signed.length, drawingLimit).map((p) => dot(p, size))),
    svg("g", {}, [...marked].map((p) => dot(p, markSize))),
    svg("g", {}, signed.toReversed().map((p) => sign(p, signSize))),
    centre && svg("circle", { class: "halo", cx: centre.x, cy: centre.y, r: (signed.includes(centre) ? signSize : markSize) + 3 }),
    svg("g", {}, isSmall ? directLabels(centre, links) : sideLabels([...marked], links, radius)));
  renderLegend(zones, sick, missing);
}

export function renderGraph() {
  if (drawn !== cluster.revision) drawRing();
  drawn = cluster.revision;
  const sample = linkCount > drawingLimit ? ` (1 in ${Math.ceil(linkCount / drawingLimit)} drawn)` : "";
  const links = cluster.surveyed ? `${count(linkCount, "link")}${sample} at ${clock(cluster.surveyed)}` : "Waiting for the links";
  show(byId("graph-note"), cluster.surveyError ? `Cannot update the links: ${cluster.surveyError}` : links);
}
