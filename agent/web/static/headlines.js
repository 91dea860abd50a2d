// The cluster's current problems, which the header and the banners of all panels show.

import { get } from "./api.js";
import { Emitter } from "./live.js";
import { createLoader, throttle } from "./loaders.js";

const THROTTLE_MS = 1000;
/** Some problems begin or end by time alone, without an event. */
const POLL_MS = 10_000;
/** The agent attributes failing paths to a cause only after a delay, which no event announces. */
const TROUBLED_POLL_MS = 5000;

/** The data of `/v1/status/headlines`. Emits `changed`. */
export class Headlines extends Emitter {
  problems = [];
  /** The numbers of further problems, by severity. */
  omitted = {};
  causes = [];
  generated = null;

  constructor(live, showError) {
    super();
    const reload = throttle(createLoader(() => this.#load(), showError), THROTTLE_MS);
    for (const kind of ["matrix", "event", "gap", "resumed"]) live.on(kind, reload);
    const poll = () => {
      if (live.connected && !document.hidden) reload();
      setTimeout(poll, this.count("error") + this.count("warning") > 0 ? TROUBLED_POLL_MS : POLL_MS);
    };
    setTimeout(poll, POLL_MS);
  }

  /** Return the number of problems of a severity, including the omitted ones. */
  count(severity) {
    return this.problems.filter((problem) => problem.severity === severity).length + (this.omitted[severity] ?? 0);
  }

  async #load() {
    ({ problems: this.problems, omitted_problems: this.omitted, causes: this.causes, generated: this.generated } = await get("/v1/status/headlines"));
    this.emit("changed");
  }
}
