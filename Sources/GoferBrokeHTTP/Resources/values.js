// SPDX-License-Identifier: Apache-2.0
// The browsers of values and of shared values. The node filters; the page searches and pages what it has loaded.

import { stream, within } from "./api.js";
import { cluster } from "./cluster.js";
import { byId, clock, count, html, pager, shorten, show } from "./dom.js";

const rowLimit = 5000;
const textLimit = 300;
const downloadLimit = 16e6;

function text(field) {
  const whole = field?.base64 === undefined ? String(field) : `base64:${field.base64}`;
  // The copy matters: a slice would keep the whole string in memory.
  return whole.length > textLimit ? `${[...shorten(whole, textLimit)].join("")} (${count(whole.length, "character")})` : whole;
}

function row(element, json) {
  // JSON.parse rounds integers above 2^53, so a number is taken from the text. No JSON string can contain this pattern.
  const value = typeof element.value === "number" ? /[{,]\s*"value"\s*:\s*([^,}\s]+)/.exec(json)[1] : element.value;
  const owner = element.owner_status ? `${element.node} (${element.owner_status})` : element.node;
  const source = element.written ? `${element.writer} at ${new Date(element.written).toLocaleString("sv")}` : owner;
  return [element.group, element.key, source, element.type, value].map(text);
}

/** Fills the elements whose ids begin with `name` from a verb. Returns a function that refreshes a small listing. */
function browser(name, verb, filters) {
  let rows = [];
  let filter = {};
  let loading = null;
  // Only a small listing is repeated without being asked for.
  let isSmall = true;

  const pageOfValues = pager(name, 15, render);

  function render() {
    show(byId(`${name}s`), pageOfValues(rows, (row) => row.join(" ")).map((row) =>
      html("tr", {}, row.map((text, column) => html("td", {}, column === 4 ? html("code", {}, text) : text)))));
  }

  async function load() {
    loading?.abort();
    const own = (loading = new AbortController());
    const found = [];
    let size = 0;
    let note = "";
    try {
      for await (const [element, json] of stream(verb, filter, within(30000, own.signal))) {
        if (found.length === rowLimit || size > downloadLimit) {
          note = `Only the first ${count(found.length, "value")} were loaded. Filter by ${filters} to see the others.`;
          break;
        }
        size += json.length;
        found.push(row(element, json));
      }
      isSmall = size < 200000;
      note ||= `Loaded at ${clock(Date.now())}. ${isSmall ? "Refreshes every 5 s." : "Press Load to refresh."}`;
    } catch (error) {
      const isEarly = error.code === "not_synced";
      isSmall = size < 200000 && (isEarly || !error.status);
      note = isEarly ? "The node has not caught up yet, so values may be missing or outdated." : `Cannot load the values: ${error.message}`;
    }
    if (own.signal.aborted) return;
    loading = null;
    rows = found;
    show(byId(`${name}-note`), note);
    render();
  }

  const form = byId(`${name}-filter`);
  form.addEventListener("input", () => {
    const { group, key } = form.elements;
    group.setCustomValidity(key.value && !group.value ? "Give a group to filter by key." : "");
  });
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    filter = Object.fromEntries([...new FormData(form)].filter(([, value]) => value));
    rows = [];
    render();
    show(byId(`${name}-note`), "Loading…");
    load();
  });

  return async () => { if (isSmall && !loading) await load(); };
}

const refreshOwned = browser("value", "list", "group, key or owner");
const refreshShared = browser("shared-value", "shared_list", "group or key");

export async function refreshValues() {
  await refreshOwned();
  const card = byId("shared-card");
  card.hidden = !cluster.info?.shared;
  if (!card.hidden) await refreshShared();
}
