// A text editor with line numbers. Findings are marked in the gutter and listed below the text as the user types.

import { attr, button, h, syncChildren, uniqueId } from "../dom.js";
import { t } from "../strings.js";
import { commandView, messageView } from "./command.js";

const SEVERITY_RANK = { error: 0, warning: 1, info: 2 };

/** The editor. Findings are `{severity, message, hint, line, column}`. A line that is 0 or missing refers to the whole text. */
export class TextEditor {
  #findings = [];
  #lineCount = 0;

  constructor({ label, changed }) {
    const list = uniqueId("findings");
    this.area = h("textarea", { class: "mono", "aria-label": label, "aria-describedby": list, spellcheck: "false", wrap: "off", autocomplete: "off", rows: 12 });
    this.gutter = h("div", { class: "gutter mono", "aria-hidden": "true" });
    this.list = h("ul", { class: "lint", id: list, "aria-live": "polite" });
    this.element = h("div", { class: "editor" }, h("div", { class: "editor-box" }, this.gutter, this.area), this.list);
    this.area.addEventListener("input", () => {
      this.#paintLineNumbers();
      changed(this.area.value);
    });
    this.area.addEventListener("scroll", () => this.#syncScroll());
    new ResizeObserver(() => this.#syncScroll()).observe(this.area);
  }

  get value() {
    return this.area.value;
  }

  /** Set the text only if it differs, so that the caret does not move while the user types. */
  set value(value) {
    if (this.area.value !== value) this.area.value = value;
    this.#paintLineNumbers();
  }

  set locked(locked) {
    this.area.readOnly = locked;
  }

  /** Show these findings. */
  set findings(findings) {
    this.#findings = [...findings].sort((a, b) => (a.line ?? 0) - (b.line ?? 0) || SEVERITY_RANK[a.severity] - SEVERITY_RANK[b.severity]);
    this.#paintMarks();
    syncChildren(this.list, this.#findings.map((finding, index) => ({ ...finding, id: `${finding.line ?? 0} ${finding.column ?? 0} ${finding.code} ${finding.message} ${index}` })), ({ id }) => id, (finding) => this.#item(finding));
    attr(this.area, "aria-invalid", this.#findings.some(({ severity }) => severity === "error") ? "true" : null);
  }

  /** Move the caret to a line and column. */
  goTo(line, column = 1) {
    const lines = this.area.value.split("\n");
    const start = lines.slice(0, line - 1).reduce((sum, previousLine) => sum + previousLine.length + 1, 0);
    const offset = Math.min(start + Math.max(column - 1, 0), start + (lines[line - 1]?.length ?? 0));
    this.area.focus();
    this.area.setSelectionRange(offset, offset);
    const height = parseFloat(getComputedStyle(this.area).lineHeight);
    if (Number.isFinite(height)) this.area.scrollTop = Math.max(0, (line - 4) * height);
    this.#syncScroll();
  }

  #item({ severity, message, unlocated_message: unlocated, hint, steps, line, column }) {
    const description = [h("span", { class: "visually-hidden" }, `${t(`configuration.severity.${severity}`)}: `), messageView(unlocated ?? message), hint ? commandView(hint, { class: "hint" }, { about: message, steps }) : null];
    const lineButton = line ? button(t("configuration.line", { line }), () => this.goTo(line, column), { class: "small quiet" }) : null;
    return h("li", { class: "finding", "data-severity": severity }, lineButton, h("span", {}, description));
  }

  #paintLineNumbers() {
    const lines = this.area.value.split("\n").length;
    if (lines !== this.#lineCount) {
      this.#lineCount = lines;
      syncChildren(this.gutter, Array.from({ length: lines }, (_, index) => index + 1), (line) => line, (line) => h("span", {}, String(line)));
      this.#paintMarks();
    }
    this.#syncScroll();
  }

  #paintMarks() {
    const worst = new Map();
    for (const { line, severity } of this.#findings) {
      if (line && !(SEVERITY_RANK[worst.get(line)] <= SEVERITY_RANK[severity])) worst.set(line, severity);
    }
    [...this.gutter.children].forEach((number, index) => {
      attr(number, "data-severity", worst.get(index + 1));
      const messages = this.#findings.filter(({ line }) => line === index + 1).map(({ message }) => message);
      attr(number, "title", messages.join("\n") || null);
    });
  }

  #syncScroll() {
    this.gutter.scrollTop = this.area.scrollTop;
  }
}
