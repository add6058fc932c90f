// SPDX-License-Identifier: Apache-2.0
// The problems, the tables of services and members, the selected member and the events.

import { badge, byId, clock, count, datedClock, html, memberButton, pager, roundTrip, shorten, show, showRows, visible } from "./dom.js";
import { byName, cannotReport, cluster, infoOf, isLive, isOffered, linksOf, problemOfService, problems, recentEvents, services, tagsOf } from "./cluster.js";
import { chart, renderGraph, renderTraffic } from "./charts.js";

const isStatus = ({ code }) => code === "dead" || code === "suspect";
const sentence = (text = "") => shorten(text, 600).replace(/[^.:…]$/, "$&.");

function renderVerdict(tone, verdict, explanation) {
  byId("health").className = tone;
  show(byId("verdict"), verdict);
  show(byId("census"), explanation);
  document.title = visible([verdict, cluster.info?.cluster, "GoferBroke"].filter(Boolean).join(" · "));
}

function renderHealth(found) {
  const members = [...cluster.members.values()];
  const number = (status) => members.filter((member) => member.status === status).length;
  const census = ["alive", "suspect", "dead", "left"].filter(number).map((status) => `${number(status).toLocaleString("en")} ${status}`);
  const silent = members.filter((member) => isLive(member) && cannotReport(cluster.answers.get(member.name))).length;
  const explanation = [
    `${count(members.length, "member")}: ${census.join(", ")}.`,
    cluster.surveyed ? `Members were asked for their problems at ${clock(cluster.surveyed)}.` : "Asking the members for their problems…",
    silent ? `${count(silent, "member")} cannot report problems (older release).` : "",
  ].join(" ");
  const failing = ["dead", "suspect"].filter(number).map((status) => `${count(number(status), "member")} ${status}`);
  const others = found.length - failing.length;
  const affected = new Set(found.filter((p) => !isStatus(p)).flatMap((p) => [...p.names]));
  if (others) failing.push(`${count(others, failing.length ? "other problem" : "problem")} on ${count(affected.size, "member")}`);
  if (found.length) renderVerdict(found[0].severity, failing.join(", "), explanation);
  else if (cluster.surveyed && cluster.isSynced) renderVerdict("good", "Healthy", explanation);
  else renderVerdict("", cluster.surveyed ? "Catching up…" : "Checking…", explanation);
  show(byId("problems"), found.slice(0, 30).map(({ key, severity, code, summary, advice, commands, names, service }) => {
    const example = names.size > 1 && !service && !isStatus({ code }) ? ` (as reported for ${[...names][0]})` : "";
    return html("li", { "data-key": key }, badge(severity), html("div", {},
      html("p", {}, [...names].slice(0, 8).map(memberButton), names.size > 8 && `and ${names.size - 8} more: `,
        html("b", {}, shorten(summary ?? "", 600)), example),
      html("p", { class: "muted" }, sentence(advice), " ", commands.slice(0, 8).map((text) => html("kbd", {}, text)),
        !isStatus({ code }) && html("code", {}, code))));
  }));
}

const pageOfInstances = pager("instance", 10, () => renderServices());

function renderServices() {
  byId("services-card").hidden = !cluster.instances.size;
  const counts = [...services()].map(([name, instances]) => {
    const offered = instances.filter(isOffered).length;
    const warnings = instances.filter((i) => i.health === "warning").length;
    const text = `${offered - warnings} of ${instances.length} healthy${warnings ? `, ${count(warnings, "warning")}` : ""}`;
    return { name, text, offered, tone: problemOfService(name, instances)?.severity ?? (offered < instances.length ? "" : "good") };
  }).sort((a, b) => (a.offered > 0) - (b.offered > 0) || (a.tone === "good") - (b.tone === "good") || byName(a.name, b.name));
  show(byId("service-counts"), counts.slice(0, 24).map(({ name, text, tone }) =>
    html("span", { class: "tag", "data-key": name }, `${name}: `, html("span", { class: `toned ${tone}` }, text))),
  counts.length > 24 && `+${counts.length - 24}`);
  const rank = ({ health }) => (health === "failing" || health === "dead" ? 0 : health === "healthy" ? 2 : 1);
  const sorted = [...cluster.instances.values()].sort((a, b) => rank(a) - rank(b) || byName(a.key, b.key));
  const addressOf = ({ address, port }) => `${address?.includes(":") ? `[${address}]` : address ?? "unknown"}:${port}`;
  const checksOf = (i) => i.checks?.map((c) => `${shorten(c.name ?? c.kind ?? c.id, 32)} check`).join(", ") ?? (isOffered(i) ? "no known check" : "");
  const factsOf = (i) => [i.restarting && "node restarting", i.weight && `weight ${i.weight}`].filter(Boolean).join(", ");
  const metadataOf = (i) => Object.entries(i.metadata ?? {}).map((pair) => pair.join("="));
  const textOf = (i) => [i.service, i.id, i.node, addressOf(i), i.health, checksOf(i), i.output, factsOf(i), i.tags, metadataOf(i)].join(" ");
  const labelled = (label, texts = []) => texts.length > 0 && html("small", { class: "muted" }, `${label}: `,
    texts.slice(0, 8).map((text) => tag([shorten(text, 80)])), texts.length > 8 && `+${texts.length - 8}`);
  const note = (text) => text && html("small", { class: "muted" }, shorten(text, 200));
  showRows(byId("instances"), pageOfInstances(sorted, textOf).map((i) => html("tr", { "data-key": i.key, class: i.checks ? "" : "unchecked" },
    [[i.service, note(i.id)], memberButton(i.node), [addressOf(i), note(factsOf(i))], [badge(i.health), note(checksOf(i))],
      [i.output && html("code", {}, i.output), labelled("Tags", i.tags), labelled("Metadata", metadataOf(i))]].map((cell) => html("td", {}, cell)))));
}

