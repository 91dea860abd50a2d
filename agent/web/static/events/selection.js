// The events of a node or a LUN. The agent selects them, as for `pathmesh events`, because an event does not name all that it concerns.

import { get } from "../api.js";
import { createLoader, throttle } from "../loaders.js";

const PAGE_SIZE = 1000;
const THROTTLE_MS = 250;

export class EventSelection {
  /** The filters as a query string, the cursors that pass them, and the cursor up to which the agent was asked. */
  #state = { filters: "", cursors: new Set(), next: null };
  #load;
  #onChange;

  constructor(app, onChange, isVisible) {
    this.#onChange = onChange;
    const isNeeded = () => this.#state.filters !== "" && isVisible();
    this.#load = createLoader(() => isNeeded() && this.#read(), (error) => app.showError(error), isNeeded);
    const reload = throttle(this.#load, THROTTLE_MS);
    for (const kind of ["event", "resumed"]) app.live.on(kind, reload);
    app.live.on("gap", () => {
      this.#restart(this.#state.filters); // the cursors may belong to another log
      reload();
    });
  }

  /** Whether the first response for the filters is outstanding. */
  get reading() {
    return this.#state.filters !== "" && this.#state.next === null;
  }

  /** Select the events of a node and of a LUN. An empty filter passes all events. */
  select({ node, lun }) {
    const filters = String(new URLSearchParams(Object.entries({ node, lun }).filter(([, value]) => value)));
    if (filters !== this.#state.filters) this.#restart(filters);
    this.#load();
  }

  has({ cursor }) {
    return this.#state.filters === "" || this.#state.cursors.has(cursor);
  }

  #restart(filters) {
    this.#state = { filters, cursors: new Set(), next: null };
  }

  async #read() {
    const state = this.#state;
    for (let more = true; more && state === this.#state; ) {
      const { events, next } = await get(`/v1/events?${state.filters}&since=${state.next ?? 0}&limit=${PAGE_SIZE}`);
      for (const { cursor } of events) state.cursors.add(cursor);
      state.next = next;
      more = events.length === PAGE_SIZE;
    }
    this.#onChange();
  }
}
