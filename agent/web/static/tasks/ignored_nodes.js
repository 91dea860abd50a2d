// The consent to go on without nodes whose users of a LUN are unknown. Each node has a checkbox, which only the user sets.

import { h } from "../dom.js";
import { t } from "../strings.js";
import { checkbox } from "./plan.js";

export class IgnoredNodes {
  /** The checkbox for each node whose answer was unknown in any dry run. */
  #inputs = new Map();
  #label;

  /** `risk` explains the choice, and `label(node)` returns what the user confirms for one node. */
  constructor(risk, label) {
    this.#label = label;
    this.element = h("fieldset", { class: "task-choices", hidden: true },
      h("legend", {}, t("tasks.retire.unknown")), h("p", { class: "muted" }, risk));
  }

  /** The nodes that the user has chosen to ignore. */
  get chosen() {
    return [...this.#inputs].filter(([, input]) => input.checked).map(([node]) => node);
  }

  /** Add a checkbox for each of these nodes that has none. */
  offer(nodes) {
    for (const node of nodes.filter((name) => !this.#inputs.has(name))) {
      const { input, element } = checkbox(this.#label(node));
      this.#inputs.set(node, input);
      this.element.append(element);
      this.element.hidden = false;
    }
  }
}
