// One conflict: each sibling value with its author, their common ancestor, and three ways to resolve it: accept the agent's merge,
// choose one value, or merge them by hand.

import { segment, write } from "../api.js";
import { findingsView } from "../configuration/findings.js";
import { compareOptions, mergeText } from "../configuration/merge.js";
import { OptionForm } from "../configuration/option_form.js";
import { removalsOf, removalsView, removesAnything } from "../configuration/removals.js";
import { textValue } from "../configuration/values.js";
import { attr, button, fill, h, isolated, syncChildren, text, uniqueId } from "../dom.js";
import { diffLines, diffView } from "../history/diff.js";
import { affectsHosts, authorLabel, keyName, TRIAL } from "../history/labels.js";
import { formatTime, t } from "../strings.js";
import { dialog } from "../widgets/dialog.js";
import { FormError } from "../widgets/form_error.js";
import { TextEditor } from "../widgets/text_editor.js";

const OVERRIDES = "overrides";
const MERGEABLE_KEYS = ["defaults", OVERRIDES, "wwid/", "storage/"];
const LINT_DEBOUNCE_MS = 300;

/** Return whether a key's values can be merged. For other keys, one value must be chosen. */
const isMergeable = (key) => MERGEABLE_KEYS.some((pattern) => key === pattern || (pattern.endsWith("/") && key.startsWith(pattern)));

export class ConflictCard {
  #app;
  #model;
  #conflict = null;
  #merge = null;
  #busy = false;
  #ended = false;
  #timer = 0;

