// The cluster's state and its current problems. The Overview, the header, the browser tab and the problem line all show this one copy.

import { get } from "./api.js";
import { Emitter } from "./live.js";
import { createLoader, throttle } from "./loaders.js";
import { HEADLINES_PATH, takePrefetched } from "./prefetch.js";

const THROTTLE_MS = 1000;
/** Some problems begin or end by time alone, without an event. */
const POLL_MS = 10_000;
/** The agent attributes failing paths to a cause only after a delay, which no event announces. */
const TROUBLED_POLL_MS = 5000;
/** The polling interval of a hidden page, which has no event stream. */
const HIDDEN_POLL_MS = 20_000;

/** The data of `/v1/status/headlines`. Emits `changed`, also when only `isCurrent` has changed. */
export class Headlines extends Emitter {
  /** The state of the cluster, or null until it has loaded. */
  state = null;
  problems = [];
  /** The numbers of further problems, by severity. */
  omitted = {};
  causes = [];
  maintenance = [];
  watched = {};
  generated = null;
  #live;
  /** Whether the last load has failed, or predates a lost connection. */
  #outdated = false;

  constructor(live, showError) {
    super();
    this.#live = live;
    this.load = createLoader(() => this.#load(), showError);
    const reload = throttle(this.load, THROTTLE_MS);
    for (const kind of ["matrix", "event", "gap", "resumed"]) live.on(kind, reload);
    live.on("state", () => {
      // The stream announces the matrix whenever it connects, which loads the data again.
      if (!live.connected && live.since !== null) this.#outdated = true;
      this.emit("changed");
    });
    const poll = () => {
      if (live.connected && !document.hidden) reload();
      setTimeout(poll, this.count("error") + this.count("warning") > 0 ? TROUBLED_POLL_MS : POLL_MS);
    };
    setTimeout(poll, POLL_MS);
    setInterval(() => document.hidden && this.load(), HIDDEN_POLL_MS);
  }

  /** Whether the data can be trusted. A hidden page has no stream, and relies on its polls. */
  get isCurrent() {
    const live = this.#live;
    if (this.state === null || this.#outdated) return false;
    if (document.hidden) return true;
    const isFirstConnection = live.state === "connecting" && live.since === null;
    return (live.connected || isFirstConnection) && !live.lagging.some(({ error }) => error.path === HEADLINES_PATH);
  }

  /** Return the number of problems of a severity, including the omitted ones. */
  count(severity) {
    return this.problems.filter((problem) => problem.severity === severity).length + (this.omitted[severity] ?? 0);
  }

  /** Return how many `nodes`, `luns`, `paths` or `guests` the cluster has. */
  total(name) {
    return Object.values(this.watched[name] ?? {}).reduce((sum, n) => sum + n, 0);
  }

  /** Return the name of a LUN that is a cause of its own, or its WWID. */
  deadLunName(wwid) {
    return this.problems.find(({ cause }) => cause === `lun:${wwid}`)?.names[0] ?? wwid;
  }

  async #load() {
    try {
      const prefetched = takePrefetched(HEADLINES_PATH);
      const response = (prefetched && (await prefetched)) ?? (await get(HEADLINES_PATH));
      // An agent that was downgraded under an open page lacks the fields that have a default.
      ({ cluster_state: this.state = "unknown", maintenance: this.maintenance = [], watched: this.watched = {} } = response);
      ({ problems: this.problems = [], omitted_problems: this.omitted = {}, causes: this.causes, generated: this.generated } = response);
      this.#outdated = false;
    } catch (error) {
      this.#outdated = true;
      throw error;
    } finally {
      this.emit("changed");
    }
  }
}
