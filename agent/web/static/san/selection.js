// The card for the selected part: its state, whether it can be taken down, and its actions.

import { attr, button, h, isolated, stateIcon, text } from "../dom.js";
import { maintenanceText } from "../nodes/maintenance.js";
import { t } from "../strings.js";
import { canLabel, editLabels } from "./label_dialog.js";
import { endMaintenance, startMaintenance } from "./maintenance.js";
import { deadLunNote, isPort, partTitle, sanStateLabel, styleOf } from "./model.js";
import { reasonsText } from "./reasons.js";
import { StopAnswer } from "./stop_answer.js";
import { placeOf } from "./table.js";

export class Selection {
  #app;
  #model = null;
  #part = null;

  constructor(app, onClear) {
    this.#app = app;
    this.answer = new StopAnswer(app.live);
    this.prompt = h("p", { class: "muted" });
    this.title = isolated("");
    this.state = h("p", { class: "state" }, stateIcon("unknown"), h("span"));
    this.why = h("p");
    this.id = isolated("", { class: "mono muted" });
    this.place = isolated("", { class: "muted" });
    this.luns = h("a", { href: "#/multipath" });
    this.edit = button(t("san.label.edit"), () => this.#edit(), { class: "small" });
    this.incidents = h("a", { href: "#/incidents" }, t("search.incidents"));
    this.maintain = button("", () => this.#toggleMaintenance().catch(app.showError));
    this.window = isolated("", { class: "muted" });
    this.answer.verdict.after(this.maintain);
    this.content = h("div", { class: "san-selected", hidden: true },
      h("div", { class: "san-selected-head" }, h("h2", {}, this.title), button("×", onClear, { class: "quiet small", "aria-label": t("san.clear") })),
      h("div", { class: "san-facts" }, this.state, this.why, this.window, this.id, this.place), this.answer.element, h("div", { class: "row-of-controls" }, this.luns, this.incidents, this.edit));
    this.element = h("section", { class: "card san-selection", "aria-label": t("san.selection") }, this.prompt, this.content);
  }

  /** Show the part with this ID. "" shows a prompt. */
  update(model, id) {
    const part = model.get(id) ?? null;
    [this.#model, this.#part] = [model, part];
    this.answer.follow(part?.id ?? "");
    this.prompt.hidden = part !== null;
    this.content.hidden = part === null;
    attr(this.element, "data-selected", part !== null);
    text(this.prompt, id ? t("san.gone", { part: id }) : t("san.prompt"));
    if (part === null) return;
    text(this.title, partTitle(part));
    for (const styled of [this.state, this.state.firstElementChild]) attr(styled, "data-state", styleOf(part.state));
    text(this.state.lastElementChild, [sanStateLabel(part.state), part.state !== "unknown" && t("san.paths-down", { down: part.paths_down, n: part.paths }),
      model.maintenanceNote(model.linksOf(part.id)), part.maintenance && t("multipath.node-maintenance")].filter(Boolean).join(" · "));
    const reasons = reasonsText(model.reasonsOf(part));
    text(this.why, [reasons && t("san.reason", { reasons }), deadLunNote(part)].filter(Boolean).join(" "));
    text(this.id, part.port);
    text(this.place, isPort(part) ? placeOf(model, part).join(" · ") : "");
    attr(this.luns, "href", this.#app.address("multipath", { part: part.id }));
    text(this.luns, t("san.show-luns", { n: part.luns }));
    this.edit.hidden = !canLabel(part);
    attr(this.incidents, "href", this.#app.address("incidents", { range: "month", by: "part", q: part.id }));
    text(this.window, maintenanceText(part.maintenance));
    text(this.maintain, t(part.maintenance ? "san.maintenance.end" : "san.maintenance.start"));
    for (const control of [this.edit, this.maintain]) control.disabled = this.#app.me?.may_write === false;
  }

  /** Stop requesting the answer while the panel is hidden. */
  suspend() {
    this.answer.follow("");
  }

  async #toggleMaintenance() {
    const part = this.#part;
    if (part.maintenance) await endMaintenance(part);
    else if (!(await startMaintenance(part))) return;
    this.#app.notice(t(part.maintenance ? "nodes.maintenance.ended" : "nodes.maintenance.begun", { node: partTitle(part) }));
  }

  async #edit() {
    if (await editLabels(this.#model, this.#part)) this.#app.notice(t("san.label.saved"));
  }
}
