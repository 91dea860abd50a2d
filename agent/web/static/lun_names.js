// LUN display names: the alias of each allow-listed WWID in the current configuration.

import { LiveResource } from "./live.js";

let instance = null;

/** Return the page's shared name lookup. It provides `of(wwid)`, and emits `changed` after each reload. */
export function lunNames(app) {
  instance ??= new LunNames(app.live);
  return instance;
}

class LunNames extends LiveResource {
  #aliases = new Map();

  constructor(live) {
    super(live, "/v1/config/wwids", ["edit", "late-edit", "snapshot-taken"]);
    this.on("changed", ({ wwids }) => {
      this.#aliases = new Map(wwids.filter(({ options }) => options.alias).map(({ wwid, options }) => [wwid, options.alias]));
    });
    this.reload();
  }

  /** Return the alias of a LUN, or its WWID if it has no alias. */
  of(wwid) {
    return this.#aliases.get(wwid) ?? wwid;
  }
}
