// A form for the options of one section, generated from the option model. Each option has a control, help text and findings.

import { attr, button, h, syncChildren, text, uniqueId } from "../dom.js";
import { formatNumber, t, tOr } from "../strings.js";
import { commandView } from "../widgets/command.js";
import { findingView } from "./findings.js";

/** Describe the values that an option accepts. Numeric ranges are localized. */
export function valuesText({ form, values }) {
  if (form.control === "choice") return "";
  if (form.control === "lines") return t("configuration.takes-lines");
  if (form.control !== "number") return values;
  const unit = form.unit ? ` ${tOr(`configuration.unit.${form.unit}`, form.unit)}` : "";
  const range = t("configuration.takes-number", { low: formatNumber(form.low), high: formatNumber(form.high) }) + unit;
  return form.words.length ? t("configuration.takes-or", { words: form.words.join(", "), range }) : range;
}

/** The control for one option. `value` is "" if the option is not set. */
class Field {
  constructor(option, changed) {
    const id = uniqueId("option");
    const { name, form } = option;
    this.option = option;
    this.control = createControl(option, id);
    this.control.addEventListener(form.control === "choice" ? "change" : "input", () => changed(name, this.control.value));
    this.inEffect = h("p", { class: "help in-effect", id: `${id}-effect` });
    this.state = h("span", { class: "option-state" });
    this.help = h("p", { class: "help", id: `${id}-help` }, helpContent(option));
    this.findings = h("ul", { class: "faults", id: `${id}-faults` });
    attr(this.control, "aria-describedby", `${id}-effect ${id}-help ${id}-faults`);
    this.element = h("div", { class: `option option-${form.control}` },
      h("label", { for: id }, name), this.state, this.control, this.inEffect, this.help, this.findings);
  }

  /** `inherited` is the value in the defaults, if this section inherits one. `inEffect` describes the values on the nodes. */
  update(value, before, findings, locked, { inherited, inEffect }) {
    const isChoice = this.option.form.control === "choice";
    if (this.control.value !== value) {
      if (isChoice) fillChoices(this.control, this.option, value);
      this.control.value = value;
    }
    if (isChoice) text(this.control.options[0], unsetLabel(this.option, inherited));
    else attr(this.control, "placeholder", unsetLabel(this.option, inherited));
    text(this.inEffect, inEffect);
    this.control.disabled = locked;
    const changed = (this.changed = value !== before);
    this.element.classList.toggle("changed", changed);
    this.element.classList.toggle("set", value !== "");
    text(this.state, changed ? (before === "" ? t("configuration.was-not-set") : t("configuration.was", { value: truncate(before) })) : "");
    attr(this.control, "aria-invalid", findings.some(({ severity }) => severity === "error") ? "true" : null);
    // Omit a hint that only repeats the option's note.
    paintFindings(this.findings, findings.map((finding) => (finding.hint === this.option.note ? { ...finding, hint: "" } : finding)));
  }
}

const truncate = (value) => (value.length > 40 ? `${value.slice(0, 40)}…` : value);

/** Describe an option that is not set. multipath's own default is never shown, because the array and the host's files take precedence. */
function unsetLabel({ name, rendered, default: defaultValue }, inherited) {
  if (inherited !== undefined) return t("configuration.inherited", { value: inherited });
  if (rendered && name !== "alias") return t("configuration.depends-on-host");
  return defaultValue ? t("configuration.default", { value: defaultValue }) : t("configuration.not-set");
}

function createControl(option, id) {
  const { name, form } = option;
  const attributes = { id, name, autocomplete: "off", spellcheck: "false" };
  if (form.control === "choice") {
    const element = h("select", attributes);
    fillChoices(element, option, "");
    return element;
  }
  if (form.control === "lines") return h("textarea", { ...attributes, rows: 2, spellcheck: "true" });
  return h("input", { ...attributes, type: "text", inputmode: form.control === "number" && !form.words.length ? "numeric" : null });
}

/** Fill a select element with an option's choices. The current value is always included, even if the model does not list it. */
function fillChoices(element, { form }, value) {
  const words = value && !form.words.includes(value) ? [...form.words, value] : form.words;
  element.replaceChildren(h("option", { value: "" }), ...words.map((word) => h("option", { value: word }, word)));
}

function helpContent(option) {
  const parts = [valuesText(option), option.required && t("configuration.required"), option.since && t("configuration.since", { version: option.since })];
  const summary = parts.filter(Boolean).join(" · ");
  // Notes come from the agent and are in English.
  return [summary, summary && option.note ? " · " : "", option.note ? commandView(option.note, { lang: "en" }, { copy: false }) : null].filter(Boolean);
}

/** Update a list of findings (`{severity, message, hint}`). A finding for a conflict has an `href` that links to it. */
export function paintFindings(list, findings) {
  syncChildren(list, findings, ({ severity, message }) => `${severity} ${message}`,
    (finding) => findingView(finding, finding.href ? [" ", h("a", { href: finding.href }, t("configuration.to-conflict"))] : null));
}

/** One group of options. Options that are set are always visible, and the rest are collapsed below them. */
class OptionGroup {
  constructor(name, level) {
    this.head = h(`h${level}`, { class: "form-head" }, tOr(`configuration.group.${name}`, name));
    const label = this.head.textContent;
    this.set = h("div", { class: "options", role: "group", "aria-label": label });
    this.rest = h("div", { class: "options", role: "group" });
    this.restHead = h("summary", {});
    this.more = h("details", { class: "more-options" }, this.restHead, this.rest);
    this.element = h("section", { class: "option-part" }, this.head, this.set, this.more);
  }

