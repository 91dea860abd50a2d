// Client for the agent's HTTP API: requests with timeouts, and errors as `Problem` objects.

import { keepSessionKey, sessionKeyHeader } from "./session_key.js";
import { t } from "./strings.js";

/** An API error, or a failure to reach the agent. `code` is stable, `detail` is a human-readable line, and `hint` may be empty. */
export class Problem extends Error {
  constructor(status, body, path = "") {
    super(body.detail || body.title || t("api.failed", { status }));
    this.status = status;
    this.code = body.code || "refused";
    this.detail = this.message;
    this.hint = body.hint || "";
    this.steps = body.steps || [];
    this.digest = body.digest;
    this.key = body.key;
    this.edit = body.edit;
    this.problems = body.problems || [];
    this.unknownNodes = body.unknown_nodes || [];
    this.check = body.check;
    /** The path of the failed request. */
    this.path = path;
  }

  /** Whether a write that failed with this error may have been committed anyway. */
  get uncertain() {
    return this.code === UNREACHABLE || this.code === "outcome-unknown";
  }
}

/** Error code for a response that is missing or incomplete. */
export const UNREACHABLE = "unreachable";
/** Timeouts for the response headers, and again for the body. The outcome of a write that times out is unknown. */
const READ_TIMEOUT_MS = 10_000;
const WRITE_TIMEOUT_MS = 30_000;
/** A proxy sends these statuses if it gets no response from the agent. The agent may still have committed a write. */
const GATEWAY_STATUSES = new Set([502, 504]);
const FETCH_OPTIONS = { cache: "no-store", credentials: "same-origin" };

let lastRequestPath = "";

/** Call `callback`. Return its result and the path that it requests before its first `await` ("" if there is none). */
export function traceRequest(callback) {
  lastRequestPath = "";
  return { result: callback(), path: lastRequestPath };
}

/** Send a request and return the result of `parse(response)`. The body may only be read while `parse` runs. */
async function request(method, path, parse, { body, text, digest, accept = "application/json", waitsMs = 0 } = {}) {
  lastRequestPath = path;
  const headers = { Accept: accept, ...sessionKeyHeader() };
  let content;
  if (text !== undefined) {
    headers["Content-Type"] = "text/plain; charset=utf-8";
    content = text;
  } else if (body !== undefined) {
    headers["Content-Type"] = "application/json";
    content = JSON.stringify(body);
  }
  if (digest !== undefined) headers["If-Match"] = `"${digest}"`;
  const timeoutMs = waitsMs + (method === "GET" ? READ_TIMEOUT_MS : WRITE_TIMEOUT_MS);
  const lateHint = method === "GET" ? "api.late-hint" : "api.late-write-hint";
  const controller = new AbortController();
  const onTimeout = () => controller.abort(unreachableProblem(path, t("api.late", { seconds: timeoutMs / 1000 }), t(lateHint)));
  let timer = setTimeout(onTimeout, timeoutMs);
  try {
    const response = await fetch(path, { ...FETCH_OPTIONS, method, headers, body: content, signal: controller.signal });
    clearTimeout(timer);
    timer = setTimeout(onTimeout, timeoutMs);
    if (!response.ok) throw await parseProblem(path, response);
    return await parse(response);
  } catch (error) {
    // A truncated or malformed body counts as no response.
    throw error instanceof Problem ? error : unreachableProblem(path);
  } finally {
    clearTimeout(timer);
  }
}

function unreachableProblem(path, detail = t("api.unreachable"), hint = "") {
  return new Problem(0, { code: UNREACHABLE, detail, hint }, path);
}

async function parseProblem(path, response) {
  let body = null;
  try {
    body = await response.json();
  } catch {
    // The body is not a problem document, so only the status is known.
    if (GATEWAY_STATUSES.has(response.status)) return unreachableProblem(path);
  }
  const problem = new Problem(response.status, body ?? {}, path);
  if (problem.status === 401) dispatchEvent(new CustomEvent("pathmesh:no-session", { detail: problem }));
  return problem;
}

function etagOf(response) {
  return (response.headers.get("etag") || "").replace(/^W\//, "").replaceAll('"', "");
}

/** GET a JSON document. `waitsMs` is how long the agent may wait for other nodes. */
export function get(path, { waitsMs } = {}) {
  return request("GET", path, (response) => response.json(), { waitsMs });
}

/** GET JSON or text. Return `{body, digest}`. A write that is based on this body must send the digest. */
export function read(path, { accept = "application/json" } = {}) {
  return request("GET", path, async (response) => ({ body: accept === "text/plain" ? await response.text() : await response.json(), digest: etagOf(response) }), { accept });
}

/**
 * Send a write request, with `body` as JSON or `text` as plain text.
 *
 * `digest` is the version that the write is based on. With `dryRun`, the agent validates the request and writes nothing. `waitsMs` is how
 * long the agent may wait for other nodes, and extends the timeout.
 *
 * The shell shows the warnings of the response, except in a dry run. `shown` has those that the user has already seen in a preview.
 * Return `{body, digest, unreplicated}`. `unreplicated` is true if the node has saved the change while it reaches no other node.
 */
export async function write(method, path, { body, text, digest, dryRun = false, query = {}, waitsMs, shown = [] } = {}) {
  const parameters = new URLSearchParams(query);
  if (dryRun) parameters.set("dry_run", "true");
  const search = parameters.size ? `?${parameters}` : "";
  const parse = async (response) => ({ body: await response.json(), digest: etagOf(response), unreplicated: response.headers.has("Pathmesh-Unreplicated") });
  const result = await request(method, path + search, parse, { body, text, digest, waitsMs });
  if (!dryRun) dispatchEvent(new CustomEvent("pathmesh:written", { detail: { ...result, shown } }));
  return result;
}

/** Ask a question that needs a POST, because the nodes examine their hosts for it. It writes nothing, so no write is announced. */
export const inspect = (path, { waitsMs }) => request("POST", path, (response) => response.json(), { waitsMs });

/** Open an event stream and return its body as a stream of bytes. `signal` aborts it. */
export async function stream(path, { headers, signal }) {
  let response;
  try {
    response = await fetch(path, { ...FETCH_OPTIONS, headers: { Accept: "text/event-stream", ...sessionKeyHeader(), ...headers }, signal });
  } catch (error) {
    throw error instanceof Problem ? error : unreachableProblem(path);
  }
  if (!response.ok) throw await parseProblem(path, response);
  return response.body;
}

/** Exchange a one-time login link for a session. */
export async function logIn(link) {
  await request("POST", "/login", keepSessionKey, { body: { link } });
}

/** End the session. */
export async function logOut() {
  await request("POST", "/logout", () => null);
}

/** Escape one segment of a URL path. */
export const segment = encodeURIComponent;
