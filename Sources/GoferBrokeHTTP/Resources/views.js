// SPDX-License-Identifier: Apache-2.0
// The tables of services and members, the selected member and the events.

import { badge, byId, count, datedClock, html, memberLink, pager, roundTrip, shorten, show, showRows, visible } from "./dom.js";
import { byName, cluster, findingsOf, infoOf, isLive, isOffered, linksOf, recentEvents, tagsOf } from "./cluster.js";
import { chart, renderTraffic } from "./charts.js";
import { renderGraph } from "./graph.js";
import { renderFindings, renderHealth, renderVerdict } from "./health.js";

const sentence = (text = "") => shorten(text, 600).replace(/[^.:…]$/, "$&.");

// The services that the user has opened or closed. The others are open only during a search.
const isOpenByService = new Map();

byId("service-search").addEventListener("input", () => isOpenByService.clear());
const pageOfServices = pager("service", 15, () => renderServices());

byId("services").addEventListener("click", (event) => {
  const button = event.target.closest(".service")?.querySelector("button");
  if (!button) return;
  isOpenByService.set(button.dataset.service, button.ariaExpanded !== "true");
  renderServices();
});

function serviceRow({ name, instances, isOpen }) {
  const byHealth = Map.groupBy(instances, (i) => i.health);
  const healthy = byHealth.get("healthy")?.length ?? 0;
  byHealth.delete("healthy");
  return html("tr", { "data-key": name, class: "service" },
    html("td", {}, html("button", { "data-service": name, "aria-expanded": isOpen }, name)),
    html("td", { colspan: 4 },
      html("span", { class: byHealth.size ? "brief" : "status healthy" }, `${healthy} of ${instances.length} healthy`),
      [...byHealth].map(([health, { length }]) => html("span", { class: `status ${health}` }, `${length} ${health}`))));
}

function renderServices() {
  byId("services-card").hidden = !cluster.instances.size;
  const rank = ({ health }) => (health === "failing" || health === "dead" ? 0 : health === "healthy" ? 2 : 1);
  // Grouping keeps this order, so a service stands where its worst instance would.
  const sorted = [...cluster.instances.values()].sort((a, b) => rank(a) - rank(b) || byName(a.key, b.key));
  const all = Map.groupBy(sorted, (i) => i.service);
  const arrange = (matching, isSearch) => [...Map.groupBy(matching, (i) => i.service)].flatMap(([name, instances]) => {
    const isOpen = isOpenByService.get(name) ?? isSearch;
    return [{ name, instances: all.get(name), isOpen }, ...isOpen ? instances : []];
  });
  const addressOf = ({ address, port }) => `${address?.includes(":") ? `[${address}]` : address ?? "unknown"}:${port}`;
  const checksOf = (i) => i.checks?.map((c) => `${shorten(c.name ?? c.kind ?? c.id, 32)} check`).join(", ") ?? (isOffered(i) ? "no known check" : "");
  const factsOf = (i) => [i.restarting && "node restarting", i.weight && `weight ${i.weight}`].filter(Boolean).join(", ");
  const metadataOf = (i) => Object.entries(i.metadata ?? {}).map((pair) => pair.join("="));
  const textOf = (i) => [i.service, i.id, i.node, addressOf(i), i.health, checksOf(i), i.output, factsOf(i), i.tags, metadataOf(i)].join(" ");
  const labelled = (label, texts = []) => texts.length > 0 && html("small", { class: "muted" }, `${label}: `,
    texts.slice(0, 8).map((text) => tag([shorten(text, 80)])), texts.length > 8 && `+${texts.length - 8}`);
  const note = (text) => text && html("small", { class: "muted" }, shorten(text, 200));
  const instanceRow = (i) => html("tr", { "data-key": i.key, class: i.checks ? "instance" : "instance unchecked" },
    [[i.service, note(i.id)], memberLink(i.node), [addressOf(i), note(factsOf(i))], [badge(i.health), note(checksOf(i))],
      [i.output && html("code", {}, i.output), labelled("Tags", i.tags), labelled("Metadata", metadataOf(i))]].map((cell) => html("td", {}, cell)));
  showRows(byId("services"), pageOfServices(sorted, textOf, arrange).map((row) => (row.instances ? serviceRow(row) : instanceRow(row))));
}

const versionOf = (name) => infoOf(name)?.version ?? cluster.versions.get(name) ?? "–";
const tag = (parts) => html("span", { class: "tag" }, parts.join("="));

function expiry(name) {
  const certificate = infoOf(name)?.security?.certificate ?? cluster.security.get(name);
  if (!certificate?.not_after) return "";
  const isCA = certificate.ca_not_after < certificate.not_after;
  const date = isCA ? certificate.ca_not_after : certificate.not_after;
  const left = Date.parse(date) - Date.now();
  const hours = Math.floor(left / 3600000);
  const isExpiring = findingsOf(name).some(({ code }) => code === "certificate_expiring");
  const tone = left <= 0 ? "toned error" : isExpiring ? "toned warning" : "";
  const text = left <= 0 ? "expired" : hours < 1 ? "within an hour" : `in ${hours < 48 ? count(hours, "hour") : count(Math.floor(hours / 24), "day")}`;
  return html("span", { class: tone, title: date }, isCA ? `${text} (CA)` : text);
}

const pageOfMembers = pager("member", 15, () => renderMembers());

