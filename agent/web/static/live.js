// Live updates from the agent: one resumable stream of server-sent events, and observable stores that views subscribe to.

import { get, Problem, stream, UNREACHABLE } from "./api.js";
import { createLoader, loaders } from "./loaders.js";
import { t } from "./strings.js";

const FIRST_RETRY_MS = 250;
const MAX_RETRY_MS = 3000;
const SILENCE_MS = 12_000; // the agent sends a heartbeat at least every 5 seconds
const WATCHDOG_MS = 1000;
const LIVE = "live", CONNECTING = "connecting", STALE = "stale", LOGGED_OUT = "logged-out";

/** A minimal event emitter. */
export class Emitter {
  #listeners = new Map();

  /** Call `listener` for every `name` event. Return a function that unsubscribes it. */
  on(name, listener) {
    const listeners = this.#listeners.get(name) ?? new Set();
    this.#listeners.set(name, listeners.add(listener));
    return () => listeners.delete(listener);
  }

  /** Call all listeners. An exception in one listener is reported, and affects neither the other listeners nor the caller. */
  emit(name, value) {
    for (const listener of [...(this.#listeners.get(name) ?? [])]) {
      try {
        listener(value);
      } catch (error) {
        reportError(error);
      }
    }
  }
}

/** Incremental parser for server-sent events (HTML standard, 9.2.6). Yields `{event, id, data}` for an event and `null` for a comment. */
export class EventParser {
  #partialLine = "";
  #event = "";
  #data = [];
  #id;

  *feed(chunk) {
    const lines = (this.#partialLine + chunk).split("\n");
    this.#partialLine = lines.pop();
    for (const raw of lines) {
      const line = raw.endsWith("\r") ? raw.slice(0, -1) : raw;
      if (line === "") {
        if (this.#data.length) yield { event: this.#event || "message", id: this.#id, data: this.#data.join("\n") };
        this.#event = "";
        this.#data = [];
        this.#id = undefined;
      } else if (line.startsWith(":")) {
        yield null;
      } else {
        const colon = line.indexOf(":");
        const field = colon < 0 ? line : line.slice(0, colon);
        const value = colon < 0 ? "" : line.slice(colon + 1).replace(/^ /, "");
        if (field === "event") this.#event = value;
        else if (field === "data") this.#data.push(value);
        else if (field === "id") this.#id = value;
      }
    }
  }
}

/** Read both clocks: the monotonic clock never jumps back, and the wall clock keeps running while the computer sleeps. */
const bothClocks = () => [performance.now(), Date.now()];
/** The abort reason for a stream that is closed because the page is hidden. */
const PAGE_HIDDEN = new Error("the page is hidden");

/**
 * The page's single event stream. It also tracks whether the displayed data is current.
 *
 * Each agent event is emitted under its kind and as `event`. `matrix` carries the matrix version. `gap` means that events were missed.
 * `state` means that the freshness of the page changed. `resumed` means that the connection is back, so any data in a view may be stale.
 *
 * A hidden page closes its stream to leave the connection to visible pages, because a browser allows only six per origin.
 */
export class LiveConnection extends Emitter {
  cursor = null;
  /** The error that ended the last connection. */
  error = null;
  /** The loaders that are lagging although the stream is connected, as `{since, error}`. */
  lagging = [];
  /** The last matrix version that the agent announced, or null. */
  matrixVersion = null;
  #connection = CONNECTING;
  #lastDataAt = null;
  #silentSince = bothClocks();
  #lostAt = null;
  #lastEmittedState = "";
  #controller = null;
  #wake = null;
  #missedEvents = true;

  /** One of `live`, `connecting`, `stale` and `logged-out`. `stale` also applies if some displayed data could not be loaded. */
  get state() {
    return this.#connection === LIVE && this.lagging.length ? STALE : this.#connection;
  }

  /** Whether the agent is reachable, even if some loaders are lagging. */
  get connected() {
    return this.#connection === LIVE;
  }

  /** When the displayed data was last known to be current. null if it is current or was never loaded. */
  get since() {
    if (this.#connection !== LIVE) return this.#lostAt;
    return this.lagging.map(({ since }) => since).filter((since) => since !== null).sort((a, b) => a - b)[0] ?? null;
  }

  start() {
    loaders.isPaused = () => document.hidden || (this.#connection !== LIVE && [0, 401].includes(this.error?.status));
    loaders.changed = () => this.#emitState();
    this.#run();
    setInterval(() => this.#checkSilence(), WATCHDOG_MS);
    document.addEventListener("visibilitychange", () => this.#onVisibilityChange());
    addEventListener("online", () => this.retry());
    addEventListener("pathmesh:no-session", ({ detail }) => this.#controller?.abort(detail));
  }

  /** Reconnect now instead of waiting for the next retry. */
  retry() {
    this.#wake?.();
  }

  #onVisibilityChange() {
    if (document.hidden) {
      this.#controller?.abort(PAGE_HIDDEN);
      return;
    }
    // The displayed data dates from when the page was hidden.
    if (this.#connection === LIVE) this.#setConnection(CONNECTING);
    this.retry();
  }

  /** Abort a stream that has been silent for longer than `SILENCE_MS`. */
  #checkSilence() {
    if (bothClocks().some((now, index) => now - this.#silentSince[index] > SILENCE_MS)) {
      this.#controller?.abort(new Problem(0, { code: UNREACHABLE, detail: t("api.silent") }));
    }
    this.#emitState();
  }

  async #run() {
    let delayMs = FIRST_RETRY_MS;
    for (;;) {
      if (document.hidden) {
        await this.#pause(null);
        continue;
      }
      let error = null;
      try {
        await this.#readStream(() => {
          delayMs = FIRST_RETRY_MS;
        });
      } catch (thrown) {
        error = thrown;
      }
      if (this.cursor === null) this.#missedEvents = true;
      if (document.hidden || error === PAGE_HIDDEN) continue;
      if (error === null) {
        this.#setConnection(CONNECTING);
        await this.#pause(delayMs); // a stopping agent closes its streams, and reconnecting without a pause could become a busy loop
        continue;
      }
      this.error = error;
      this.#missedEvents = true;
      this.#setConnection(error.status === 401 ? LOGGED_OUT : STALE);
      await this.#pause(delayMs);
      delayMs = Math.min(2 * delayMs, MAX_RETRY_MS);
    }
  }

  async #readStream(onConnected) {
    const controller = (this.#controller = new AbortController());
    const headers = this.cursor === null ? {} : { "Last-Event-ID": this.cursor };
    this.#silentSince = bothClocks();
    try {
      const reader = (await stream("/v1/events?matrix=true", { headers, signal: controller.signal })).getReader();
      const decoder = new TextDecoder();
      const parser = new EventParser();
      onConnected();
      for (;;) {
        const { value, done } = await reader.read();
        if (done) return;
        this.#lastDataAt = new Date();
        this.#silentSince = bothClocks();
        this.#setConnection(LIVE);
        for (const event of parser.feed(decoder.decode(value, { stream: true }))) if (event !== null) this.#dispatch(event);
      }
    } catch (error) {
      if (controller.signal.aborted) throw controller.signal.reason;
      throw error instanceof Problem ? error : new Problem(0, { code: UNREACHABLE, detail: t("api.unreachable") });
    } finally {
      this.#controller = null;
    }
  }

  #dispatch({ event, id, data }) {
    let body;
    try {
      body = JSON.parse(data);
    } catch {
      return;
    }
    if (id !== undefined) this.cursor = id;
    if (event === "matrix") this.matrixVersion = body.version;
    this.emit(event, body);
    if (event !== "matrix" && event !== "gap") this.emit("event", body);
  }

  #setConnection(connection) {
    const before = this.#connection;
    this.#connection = connection;
    if (connection === LIVE) this.#lostAt = this.error = null;
    else if (connection !== CONNECTING || this.#lastDataAt !== null) this.#lostAt ??= this.#lastDataAt ?? new Date();
    this.#emitState();
    if (connection !== LIVE) return;
    if (this.#missedEvents) {
      this.#missedEvents = false;
      this.emit("resumed");
    }
    if (before !== LIVE) loaders.retry();
  }

  #emitState() {
    this.lagging = this.#connection === LIVE ? loaders.lagging() : [];
    const fingerprint = JSON.stringify([this.state, this.error?.message, this.lagging.map(({ since, error }) => [since, error.path, error.message])]);
    if (fingerprint === this.#lastEmittedState) return;
    this.#lastEmittedState = fingerprint;
    this.emit("state", this.state);
  }

  #pause(milliseconds) {
    return new Promise((resolve) => {
      this.#wake = resolve;
      if (milliseconds !== null) setTimeout(resolve, milliseconds);
    });
  }
}

/** An observable map. Emits `changed` at most once per frame, with the keys that were added, updated or deleted, or null for all keys. */
export class Store extends Emitter {
  #values = new Map();
  #changedKeys = new Set();
  #allChanged = false;
  #flushScheduled = false;

  get size() {
    return this.#values.size;
  }

  get(key) {
    return this.#values.get(key);
  }

  keys() {
    return this.#values.keys();
  }

  values() {
    return this.#values.values();
  }

  set(key, value) {
    this.#values.set(key, value);
    this.#markChanged(key);
  }

  delete(key) {
    if (this.#values.delete(key)) this.#markChanged(key);
  }

  /** Replace all entries. */
  replace(entries) {
    this.#values = new Map(entries);
    this.#allChanged = true;
    this.#scheduleFlush();
  }

  #markChanged(key) {
    this.#changedKeys.add(key);
    this.#scheduleFlush();
  }

  #scheduleFlush() {
    if (this.#flushScheduled) return;
    this.#flushScheduled = true;
    // A hidden page gets no animation frames, and changes must not accumulate indefinitely.
    if (document.hidden) setTimeout(() => this.#flush());
    else requestAnimationFrame(() => this.#flush());
  }

  #flush() {
    const changed = this.#allChanged ? null : this.#changedKeys;
    this.#changedKeys = new Set();
    this.#allChanged = false;
    this.#flushScheduled = false;
    this.emit("changed", changed);
  }
}

/**
 * An API resource that is reloaded on the given kinds of events and after a lost connection. `value` is the last response, and `reload()`
 * fetches it again.
 */
export class LiveResource extends Emitter {
  value = null;

  constructor(live, path, kinds) {
    super();
    this.reload = createLoader(
      async () => {
        this.value = await get(path);
        this.emit("changed", this.value);
      },
      (error) => this.emit("failed", error),
    );
    for (const kind of [...kinds, "resumed", "gap"]) live.on(kind, this.reload);
  }
}