  /** Arrange the fields (`{field, first}`) in the visible and collapsed lists. Fields that a search hides are not counted. */
  arrange(fields) {
    for (const [list, first] of [[this.set, true], [this.rest, false]]) syncChildren(list, fields.filter((entry) => entry.first === first), ({ field }) => field.option.name, ({ field }) => field.element);
    const shown = (first) => fields.filter((entry) => entry.first === first && !entry.field.element.hidden).length;
    // Show how many collapsed options were changed.
    const changed = fields.filter(({ first, field }) => !first && field.changed).length;
    text(this.restHead, [t("configuration.options-rest", { n: shown(false) }), changed && t("configuration.rest-changed", { n: changed })].filter(Boolean).join(" · "));
    attr(this.rest, "aria-label", `${this.head.textContent}: ${this.restHead.textContent}`);
    this.set.hidden = shown(true) === 0;
    this.more.hidden = shown(false) === 0;
    this.element.hidden = this.set.hidden && this.more.hidden;
  }
}

/**
 * The form for one section.
 *
 * `model` lists the section's options. `read()` returns the edited options and `before()` the saved ones, both as objects. `write(option,
 * value)` receives the user's input. `skip` lists options that are edited elsewhere. `level` is the heading level.
 *
 * For a LUN, `defaults()` returns the options that it inherits, and `inEffect(name)` describes an option's values on the nodes.
 */
export class OptionForm {
  #source;
  #fields = new Map();
  #groups = new Map();
  #searchText = "";
  #order = [];
  #isNew = true;

  constructor({ model, read, before, write, skip = [], search = false, level = 3, defaults = () => null, inEffect = () => "" }) {
    this.#source = { model: model.filter(({ name }) => !skip.includes(name)), read, before, write, skip, level, defaults, inEffect };
    this.none = h("p", { class: "muted", hidden: true }, t("configuration.no-option-fits"));
    this.list = h("div", { class: "option-parts" });
    this.element = h("div", { class: "option-form" });
    if (search) {
      this.search = h("input", { type: "search", class: "search", placeholder: t("configuration.find-option"), "aria-label": t("configuration.find-option"), autocomplete: "off", spellcheck: "false" });
      this.search.addEventListener("input", () => this.#setSearch(this.search.value));
      this.element.append(h("div", { class: "row-of-controls" }, this.search, button(t("configuration.unfold"), () => this.#setExpanded(true), { class: "small quiet" }), button(t("configuration.fold"), () => this.#setExpanded(false), { class: "small quiet" })));
    }
    this.element.append(this.none, this.list);
  }

  /** Update every control. `findings` are those of the section. If `locked` is true, the form is read-only. */
  update(findings, locked) {
    const { model, read, before, write, skip, defaults, inEffect } = this.#source;
    const [current, saved] = [read() ?? {}, before() ?? {}];
    const modelNames = new Set(model.map(({ name }) => name));
    const unknownNames = [...new Set([...Object.keys(current), ...Object.keys(saved)])].filter((name) => !modelNames.has(name) && !skip.includes(name)).sort();
    const options = [...model, ...unknownNames.map(unknownOption)];
    for (const option of options) {
      if (!this.#fields.has(option.name)) this.#fields.set(option.name, new Field(option, write));
      const { name } = option;
      const origin = name === "comment" ? { inEffect: "" } : { inherited: defaults()?.[name], inEffect: inEffect(name) };
      this.#fields.get(name).update(current[name] ?? "", saved[name] ?? "", findings.filter((finding) => finding.option === name), locked, origin);
    }
    // Options that are set in the saved configuration are always visible. Typing never moves a field.
    this.#order = options.map(({ name, group, required }) => ({ group, field: this.#fields.get(name), first: Boolean(required || name in saved || unknownNames.includes(name)) }));
    this.#arrange();
    // A form in which no option is set would otherwise open without a single field.
    if (this.#isNew && !this.#order.some(({ first }) => first)) this.list.querySelector("details")?.setAttribute("open", "");
    this.#isNew = false;
  }

  /** Focus the control of an option. */
  focus(name) {
    const field = this.#fields.get(name);
    if (!field) return false;
    if (this.search && field.element.hidden) this.#setSearch((this.search.value = ""));
    const details = field.element.closest("details");
    if (details) details.open = true;
    field.control.focus();
    return true;
  }

  #setSearch(words) {
    this.#searchText = words.toLowerCase().replaceAll("_", "-");
    this.#arrange();
    if (words) this.#setExpanded(true);
  }

  #setExpanded(open) {
    for (const { more } of this.#groups.values()) more.open = open;
  }

  #arrange() {
    const words = this.#searchText.split(/\s+/).filter(Boolean);
    for (const { field: { element, option } } of this.#order) {
      const haystack = `${option.name} ${option.note} ${option.values}`.toLowerCase();
      element.hidden = !words.every((word) => haystack.includes(word));
    }
    const groups = [...new Set(this.#order.map(({ group }) => group))];
    for (const group of groups) if (!this.#groups.has(group)) this.#groups.set(group, new OptionGroup(group, this.#source.level));
    syncChildren(this.list, groups, (group) => group, (group) => this.#groups.get(group).element, (_, group) => this.#groups.get(group).arrange(this.#order.filter((entry) => entry.group === group)));
    this.none.hidden = groups.some((group) => !this.#groups.get(group).element.hidden);
  }
}

/** Return a model for an option that this version does not know. The option is preserved, and the user can remove it. */
function unknownOption(name) {
  return { name, group: "unknown", form: { control: "text", words: [] }, values: "", default: "", since: "", note: "", required: false, strange: true };
}