function renderMembers() {
  const rank = (m) => (m.status === "dead" ? 0 : m.status === "suspect" ? 1 : findingsOf(m.name).length ? 2 : isLive(m) ? 3 : 4);
  const ranks = new Map([...cluster.members.values()].map((m) => [m, rank(m)]));
  const sorted = [...ranks.keys()].sort((a, b) => ranks.get(a) - ranks.get(b) || byName(a.name, b.name));
  const textOf = (m) => [
    m.name, m.status, m.address, m.reachability, versionOf(m.name), ...tagsOf(m).map((t) => t.join("=")), ...findingsOf(m.name).map((f) => f.code),
  ].join(" ");
  showRows(byId("members"), pageOfMembers(sorted, textOf).map((m) => {
    const tags = tagsOf(m).filter(([key]) => key !== "zone");
    const own = findingsOf(m.name);
    const isSelected = m.name === cluster.selected;
    return html("tr", { "data-key": m.name, class: isSelected ? "selected" : "", "aria-current": isSelected },
      html("td", {}, memberLink(m.name), m.name === cluster.self && html("small", { class: "muted brief" }, " this node")),
      html("td", { class: "brief" }, badge(m.status), own.length > 0 && html("small", { class: `toned ${own[0].severity}` }, ` ${count(own.length, "finding")}`)),
      html("td", {}, shorten(m.tags?.zone ?? "", 40)),
      html("td", {}, tags.slice(0, 3).map(([key, value]) => tag([key, shorten(value, 32)])), tags.length > 3 && `+${tags.length - 3}`),
      html("td", {}, shorten(versionOf(m.name), 40)),
      html("td", { class: "brief" }, m.reachability ?? "–", m.link && m.link !== "direct" && `, ${m.link}`),
      html("td", { class: "brief" }, expiry(m.name)));
  }));
}

function phiChart(member) {
  const limit = cluster.phiThreshold;
  const shared = { limit, isCurrent: isLive(member), format: (phi) => (phi > 999 ? "over 999" : phi.toFixed(2)) };
  const threshold = limit ? `Dashed: the threshold, ${limit}.` : "";
  const hasLink = (cluster.explanation?.member ?? member).phi != null;
  if (hasLink || (!isLive(member) && cluster.phi.length)) {
    return chart({ ...shared, title: hasLink ? "Phi, measured by this node" : "Phi, until the link closed", points: cluster.phi, note: threshold });
  }
  const why = member.name === cluster.self ? "A node does not observe itself." : "This node has no link to it.";
  const points = cluster.observedPhi.get(member.name) ?? [];
  return chart({ ...shared, title: "Highest phi among its observers, from surveys", points, span: 1800000, note: `${why} ${threshold}` });
}

function renderDetail() {
  const member = cluster.members.get(cluster.selected);
  byId("history").hidden = !member;
  if (!member) {
    show(byId("detail"), html("div", { class: "bar" }, html("h2", {}, shorten(cluster.selected, 200))),
      html("p", {}, `${cluster.self} knows no member of this name.`));
    return;
  }
  const links = [...linksOf(member.name)].sort(([a], [b]) => byName(a, b));
  const own = isLive(member) ? infoOf(member.name)?.problems ?? [] : [];
  const findings = findingsOf(member.name);
  const missing = cluster.missingLinks.filter((pair) => pair.includes(member.name)).flat().filter((name) => name !== member.name);
  const { summary = [], story = [] } = cluster.explanation ?? {};
  show(byId("detail"),
    html("div", { class: "bar" }, html("h2", {}, memberLink(member.name)), badge(member.status)),
    html("p", {}, html("span", { class: "muted" }, "Address: "), member.address ?? "unknown"),
    html("p", {}, tagsOf(member).length > 0 && html("span", { class: "muted" }, "Tags: "), tagsOf(member).map(tag)),
    html("p", {}, findings.length > 0 && html("span", { class: "muted" }, "Findings: "), findings.map(({ code }) => tag([code]))),
    html("div", {}, summary.map((line) => html("p", {}, line))),
    html("div", {}, own.slice(0, 30).map((p) => html("p", {}, badge(p.severity), ` ${sentence(p.summary)} ${sentence(p.advice)}`))),
    phiChart(member),
    html("h3", {}, links.length ? "Links and round-trip times" : "No links are known"),
    html("ul", { class: "links" }, links.slice(0, 64).map(([peer, link]) => html("li", { "data-key": peer },
      memberLink(peer), html("span", { class: "muted brief" }, link.kind !== "direct" && `${link.kind}, `, roundTrip(link.round_trip_us)))),
    missing.map((peer) => html("li", { "data-key": peer }, memberLink(peer), html("span", { class: "toned error" }, "missing")))));
  show(byId("story"), story.filter((line) => !summary.includes(line)).map((line) => html("p", {}, line)));
}

/** Draws everything but the values. `outage` is null while the page is connected. */
export function render(outage) {
  byId("data").hidden = cluster.self === null;
  byId("data").className = outage ? "stale" : "";
  byId("login").hidden = !outage?.needsToken;
  byId("connection").className = `status ${outage ? outage.tone : "good"}`;
  show(byId("connection"), outage ? "Not connected" : "Live");
  if (outage) {
    renderVerdict(outage.tone, outage.title, outage.text);
    renderFindings([]);
    return;
  }
  show(byId("cluster"), cluster.info?.cluster ?? "GoferBroke");
  show(byId("origin"), `GoferBroke cluster, as seen by ${cluster.self}`);
  renderHealth();
  renderServices();
  renderMembers();
  renderTraffic();
  renderGraph();
  renderDetail();
  show(byId("opened"), datedClock(cluster.opened));
  show(byId("events"), recentEvents().map(({ id, time, text, tone = "", more }) =>
    html("li", { "data-key": id, class: tone }, html("time", {}, datedClock(time)),
      html("span", { title: visible(shorten(text, 600)) }, shorten(text, 140), more > 0 && ` (and ${more} more)`))));
}