const versionOf = (name) => infoOf(name)?.version ?? cluster.versions.get(name) ?? "–";
const tag = (parts) => html("span", { class: "tag" }, parts.join("="));

function expiry(name) {
  const certificate = infoOf(name)?.security?.certificate ?? cluster.security.get(name);
  if (!certificate?.not_after) return "";
  const isCA = certificate.ca_not_after < certificate.not_after;
  const date = isCA ? certificate.ca_not_after : certificate.not_after;
  const end = Date.parse(date);
  const left = end - Date.now();
  const hours = Math.floor(left / 3600000);
  const tone = left <= 0 ? "toned error" : left < (end - Date.parse(certificate.not_before)) / 5 ? "toned warning" : "";
  const text = left <= 0 ? "expired" : hours < 1 ? "within an hour" : `in ${hours < 48 ? count(hours, "hour") : count(Math.floor(hours / 24), "day")}`;
  return html("span", { class: tone, title: date }, isCA ? `${text} (CA)` : text);
}

const pageOfMembers = pager("member", 15, () => renderMembers(problems()));

function renderMembers(found) {
  const troubles = (name) => found.filter((p) => p.names.has(name) && !isStatus(p));
  const rank = (m) => (m.status === "dead" ? 0 : m.status === "suspect" ? 1 : troubles(m.name).length ? 2 : isLive(m) ? 3 : 4);
  const ranks = new Map([...cluster.members.values()].map((m) => [m, rank(m)]));
  const sorted = [...ranks.keys()].sort((a, b) => ranks.get(a) - ranks.get(b) || byName(a.name, b.name));
  const textOf = (m) => [
    m.name, m.status, m.address, m.reachability, versionOf(m.name), ...tagsOf(m).map((t) => t.join("=")), ...troubles(m.name).map((p) => p.code),
  ].join(" ");
  showRows(byId("members"), pageOfMembers(sorted, textOf).map((m) => {
    const tags = tagsOf(m).filter(([key]) => key !== "zone");
    const own = troubles(m.name);
    const isSelected = m.name === cluster.selected;
    return html("tr", { "data-key": m.name, class: isSelected ? "selected" : "", "aria-current": isSelected },
      html("td", {}, memberButton(m.name), m.name === cluster.self && html("small", { class: "muted brief" }, " this node")),
      html("td", { class: "brief" }, badge(m.status), own.length > 0 && html("small", { class: `toned ${own[0].severity}` }, ` ${count(own.length, "problem")}`)),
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
  if (!member) return;
  const links = [...linksOf(member.name)].sort(([a], [b]) => byName(a, b));
  const own = isLive(member) ? infoOf(member.name)?.problems ?? [] : [];
  const { summary = [], story = [] } = cluster.explanation ?? {};
  show(byId("detail"),
    html("div", { class: "bar" }, html("h2", {}, member.name), badge(member.status)),
    html("p", {}, html("span", { class: "muted" }, "Address: "), member.address ?? "unknown"),
    html("p", {}, tagsOf(member).length > 0 && html("span", { class: "muted" }, "Tags: "), tagsOf(member).map(tag)),
    html("div", {}, summary.map((line) => html("p", {}, line))),
    html("div", {}, own.slice(0, 30).map((p) => html("p", {}, badge(p.severity), ` ${sentence(p.summary)} ${sentence(p.advice)}`))),
    phiChart(member),
    html("h3", {}, links.length ? "Links and round-trip times" : "No links are known"),
    html("ul", { class: "links" }, links.slice(0, 64).map(([peer, link]) => html("li", { "data-key": peer },
      memberButton(peer), html("span", { class: "muted brief" }, link.kind !== "direct" && `${link.kind}, `, roundTrip(link.round_trip_us))))));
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
    show(byId("problems"));
    return;
  }
  show(byId("cluster"), cluster.info?.cluster ?? "GoferBroke");
  show(byId("origin"), `GoferBroke cluster, as seen by ${cluster.self}`);
  const found = problems();
  renderHealth(found);
  renderServices();
  renderMembers(found);
  renderTraffic();
  renderGraph();
  renderDetail();
  show(byId("opened"), datedClock(cluster.opened));
  show(byId("events"), recentEvents().map(({ id, time, text, tone = "", more }) =>
    html("li", { "data-key": id, class: tone }, html("time", {}, datedClock(time)), html("span", {}, shorten(text, 600), more > 0 && ` (and ${more} more)`))));
}