  constructor({ app, names, model, key, done }) {
    const heading = uniqueId("conflict");
    const reason = uniqueId("reason");
    Object.assign(this, { key, names, done });
    this.#app = app;
    this.#model = model;
    this.title = isolated("", { id: heading });
    this.code = h("code", { class: "muted" }, key);
    this.trialState = h("p", { hidden: key !== TRIAL });
    this.table = h("table", { class: "plain values-table", "aria-labelledby": heading }, h("thead", {}, h("tr")), h("tbody"));
    this.error = new FormError();
    this.changeNotice = h("p", { class: "told-moved", role: "status", hidden: true }, t("conflicts.moved"));
    this.reason = h("input", { id: reason, type: "text", maxlength: 4096, autocomplete: "off", placeholder: t("configuration.reason-why") });
    this.keepAll = button(t("conflicts.keep-all"), () => this.#keepAll(), { class: "primary", "aria-describedby": heading });
    this.offer = h("p", { hidden: true }, this.keepAll, " ", t("conflicts.keep-all-what"));
    this.refusal = h("p", { class: "muted", hidden: true });
    this.open = button(t("conflicts.merge"), () => this.#startMerge(), { "aria-label": t("conflicts.merge-of", { name: key }) });
    this.resolve = button(t("conflicts.resolve"), () => this.#resolveMerge(), { class: "primary" });
    this.cancel = button(t("shell.cancel"), () => this.#closeMerge(), { class: "quiet" });
    this.editing = h("div", { class: "merge", hidden: true });
    this.element = h("li", { class: `card conflict${key === OVERRIDES ? " of-text" : ""}`, "aria-labelledby": heading, "data-key": key },
      h("header", {}, h("h2", {}, this.title), this.code, h("a", { href: app.address("history", { key }) }, t("conflicts.history"))),
      this.trialState, this.offer, this.refusal,
      h("div", { class: "scrolls" }, this.table), this.changeNotice, this.editing, this.error.element,
      h("div", { class: "row-of-controls" }, h("label", { class: "reason", for: reason }, t("configuration.reason"), this.reason), this.open, this.cancel, this.resolve));
    this.error.watch(this.element);
  }

  /** Whether there is an unsaved merge or reason. */
  get hasUnsavedInput() {
    return this.#merge !== null || this.reason.value !== "";
  }

  update(conflict, locked) {
    const before = this.#conflict;
    if (this.#ended) {
      this.#ended = false;
      text(this.changeNotice, t("conflicts.moved"));
    }
    this.#conflict = conflict;
    if (this.#merge && JSON.stringify(before?.siblings.map(({ dot }) => dot)) !== JSON.stringify(conflict.siblings.map(({ dot }) => dot))) {
      // Keep the user's input. The table shows the new siblings, and the merge resolves those.
      this.changeNotice.hidden = false;
    }
    this.locked = locked;
    this.#paint();
  }

  /** Mark the conflict as resolved by another user. The card stays until it is closed, so that unsaved input can still be read. */
  end(locked) {
    this.locked = locked;
    this.#ended = true;
    text(this.changeNotice, t("conflicts.ended"));
    this.changeNotice.hidden = false;
    this.#paint();
  }

  focus() {
    this.element.scrollIntoView({ block: "start" });
    (this.offer.hidden ? this.table.querySelector("button") : this.keepAll)?.focus();
  }

  // -- the values ------------------------------------------------------------------------------------------------------

  #paint() {
    const { key, siblings, ancestor } = this.#conflict;
    text(this.title, keyName(key, this.names));
    if (key === TRIAL) text(this.trialState, this.#conflict.trial_open ? t("conflicts.trial") : t("conflicts.trials-ended"));
    const columns = [{ id: "ancestor", sibling: null, index: -1 }, ...siblings.map((sibling, index) => ({ id: sibling.dot, sibling, index }))];
    const [head, body] = [this.table.tHead.rows[0], this.table.tBodies[0]];
    syncChildren(head, [{ id: "option" }, ...columns], ({ id }) => id, (column) => this.#head(column), (element, column) => column.sibling && this.#paintHead(element, column));
    const values = siblings.map(({ value }) => value);
    const rows = key === OVERRIDES ? [{ name: "text", siblingValues: values.map((value) => value?.text ?? ""), agreed: false }] : compareOptions(values);
    // Also list options that the ancestor had and that no sibling has.
    const removedRows = key === OVERRIDES ? [] : Object.keys(ancestor.value ?? {}).filter((name) => !rows.some((row) => row.name === name)).map((name) => ({ name, siblingValues: values.map(() => ""), agreed: true }));
    const items = [...rows, ...removedRows].map((row) => ({ ...row, columns, before: ancestor.known ? (ancestor.value?.[row.name] ?? "") : null, values }));
    if (!items.length || values.includes(null)) items.unshift({ name: "", siblingValues: values.map((value) => (value === null ? "gone" : "there")), agreed: false, columns, before: ancestor.known ? (ancestor.value === null ? "gone" : "there") : null, values });
    syncChildren(body, items, ({ name }) => name, ({ name }) => h("tr", {}, h("th", { scope: "row", class: name ? "mono" : "" }, key === OVERRIDES ? t("conflicts.text") : name || t("conflicts.section"))), (row, item) => this.#paintRow(row, item));
    this.#paintOffer();
    this.open.hidden = this.#merge !== null || !isMergeable(key) || this.locked || this.#ended;
    this.resolve.hidden = this.#merge === null || this.locked || this.#ended;
    this.cancel.hidden = this.#merge === null && !this.#ended;
    text(this.cancel, t(this.#ended ? "shell.close" : "shell.cancel"));
    this.editing.hidden = this.#merge === null;
    this.reason.disabled = this.locked;
    this.resolve.disabled = this.#busy;
    this.#merge?.update?.();
  }

  #paintOffer() {
    const { merge } = this.#conflict;
    this.offer.hidden = merge?.refusal !== null || this.#merge !== null || this.locked || this.#ended;
    this.keepAll.disabled = this.#busy;
    this.refusal.hidden = !merge?.refusal || !merge.draft || this.#ended;
    text(this.refusal, t("conflicts.not-mergeable", { reason: merge?.refusal ?? "" }));
  }

  #head({ id, sibling }) {
    if (id === "option") return h("td");
    if (sibling === null) return h("th", { scope: "col" }, h("strong", {}, t("conflicts.ancestor")), h("div", { class: "muted" }, t("conflicts.ancestor-what")));
    return h("th", { scope: "col" }, h("strong", {}), " ", h("span", { class: "effect" }, t("conflicts.in-effect")), h("div", { class: "muted" }), h("div", { class: "why" }),
      button(t("conflicts.take"), () => this.#choose(id), { class: "small" }));
  }

  #paintHead(element, { sibling }) {
    const [author, effect, when, why, take] = element.children;
    text(author, t("conflicts.at", { who: authorLabel(sibling) }));
    const isInEffect = sibling.winner && this.key !== TRIAL;
    effect.hidden = !isInEffect;
    text(when, formatTime(sibling.wall));
    text(why, sibling.reason ? t("conflicts.because", { reason: sibling.reason }) : "");
    attr(take, "aria-label", t("conflicts.take-of", { who: authorLabel(sibling), when: formatTime(sibling.wall) }));
    take.hidden = this.locked || this.#merge !== null || this.#ended;
    take.disabled = this.#busy;
    element.classList.toggle("winner", isInEffect);
  }

  #paintRow(row, { name, columns, siblingValues, before, agreed, values }) {
    row.classList.toggle("agreed", agreed && (before === null || siblingValues[0] === before));
    syncChildren(row, [{ id: "name" }, ...columns], ({ id }) => id, ({ id }) => (id === "name" ? row.firstElementChild : h("td")), (cell, { id, sibling, index }) => {
      if (id === "name") return;
      const value = sibling === null ? before : siblingValues[index];
      const labels = { gone: t("conflicts.gone"), there: t("conflicts.there") };
      const absent = sibling !== null && name !== "" && values[index] === null;
      const placeholder = value === null ? t("conflicts.not-known") : value === "" ? (absent ? "–" : t("configuration.not-set")) : null;
      const content = placeholder ?? (name === "" ? labels[value] : value);
      cell.classList.toggle("differs", this.key !== OVERRIDES && sibling !== null && before !== null && value !== before);
      attr(cell, "data-column", sibling === null ? t("conflicts.ancestor") : t("conflicts.at", { who: authorLabel(sibling) }));
      const fingerprint = JSON.stringify([content, before]);
      if (cell.dataset.fingerprint === fingerprint) return;
      cell.dataset.fingerprint = fingerprint;
      if (placeholder !== null) fill(cell, h("span", { class: "muted" }, placeholder));
      else if (this.key !== OVERRIDES || name === "") fill(cell, textValue(content));
      else fill(cell, diffView(sibling === null || before === null ? content.split("\n").map((line) => [" ", line]) : diffLines(before, content)));
    });
  }

  // -- resolving -------------------------------------------------------------------------------------------------------

  async #keepAll() {
    await this.#resolve({ dots: this.#conflict.siblings.map(({ dot }) => dot), merge: true });
  }

  async #choose(dot) {
    const dots = this.#conflict.siblings.map((sibling) => sibling.dot);
    const index = dots.indexOf(dot);
    await this.#resolve({ dots, take: index + 1 }, { isRemoval: this.#conflict.siblings[index].value === null });
  }

  async #resolveMerge() {
    const value = this.#merge.value();
    await this.#resolve({ dots: this.#conflict.siblings.map(({ dot }) => dot), value }, { isRemoval: value === null });
  }

  /** Ask the user if the dry run `preview` removes or disables something. Return the warnings that were shown, or null to cancel. */
  async #confirm(preview, isRemoval) {
    const removals = removalsOf(preview);
    // The dry run lists neither the defaults and the overrides, nor a removal that is already in effect.
    if (isRemoval && affectsHosts(this.key)) removals.removed = [...new Set([this.key, ...removals.removed])];
    if (!removesAnything(removals)) return [];
    const title = t("conflicts.sure");
    const content = [removalsView(removals, this.names), findingsView(preview.warnings)];
    const isConfirmed = await dialog({ title, content, action: t("conflicts.resolve"), cancel: t("shell.cancel"), danger: true });
    return isConfirmed ? preview.warnings : null;
  }

  async #resolve(body, { isRemoval = false } = {}) {
    this.#busy = true;
    this.error.hide();
    this.#paint();
    try {
      const path = `/v1/conflicts/${segment(this.key)}/resolve`;
      const request = { body: { ...body, reason: this.reason.value.trim() } };
      const shown = await this.#confirm((await write("POST", path, { ...request, dryRun: true })).body, isRemoval);
      if (shown === null) return;
      await write("POST", path, { ...request, shown });
      this.#merge = null;
      this.reason.value = "";
      this.#app.notice(t("conflicts.resolved", { name: keyName(this.key, this.names) }));
    } catch (problem) {
      this.#showRejection(problem);
    } finally {
      this.#busy = false;
      this.#paint();
      this.done();
    }
  }

  #showRejection(problem) {
    if (problem.status === undefined) throw problem;
    this.#merge?.showProblems?.(problem.problems);
    const causes = problem.problems.length ? problem.problems : [problem];
    const hints = causes.map(({ hint }) => hint).filter(Boolean).join("; ");
    const steps = causes.flatMap((cause) => cause.steps ?? []);
    this.error.show({ message: causes.map(({ message }) => message).join("; "), hint: hints, steps });
  }

