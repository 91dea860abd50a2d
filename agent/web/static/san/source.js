// The page's copy of `/v1/san`. It is loaded only while a view needs it, so a matrix without problems costs the agent no extra request.

import { get } from "../api.js";
import { Emitter } from "../live.js";
import { createLoader, throttle } from "../loaders.js";
import { noteLiterals } from "../widgets/command.js";
import { labelsOf } from "./model.js";

const THROTTLE_MS = 500;
/** The agent attributes paths that are failing only after a delay, and a maintenance period expires. No event announces either. */
const POLL_MS = 5000;

let instance = null;

/** Return the shared source. It has the last response as `value`, or null, and emits `changed`. */
export function sanSource(app) {
  instance ??= new SanSource(app);
  return instance;
}

class SanSource extends Emitter {
  value = null;
  #users = new Set();
  #timer = 0;
  #load;

  constructor({ live, showError }) {
    super();
    this.#load = createLoader(async () => {
      clearTimeout(this.#timer);
      if (!this.#users.size) return;
      const value = await get("/v1/san");
      if (!this.#users.size) return;
      noteLiterals(labelsOf(value));
      this.value = value;
      this.emit("changed", value);
      this.#timer = setTimeout(() => live.connected && !document.hidden && this.#load(), POLL_MS);
    }, showError, () => this.#users.size > 0);
    const reload = throttle(this.#load, THROTTLE_MS);
    for (const kind of ["matrix", "event", "gap", "resumed", "state"]) live.on(kind, () => this.#users.size && live.connected && reload());
  }

  /** Record whether `user` needs the data. Data that no view needs is discarded, because it is no longer kept current. */
  setNeeded(user, needed) {
    if (needed === this.#users.has(user)) return;
    if (needed) this.#users.add(user);
    else this.#users.delete(user);
    if (needed) this.#load();
    else if (!this.#users.size) this.value = null;
  }
}
