// The preview of a task in a dialog: the plan that a dry run returns, or the reasons why the agent refuses.

import { Problem, write } from "../api.js";
import { attr, fill, h, isolated, stateIcon } from "../dom.js";
import { t } from "../strings.js";
import { commandView, messageView } from "../widgets/command.js";

/** How long the agent may wait for the nodes to inspect a LUN. */
export const INSPECTION_MS = 30_000;

/** Render a list of texts from the agent, which are always in English. Return null if there are none. */
export const textList = (texts) => (texts.length ? h("ul", { class: "task-lines", lang: "en" }, texts.map((line) => h("li", {}, messageView(line)))) : null);

/** Create a checkbox with its label. Return `{input, element}`. */
export function checkbox(label, attributes = {}) {
  const input = h("input", { type: "checkbox", ...attributes });
  return { input, element: h("label", { class: "task-choice" }, input, isolated(label)) };
}

export class PlanPreview {
  /** The plan for the current input. null while it is loading or refused. */
  plan = null;
  #path;
  #onSettled;
  #latest = 0;
  #body = null;

  /** `onSettled(plan, problem)` is called when a dry run starts (with two nulls) and when it ends. */
  constructor(path, onSettled = () => {}) {
    this.#path = path;
    this.#onSettled = onSettled;
    this.element = h("div", { class: "task-plan", tabindex: 0, role: "group", "aria-label": t("tasks.plan"), "aria-live": "polite" });
    // The step of a refusal may have removed its cause.
    this.element.addEventListener("pathmesh:step-closed", () => this.load(this.#body));
  }

  /** Request the plan for a request body. The response to an earlier body is ignored. */
  async load(body) {
    const number = ++this.#latest;
    this.#body = body;
    this.#show(null, null, h("p", { class: "muted" }, t("tasks.plan.loading")));
    try {
      const { plan } = (await write("POST", this.#path, { body, dryRun: true, waitsMs: INSPECTION_MS })).body;
      if (number === this.#latest) this.#show(plan, null, planView(plan));
    } catch (error) {
      if (!(error instanceof Problem)) throw error;
      if (number === this.#latest) this.#show(null, error, refusalView(error));
    }
  }

  #show(plan, problem, content) {
    this.plan = plan;
    fill(this.element, content);
    attr(this.element, "data-result", plan ? "plan" : problem ? "refused" : "loading");
    this.#onSettled(plan, problem);
    this.element.dispatchEvent(new Event("change", { bubbles: true })); // the dialog checks again whether it can be confirmed
  }
}

function planView({ nodes, risks }) {
  // Nodes with the same steps share one section, so that the plan for a large cluster stays short.
  const groups = Map.groupBy(nodes, ({ actions, users }) => JSON.stringify([actions, users]));
  return [
    risks.length > 0 && problemList("degraded", risks),
    ...[...groups.values()].map((group) => h("section", {},
      h("h3", {}, isolated(group.map(({ node }) => node).join(", "))),
      group[0].users.length > 0 && h("div", { class: "fault" }, h("p", {}, t("tasks.plan.users")), textList(group[0].users)),
      textList(group[0].actions))),
  ];
}

function refusalView(problem) {
  const isRefusal = problem.status >= 400 && problem.status < 500;
  return [h("h3", {}, t(isRefusal ? "tasks.plan.refused" : "tasks.plan.failed")), problemList("failed", problem.problems.length ? problem.problems : [problem])];
}

function problemList(state, problems) {
  return h("ul", { class: "problems" }, problems.map(({ message, hint, steps }) => h("li", { "data-state": state }, stateIcon(state),
    h("div", { lang: "en" }, messageView(message), hint ? commandView(hint, { class: "problem-hint" }, { about: message, steps }) : null))));
}