  // -- merging ---------------------------------------------------------------------------------------------------------

  #startMerge() {
    this.#merge = this.key === OVERRIDES ? this.#mergeText() : this.#mergeOptions();
    this.editing.replaceChildren(h("h3", {}, t("conflicts.merge-title")), h("p", { class: "muted" }, t(this.key === OVERRIDES ? "conflicts.merge-what-text" : "conflicts.merge-what")), ...this.#merge.elements);
    this.changeNotice.hidden = true;
    this.#paint();
    this.#merge.focus();
  }

  #closeMerge() {
    this.#merge = null;
    if (this.#ended) this.reason.value = "";
    this.error.hide();
    this.changeNotice.hidden = true;
    this.editing.replaceChildren();
    this.#paint();
    if (this.#ended) this.done();
    else this.open.focus();
  }

  #mergeOptions() {
    const { siblings, merge } = this.#conflict;
    const values = siblings.map(({ value }) => value);
    const first = merge.draft;
    const scope = this.key.startsWith("wwid/") ? "wwid" : this.key.startsWith("storage/") ? first.type : "defaults";
    let merged = { ...first };
    let findings = [];
    const form = new OptionForm({
      model: this.#model[scope] ?? [], skip: ["type"],
      read: () => merged, before: () => first,
      write: (option, value) => {
        merged = { ...merged, [option]: value };
        if (value === "") delete merged[option];
        findings = findings.filter((finding) => finding.option !== option);
        form.update(findings, this.#busy);
      },
    });
    const disagreed = compareOptions(values).filter(({ agreed }) => !agreed).map(({ name }) => name);
    return {
      elements: [form.element],
      value: () => merged,
      focus: () => form.focus(disagreed.find((name) => name !== "type") ?? Object.keys(first)[0]),
      update: () => form.update(findings, this.#busy || this.locked),
      showProblems: (problems) => {
        findings = problems;
        form.update(findings, this.#busy);
      },
    };
  }

  /** Merge the siblings' texts line by line, one after another, with the ancestor as the base. */
  #mergeText() {
    const { siblings, ancestor } = this.#conflict;
    const base = ancestor.value?.text ?? "";
    const [first, ...others] = siblings;
    let merged = first.value?.text ?? "";
    for (const other of others) {
      merged = mergeText(base, merged, other.value?.text ?? "", { mine: t("conflicts.at", { who: authorLabel(first) }), theirs: t("conflicts.at", { who: authorLabel(other) }) }).text;
    }
    const editor = new TextEditor({ label: t("conflicts.merge-text"), changed: () => this.#lint(editor) });
    editor.value = merged;
    this.#lint(editor);
    return {
      elements: [editor.element],
      value: () => (editor.value.trim() === "" ? null : { text: editor.value }),
      focus: () => editor.area.focus(),
      showProblems: (problems) => (editor.findings = problems),
    };
  }

  #lint(editor) {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(async () => {
      const checked = editor.value;
      try {
        const { problems } = (await write("POST", "/v1/overrides/check", { text: checked })).body;
        if (checked === editor.value) editor.findings = problems;
      } catch (error) {
        this.#app.showError(error);
      }
    }, LINT_DEBOUNCE_MS);
  }
}
