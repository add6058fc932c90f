// SPDX-License-Identifier: Apache-2.0
// A member in Node.js, on the addon that addon.cpp defines. The arguments are keys and values:
//   node member.js Name js-1 Port 0 Seeds localhost
"use strict";
const gb = require("./addon.node");

const STATUS_NAMES = ["alive", "suspect", "dead", "left"];
const openRequests = new Map(); // by the call's id

function request(member, topic, payload) {
  return new Promise((resolve, reject) => {
    openRequests.set(gb.request(member, topic, payload, 5000), { resolve, reject });
  });
}

function finishRequest(event) {
  const { resolve, reject } = openRequests.get(event.call);
  openRequests.delete(event.call);
  if (event.error) {
    reject(event.error);
  } else {
    resolve(event.payload);
  }
}

async function onValue({ name, group, key, type, value }) {
  if (group === "in") {
    gb.setValue("out", key, type, value);
  } else if (group === "app" && key.toString() === "language" && type !== gb.GB_VALUE_TOMBSTONE) {
    console.log(`${name} says: ${await request(name, "greet", "Node.js")}`);
  }
}

function onRequest({ call, payload }) {
  const sale = gb.getSharedBool("flags", "sale") ?? false;
  gb.reply(call, `hello, ${payload}${sale ? "; the sale is on" : ""}`);
}

async function handle(event) {
  switch (event.kind) {
    case gb.GB_EVENT_MEMBER:
      return console.log(`${event.name} is ${STATUS_NAMES[event.status]}`);
    case gb.GB_EVENT_DELTA:
      return onValue(event);
    case gb.GB_EVENT_CALL:
      return onRequest(event);
    case gb.GB_EVENT_CALL_DONE:
      return finishRequest(event);
    case gb.GB_EVENT_LAGGED:
      return gb.snapshot().forEach(onEvent);
    case gb.GB_EVENT_SEED_FAILED:
      return console.error(`cannot join yet: ${event.text}`);
    case gb.GB_EVENT_PROBLEM:
      return console.error(`problem ${event.name}: ${event.flags & gb.GB_PROBLEM_HAS_ENDED ? "ended" : event.text}`);
    case gb.GB_EVENT_REJECTED:
    case gb.GB_EVENT_REPLACED:
      console.error(`stopped: ${event.text}`);
      process.exitCode = 1;
      return gb.close();
    case gb.GB_EVENT_LEFT:
      return gb.close(); // the process ends, because its loop has nothing left to wait for
  }
}

// One failed call must not end the member.
function onEvent(event) {
  handle(event).catch((error) => console.error(error.message));
}

for (const signal of ["SIGTERM", "SIGINT"]) {
  process.on(signal, () => gb.leave());
}

try {
  gb.start(process.argv.slice(2), onEvent);
  gb.serve("greet");
  gb.setValue("app", "language", gb.GB_VALUE_STRING, "Node.js");
} catch (error) {
  // If the node has started and was rejected already, an event gives the reason.
  console.error(error.message);
  process.exitCode = 1;
}
