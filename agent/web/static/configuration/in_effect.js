// The values that a LUN's options have on the nodes, with their sources, as `pathmesh lun show` lists them.

import { get, segment } from "../api.js";
import { createLoader } from "../loaders.js";
import { abbreviate } from "../problems/text.js";
import { t, tOr } from "../strings.js";

const RELOAD_EVENTS = ["edit", "late-edit", "apply", "node", "resumed", "gap"];

export class ValuesInEffect {
  #values = [];

  /** `isShown()` returns whether the values are needed, and `changed()` is called when they have been loaded. */
  constructor(app, wwid, isShown, changed) {
    const set = (values) => {
      this.#values = values;
      changed();
    };
    this.load = createLoader(async () => set((await get(`/v1/luns/${segment(wwid)}`)).values ?? []), () => set([]), isShown);
    for (const kind of RELOAD_EVENTS) app.live.on(kind, () => isShown() && this.load());
  }

  /** Return the line for an option, or "" if the nodes do not report it. The nodes are named only if they differ. */
  describe(name) {
    const entries = this.#values.filter(({ option }) => option === name);
    const parts = entries.map(({ value, source, file, nodes }) => {
      const words = `${value ?? t("conflicts.not-known")} (${file ?? tOr(`value-source.${source}`, source)})`;
      return entries.length > 1 ? `${words} ${t("search.on", { nodes: abbreviate(nodes) })}` : words;
    });
    return parts.length > 0 ? t("configuration.in-effect", { values: parts.join("; ") }) : "";
  }
}
