// SPDX-License-Identifier: Apache-2.0
// What users type reaches the page only through textContent and append(), so it stays text.

const element = (id) => document.getElementById(id);
const visitors = new Map();
let query, events, retry;

function textElement(tag, text) {
  const made = document.createElement(tag);
  made.textContent = text;
  return made;
}

function showVisitors() {
  element("visitors").replaceChildren(...[...visitors.values()].sort().map((nickname) => textElement("li", nickname)));
}

function showMessage({ nickname, text }) {
  const list = element("messages");
  const line = document.createElement("li");
  line.append(textElement("bdi", nickname), ": ", textElement("bdi", text));
  list.append(line);
  if (list.children.length > 500) list.firstChild.remove();
  list.scrollTop = list.scrollHeight;
}

function disconnect(status) {
  clearTimeout(retry);
  events?.close();
  // The next stream begins with everybody who is present then.
  visitors.clear();
  showVisitors();
  element("send").disabled = true;
  element("status").textContent = status;
}

function connect() {
  events = new EventSource(`events?${query}`);
  events.onopen = () => {
    element("send").disabled = false;
    element("status").textContent = "Connected.";
  };
  events.onmessage = ({ data }) => {
    const { presence, message } = JSON.parse(data);
    if (message) return showMessage(message);
    for (const connection of presence.left) visitors.delete(connection);
    for (const [connection, nickname] of Object.entries(presence.joined)) visitors.set(connection, nickname);
    showVisitors();
  };
  // EventSource would give up after an HTTP error, such as a proxy's 502 during a restart.
  events.onerror = () => {
    disconnect("Reconnecting…");
    retry = setTimeout(connect, 500 + 1000 * Math.random());
  };
}

// A browser keeps the connections of a page that it holds for the back button.
onpagehide = () => query && disconnect("Reconnecting…");
onpageshow = () => query && connect();

element("join").onsubmit = (event) => {
  event.preventDefault();
  disconnect("Connecting…");
  element("messages").replaceChildren();
  query = `room=${encodeURIComponent(element("room").value)}&nickname=${encodeURIComponent(element("nickname").value)}`;
  connect();
  element("text").focus();
};

element("say").onsubmit = async (event) => {
  event.preventDefault();
  const text = element("text").value;
  element("text").value = "";
  const response = await fetch(`messages?${query}`, { method: "POST", body: text }).catch(() => null);
  if (response?.ok) return;
  element("text").value ||= text;
  element("status").textContent = "The message was not sent. Try again.";
};
