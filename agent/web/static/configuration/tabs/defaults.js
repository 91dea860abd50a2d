// The Defaults tab: a searchable form for the options that apply to all LUNs.

import { h } from "../../dom.js";
import { DEFAULTS } from "../draft.js";
import { OptionForm, paintFindings } from "../option_form.js";

export class DefaultsTab {
  constructor({ draft, model }) {
    this.form = new OptionForm({
      model, search: true, level: 2,
      read: () => draft.get(DEFAULTS), before: () => draft.base.get(DEFAULTS),
      write: (option, value) => draft.set(DEFAULTS, option, value),
    });
    this.findings = h("ul", { class: "faults" });
    this.element = h("div", { class: "part" }, this.findings, h("div", { class: "card" }, this.form.element));
  }

  update(findingsFor, locked) {
    paintFindings(this.findings, findingsFor(DEFAULTS).filter(({ option }) => !option));
    this.form.update(findingsFor(DEFAULTS), locked);
  }

  focus(_, option) {
    return this.form.focus(option);
  }
}
