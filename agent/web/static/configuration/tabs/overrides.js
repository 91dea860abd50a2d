// The Overrides tab: free-form text with its own digest, which the agent validates as the user types.

import { write } from "../../api.js";
import { h, text } from "../../dom.js";
import { createLoader } from "../../loaders.js";
import { t } from "../../strings.js";
import { messageText } from "../../widgets/command.js";
import { TextEditor } from "../../widgets/text_editor.js";
import { paintFindings } from "../option_form.js";

const DEBOUNCE_MS = 300;

export class OverridesTab {
  base = "";
  digest = null;
  #timer = 0;
  #onChange;
  #problems = [];

  constructor({ app, changed }) {
    this.#onChange = changed;
    this.editor = new TextEditor({ label: t("configuration.overrides"), changed: () => this.#onInput() });
    this.check = createLoader(() => this.#check(), (error) => this.#onCheckRejected(error));
    this.state = h("p", { class: "muted", role: "status" });
    this.findings = h("ul", { class: "faults" });
    this.element = h("div", { class: "part" }, h("p", { class: "muted prose" }, t("configuration.overrides-what")), this.findings, this.editor.element, this.state);
  }

  /** Whether the text differs from the loaded text. */
  get dirty() {
    return this.text !== this.base;
  }

  get text() {
    return this.editor.value;
  }

  /** The errors from the last validation. */
  get errors() {
    return this.#problems.filter(({ severity }) => severity === "error");
  }

  /** Move the caret to the first error. */
  focus() {
    this.editor.goTo(this.errors[0]?.line || 1, this.errors[0]?.column);
  }

  /** Set a new base text. The editor shows `edited`, which defaults to the user's text if there are unsaved changes. */
  rebase(base, digest, edited = this.dirty ? this.text : base) {
    this.base = base;
    this.digest = digest;
    this.editor.value = edited;
    this.check();
  }

  /** Discard the unsaved changes. */
  clear() {
    this.editor.value = this.base;
    this.check();
  }

  /** Show the problems for which the agent rejected the text. */
  showProblems(problems) {
    this.#problems = problems;
    this.editor.findings = problems;
  }

  /** `findings` apply to the overrides as a whole. Findings in the text are shown at their lines. */
  update(findings, locked) {
    paintFindings(this.findings, findings);
    this.editor.locked = locked;
  }

  #onInput() {
    this.#onChange();
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.check(), DEBOUNCE_MS);
  }

  /** Handle the agent's refusal to validate this text. Findings for an earlier text no longer apply. */
  #onCheckRejected(error) {
    this.showProblems([]);
    messageText(this.state, error.message, error.hint, error.steps);
    this.#onChange();
  }

  async #check() {
    const checked = this.text;
    const { problems } = checked.trim() === "" ? { problems: [] } : (await write("POST", "/v1/overrides/check", { text: checked })).body;
    if (checked !== this.text) return this.#onInput();
    this.#problems = problems;
    this.editor.findings = problems;
    messageText(this.state, checked.trim() === "" ? "" : problems.length ? t("configuration.lint-found", { n: problems.length }) : t("configuration.lint-clean"));
    this.#onChange();
  }
}
