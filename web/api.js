// Calls the API through `pgregent ui`, which wants its token in a header. No other site can send that header.

const READ_TIMEOUT_MS = 15e3;
const SILENCE_MS = 15e3; // Three heartbeats.
const RECONNECT_MS = 1000;

export class ApiError extends Error {
  /**
   * @param {number} status 0: `pgregent ui` did not answer.
   * @param {string} message
   * @param {string | null} hint
   * @param {string | null} detail
   */
  constructor(status, message, hint, detail = null) {
    super(message);
    this.status = status;
    this.hint = hint;
    this.detail = detail;
  }
}

/** Moves the token from the address into this tab's storage, out of bookmarks and screenshots. */
export function takeToken() {
  const match = /^#token=(\w+)$/.exec(location.hash);
  if (match) {
    sessionStorage.setItem("token", match[1]);
    history.replaceState(null, "", "/");
  }
}

function authorization() {
  return { Authorization: `Bearer ${sessionStorage.getItem("token")}` };
}

/**
 * @param {string} path
 * @param {RequestInit} options
 * @returns {Promise<any>} Rejects with an ApiError.
 */
async function call(path, options) {
  let response, answer;
  try {
    response = await fetch(path, options);
    answer = await response.json();
  } catch (error) {
    throw new ApiError(0, "pgregent ui does not answer",
      'Run "pgregent ui" again, and open the address that it prints.');
  }
  if (response.status === 401) {
    throw new ApiError(401, "this tab has no valid token", 'Open the address that "pgregent ui" printed.');
  }
  if (!response.ok) {
    throw new ApiError(response.status, answer.message, answer.hint, answer.detail);
  }
  return answer;
}

/** @param {string} path */
export async function get(path) {
  const abort = new AbortController();
  const timer = setTimeout(() => abort.abort(), READ_TIMEOUT_MS);
  try {
    return await call(path, { headers: authorization(), signal: abort.signal });
  } finally {
    clearTimeout(timer);
  }
}

/**
 * @param {string} path
 * @param {object} body
 */
export function post(path, body) {
  const headers = { ...authorization(), "Content-Type": "application/json" };
  return call(path, { method: "POST", headers, body: JSON.stringify(body) });
}

/** @param {string} name */
export function clusterPath(name) {
  return `/v1/clusters/${encodeURIComponent(name)}`;
}

/** @param {() => void} onEvent */
async function readEvents(onEvent) {
  const abort = new AbortController();
  let timer = setTimeout(() => abort.abort(), SILENCE_MS);
  const response = await fetch("/v1/events", { headers: authorization(), signal: abort.signal });
  if (!response.ok || !response.body) {
    return;
  }
  const reader = response.body.getReader();
  const decoder = new TextDecoder();
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    clearTimeout(timer);
    timer = setTimeout(() => abort.abort(), SILENCE_MS);
    if (decoder.decode(chunk.value).includes("data:")) {
      onEvent();
    }
  }
}

/**
 * The stream only prompts a refresh ahead of the next poll, so the page needs neither its ids nor its contents.
 * @param {() => void} onEvent
 */
export async function followEvents(onEvent) {
  for (;;) {
    await readEvents(onEvent).catch(() => undefined); // Polling reports an outage.
    await new Promise((resolve) => setTimeout(resolve, RECONNECT_MS));
  }
}
