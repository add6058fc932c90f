// SPDX-License-Identifier: Apache-2.0
// Requests to the node. Streams use fetch, because EventSource cannot send a token.

let token = null;
try { token = sessionStorage.getItem("token"); } catch { /* Storage is blocked, so the token lasts until a reload. */ }

export const hasToken = () => token !== null;

/** Keeps the token for this tab. Null forgets it. */
export function setToken(text) {
  token = text;
  try {
    if (text === null) sessionStorage.removeItem("token");
    else sessionStorage.setItem("token", text);
  } catch { /* As above. */ }
}

async function request(verb, fields, signal) {
  const query = Object.entries(fields).map(([name, value]) => `${name}=${encodeURIComponent(value)}`).join("&");
  const headers = token ? { Authorization: `Bearer ${token}` } : {};
  const response = await fetch(`v1/${verb}${query && "?"}${query}`, { headers, signal, cache: "no-store" });
  if (response.ok) return response;
  const body = await response.json().catch(() => null);
  throw Object.assign(new Error(body?.error?.message ?? `HTTP status ${response.status}`), { status: response.status, code: body?.error?.code });
}

export const within = (ms, signal) => AbortSignal.any([signal, AbortSignal.timeout(ms)]);

/** The answer to a verb. A frozen node keeps its connections open, so only the timeout reveals it. */
export const get = async (verb, fields, signal, ms = 6000) => (await request(verb, fields, within(ms, signal))).json();

/** Why a request failed, in words. */
export const causeOf = (error) =>
  (error.name === "TimeoutError" ? "it does not answer" : error instanceof TypeError ? "the connection failed" : error.message);

/** Yields each element of a stream with its JSON text. Leaving the loop closes the stream. */
export async function* stream(verb, fields, signal) {
  const reader = (await request(verb, fields, signal)).body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  let isComplete = false;
  try {
    for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
      const lines = chunk.value.split("\n");
      lines[0] = rest + lines[0];
      rest = lines.pop();
      for (const line of lines) {
        if (!line.startsWith("data:")) continue;
        const element = JSON.parse(line.slice(5));
        if (element.event) yield [element, line];
        else if (element.error) throw Object.assign(new Error(element.error.message), { code: element.error.code });
        else isComplete = element.reason === "complete";
      }
    }
    if (!isComplete) throw new Error("the node closed the stream");
  } finally {
    reader.cancel().catch(() => {});
  }
}

/** Waits for `ms`, or until the signal aborts. */
export const sleep = (ms, signal) => new Promise((resolve) => {
  const done = () => { clearTimeout(timer); signal.removeEventListener("abort", done); resolve(); };
  const timer = setTimeout(done, signal.aborted ? 0 : Math.max(0, ms));
  signal.addEventListener("abort", done);
});
