// The fields that make a write a trial: the canaries and the soak time, with the dry run for that choice.

import { Problem } from "../api.js";
import { dryRunView } from "../configuration/tabs/preview.js";
import { fill, h, isolated } from "../dom.js";
import { compare, t } from "../strings.js";
import { messageView } from "../widgets/command.js";

const DEFAULT_SOAK_SECONDS = 120;
const MAX_SOAK_SECONDS = 86_400;

export class CanaryChoice {
  /** Whether the agent has accepted the dry run for the current canaries. A `change` event on the element announces a new value. */
  accepted = false;
  #dryRun;
  #generation = 0;

  /** `dryRun(query)` resolves to the response body of the write, or to the Problem that it was rejected with. */
  constructor(app, dryRun) {
    this.#dryRun = dryRun;
    const nodes = (app.nodes.value?.nodes ?? []).filter(({ state }) => state !== "left" && state !== "retired").map(({ node }) => node).sort(compare);
    this.boxes = nodes.map((node) => h("input", { type: "checkbox", value: node, on: { change: () => this.check() } }));
    this.soak = h("input", { type: "number", min: 1, max: MAX_SOAK_SECONDS, value: DEFAULT_SOAK_SECONDS, required: true, disabled: true });
    this.plan = h("div", { class: "answers trial-plan", tabindex: 0, role: "group", "aria-label": t("tasks.plan"), "aria-live": "polite" });
    this.element = h("div", { class: "canary-choice" },
      h("fieldset", {}, h("legend", {}, t("trial.choose")), this.boxes.map((box) => h("label", { class: "choice" }, box, isolated(box.value)))),
      h("label", { class: "choice" }, t("trial.soak"), this.soak), this.plan);
  }

  /** The query parameters for the write. There are none without a canary. */
  get query() {
    const canaries = this.boxes.filter(({ checked }) => checked).map(({ value }) => value);
    return canaries.length ? { canary: canaries.join(","), soak: this.soak.valueAsNumber } : {};
  }

  /** Show what the trial would do. */
  async check() {
    const { canary } = this.query;
    const generation = ++this.#generation;
    this.accepted = false;
    this.soak.disabled = !canary;
    fill(this.plan, canary && h("p", { class: "muted" }, t("tasks.plan.loading")));
    if (!canary) return;
    const result = await this.#dryRun({ canary });
    if (generation !== this.#generation) return;
    this.accepted = !(result instanceof Problem);
    fill(this.plan, result.trial && [h("p", {}, isolated(nodesText(result.trial))), h("p", {}, t("trial.automatic")), ...notesView(result.trial.notes)], dryRunView([result], { brief: true }));
    this.element.dispatchEvent(new Event("change", { bubbles: true }));
  }
}

export const nodesText = ({ canaries, held }) => t("trial.nodes", { canaries: canaries.join(", "), held: held.join(", ") || t("multipath.nobody") });

/** Render the agent's notes on what a trial cannot show. */
export const notesView = (notes) => notes.map((note) => h("p", { class: "muted" }, messageView(note, { lang: "en" })));
