// The dialog that retires a LUN. It shows the plan or the refusals of a dry run, and asks separately for each risk.
//
// A confirmation applies only to the plan that is shown. Whenever the plan is requested again, the confirmations are cleared.

import { button, fill, h } from "../dom.js";
import { t } from "../strings.js";
import { reasonField, startTask } from "./dialogs.js";
import { IgnoredNodes } from "./ignored_nodes.js";
import { checkbox, PlanPreview, textList } from "./plan.js";

const PATH = "/v1/tasks/retire";

/** Show the dialog. Return the ID of the new task, or null. */
export function retireDialog(lun) {
  return new RetireDialog(lun).show();
}

class RetireDialog {
  #lun;
  #preview = new PlanPreview(PATH, (plan, problem) => this.#onSettled(plan, problem));
  #dead = checkbox(t("tasks.retire.dead"), { name: "dead" });
  #ignored = new IgnoredNodes(t("tasks.retire.unknown-what"), (node) => t("tasks.retire.ignore", { node }));
  /** The checkboxes that the current plan requires, by name. */
  #confirmations = new Map();
  #confirmationList = h("div", { class: "task-confirmations", hidden: true });
  #reason = reasonField();

  constructor(lun) {
    this.#lun = lun;
    for (const control of [this.#dead.input, this.#ignored.element]) control.addEventListener("change", () => this.#loadPlan());
  }

  show() {
    this.#loadPlan();
    return startTask({
      path: PATH,
      preview: this.#preview,
      title: t("tasks.retire.title", { name: this.#lun.name }),
      content: [
        h("p", {}, t("tasks.retire.what")), this.#preview.element,
        h("p", {}, button(t("tasks.retire.again"), () => this.#loadPlan(), { class: "small" })),
        this.#dead.element, this.#ignored.element, this.#confirmationList, this.#reason.element,
      ],
      action: t("tasks.retire.do"),
      danger: true,
      isReady: () => this.#preview.plan !== null && [...this.#confirmations.values()].every(({ checked }) => checked),
      collect: () => ({
        ...this.#request(),
        confirmed_volumes: this.#confirmations.get("volumes")?.checked ? this.#preview.plan.inactive_volumes : [],
        lose_queued_writes: this.#confirmations.get("writes")?.checked ?? false,
        reason: this.#reason.input.value,
      }),
      onRefused: () => this.#loadPlan(),
    });
  }

  #request() {
    return { lun: this.#lun.id, dead: this.#dead.input.checked, ignore_nodes: this.#ignored.chosen };
  }

  #loadPlan() {
    this.#preview.load(this.#request());
  }

  #onSettled(plan, problem) {
    this.#ignored.offer(problem?.unknownNodes ?? []);
    this.#confirmations.clear();
    fill(this.#confirmationList, plan && [
      plan.inactive_volumes.length > 0 && this.#confirmContents(plan),
      this.#dead.input.checked && this.#confirmation("errors", t("tasks.retire.errors")),
      plan.needs_override && this.#confirmation("writes", t("tasks.retire.writes")),
    ]);
    this.#confirmationList.hidden = this.#confirmations.size === 0;
  }

  #confirmContents({ inactive_volumes: names, contents = {} }) {
    const risk = t(Object.keys(contents).length > 0 ? "shared.not-blank" : "shared.inactive-volumes");
    return this.#confirmation("volumes", risk, textList(names.map((name) => contents[name] ?? name)));
  }

  #confirmation(name, risk, details = null) {
    const { input, element } = checkbox(t(`tasks.retire.confirm.${name}`), { name });
    this.#confirmations.set(name, input);
    return h("div", { class: "task-confirmation" }, h("p", {}, risk), details, element);
  }
}
