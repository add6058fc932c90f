// SPDX-License-Identifier: Apache-2.0
// Builds and updates elements. Strings always become text nodes, never markup.

export const byId = (id) => document.getElementById(id);

/** Shows control characters as escapes, so that a name cannot hide or reorder the text around it. */
export const visible = (text) => String(text).replace(
  /[\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\ufeff]/gu, (c) => (c === "\n" ? "\\n" : `\\u{${c.codePointAt(0).toString(16)}}`));

export const shorten = (text, length) => (text.length > length ? `${text.slice(0, length - 1)}…` : text);
export const count = (n, noun) => `${n.toLocaleString("en")} ${noun}${n === 1 ? "" : "s"}`;
export const clock = (time) => new Date(time).toLocaleTimeString("en-GB");
export const roundTrip = (us) => (us == null ? "–" : `${(us / 1000).toFixed(us < 1000 ? 2 : us < 1e5 ? 1 : 0)} ms`);

/** The time of day, with the date unless it is today. */
export const datedClock = (time) => (new Date(time).toDateString() === new Date().toDateString() ? clock(time) : new Date(time).toLocaleString("sv"));

function nodes(children) {
  const present = children.flat().filter((child) => child != null && child !== false && child !== "");
  return present.map((child) => (child instanceof Node ? child : new Text(visible(child))));
}

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...nodes(children));
  return element;
}

export const html = (tag, attributes, ...children) => fill(document.createElement(tag), attributes, children);
export const svg = (tag, attributes, ...children) => fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
export const badge = (status) => html("span", { class: `status ${status}` }, status);
export const fragmentOf = (name) => `#member=${encodeURIComponent(name)}`;
export const memberLink = (name) => html("a", { class: "name", href: fragmentOf(name), "data-member": name, "data-key": name }, name);

/** Gives `parent` these children. Nodes that stay are kept, and with them the focus and selected text. */
export function show(parent, ...children) {
  const focused = document.activeElement;
  reconcile(parent, nodes(children));
  // Moving an element takes its focus away.
  if (focused !== document.activeElement && focused?.isConnected) focused.focus({ preventScroll: true });
}

/** Fills a table's body. Each cell gets its column's heading, which a narrow screen shows beside it. */
export function showRows(body, rows) {
  const headings = body.parentNode.tHead.rows[0].cells;
  for (const cell of rows.flatMap((row) => [...row.cells])) cell.dataset.label = headings[cell.cellIndex].textContent;
  show(body, rows);
}

function reconcile(parent, wanted) {
  const keyOf = (node, index) => (node.dataset?.key === undefined ? `${node.nodeName}#${index}` : `${node.nodeName}:${node.dataset.key}`);
  const old = new Map([...parent.childNodes].map((node, index) => [keyOf(node, index), node]));
  const result = wanted.map((node, index) => {
    const kept = old.get(keyOf(node, index));
    old.delete(keyOf(node, index));
    if (!kept) return node;
    if (kept.isEqualNode(node)) return kept;
    if (kept instanceof Text) {
      kept.data = node.data;
      return kept;
    }
    for (const name of kept.getAttributeNames()) if (!node.hasAttribute(name)) kept.removeAttribute(name);
    for (const { name, value } of node.attributes) kept.setAttribute(name, value);
    reconcile(kept, [...node.childNodes]);
    return kept;
  });
  const staying = new Set(result);
  for (const node of [...parent.childNodes]) if (!staying.has(node)) node.remove();
  let next = parent.firstChild;
  for (const node of result) {
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
  }
}

/**
 * A search field with Previous and Next buttons. Returns a function that picks the rows to show.
 * Its `arrange` turns the items that match into rows.
 */
export function pager(name, size, render) {
  const search = byId(`${name}-search`);
  const [label, previous, next] = [html("span", {}), html("button", {}, "Previous"), html("button", {}, "Next")];
  byId(`${name}-pager`).append(label, previous, next);
  let page = 0;
  const turn = (to) => { page = to; render(); };
  search.addEventListener("input", () => turn(0));
  previous.addEventListener("click", () => turn(page - 1));
  next.addEventListener("click", () => turn(page + 1));
  return (all, textOf, arrange = (items) => items) => {
    const words = search.value.toLowerCase().split(/\s+/).filter(Boolean);
    const matching = !words.length ? all : all.filter((item) => {
      const text = textOf(item).toLowerCase();
      return words.every((word) => text.includes(word));
    });
    const rows = arrange(matching, words.length > 0);
    const last = Math.max(0, Math.ceil(rows.length / size) - 1);
    page = Math.max(0, Math.min(page, last));
    const shown = rows.slice(page * size, (page + 1) * size);
    show(label, rows.length ? `${page * size + 1}–${page * size + shown.length} of ${rows.length}` : `No ${name.replace("-", " ")}s${all.length ? " match" : ""}`);
    // A button that is really disabled would lose the keyboard's focus.
    previous.setAttribute("aria-disabled", page === 0);
    next.setAttribute("aria-disabled", page === last);
    previous.hidden = next.hidden = last === 0;
    return shown;
  };
}
