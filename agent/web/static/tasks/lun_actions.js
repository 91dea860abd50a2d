// The buttons in a LUN's expanded row that resize or retire it, or the explanation of why they are not available.

import { button, h } from "../dom.js";
import { t } from "../strings.js";
import { commandText } from "../widgets/command.js";
import { taskAccess } from "./access.js";
import { resizeDialog } from "./dialogs.js";
import { retireDialog } from "./retire_dialog.js";

export class LunActions {
  #app;
  #access;
  #row = null;

  constructor(app) {
    this.#app = app;
    this.#access = taskAccess(app);
    this.resize = button(t("tasks.resize.open"), () => this.#start(resizeDialog), { class: "small" });
    this.retire = button(t("tasks.retire.open"), () => this.#start(retireDialog), { class: "small" });
    this.obstacle = h("span", { class: "muted" });
    this.element = h("p", { class: "lun-actions row-of-controls", hidden: true }, this.resize, this.retire, this.obstacle);
    /** Stop following changes. */
    this.close = this.#access.on("changed", () => this.#paint());
  }

  update(row) {
    this.#row = row;
    this.#paint();
  }

  #paint() {
    this.element.hidden = this.#row.kind !== "multipath.map";
    this.resize.hidden = !this.#access.allows("resize");
    this.retire.hidden = !this.#access.allows("retire");
    commandText(this.obstacle, this.#access.obstacle("retire"));
  }

  async #start(showDialog) {
    const task = await showDialog(this.#row);
    if (task !== null) this.#app.go("tasks", { task });
  }
}
