// The page's copy of the event log, keyed by cursor. It loads the newest events first and older ones on demand, and adds live events.

import { get } from "../api.js";
import { Store } from "../live.js";
import { createLoader } from "../loaders.js";

const INITIAL_LIMIT = 500;
const PAGE_SIZE = 1000;
/** More events than an agent retains. */
const MAX_EVENTS = 12_000;

/** Emits `changed` like any store, at most once per frame, and `read` after the newest events have loaded. */
export class EventLog extends Store {
  /** Whether all events that the agent still retains are loaded. */
  complete = false;
  loaded = false;
  reading = false;
  /** All events from this cursor onward are loaded. */
  #completeFrom = Infinity;

  constructor(live, onError) {
    super();
    this.load = createLoader(() => this.#loadNewest(), onError);
    this.loadAll = createLoader(() => this.#loadOlder(), onError);
    live.on("event", (event) => this.#add(event));
  }

  /** Return the events, newest first. */
  list() {
    return [...this.values()].sort((a, b) => b.cursor - a.cursor);
  }

  #add(event) {
    if (!Number.isSafeInteger(event.cursor)) return;
    this.set(event.cursor, event);
    if (this.size > MAX_EVENTS) {
      const oldest = [...this.keys()].sort((a, b) => a - b).slice(0, MAX_EVENTS / 10);
      for (const cursor of oldest) this.delete(cursor);
      this.#completeFrom = oldest.at(-1) + 1;
      this.complete = false;
    }
  }

  /** Load the newest events. Keep the existing events if there is no gap before the new ones. Otherwise, discard them. */
  async #loadNewest() {
    const { events } = await get(`/v1/events?limit=${INITIAL_LIMIT}`);
    const first = events[0]?.cursor ?? 0;
    if (first > this.#completeFrom && this.get(first - 1) === undefined) this.forget(first);
    this.#completeFrom = Math.min(this.#completeFrom, first);
    this.complete ||= events.length < INITIAL_LIMIT;
    this.loaded = true;
    for (const event of events) this.#add(event);
    this.replace(this.#entries());
    this.emit("read");
  }

  /** Discard the events before the cursor `first`. Events that have just arrived are kept. */
  forget(first = Infinity) {
    this.replace(this.#entries().filter(([cursor]) => cursor >= first));
    this.#completeFrom = Infinity;
    this.complete = false;
  }

  /** Load all retained events, from the oldest up to those already loaded. They are added only when no gap remains. */
  async #loadOlder() {
    if (this.complete) return;
    this.reading = true;
    this.emit("changed", null);
    const older = [];
    try {
      for (let since = 0; ; ) {
        const { events, next } = await get(`/v1/events?since=${since}&limit=${PAGE_SIZE}`);
        older.push(...events);
        if (!events.length || next >= this.#completeFrom - 1 || next <= since) break;
        since = next;
      }
      this.complete = true;
      for (const event of older) this.#add(event);
    } finally {
      this.reading = false;
      this.replace(this.#entries());
    }
  }

  #entries() {
    return [...this.values()].map((event) => [event.cursor, event]);
  }
}
