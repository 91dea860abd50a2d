// The LUNs tab: a table of allow-listed LUNs with inline alias and allow-list controls and expandable options, plus the discovered LUNs.

import { attr, button, h, isolated, syncChildren, text, uniqueId } from "../../dom.js";
import { stateLabel } from "../../multipath/cells.js";
import { compare, formatSize, orUnknown, t } from "../../strings.js";
import { LunSearch } from "../../widgets/lun_search.js";
import { RovingTabindex } from "../../widgets/roving_tabindex.js";
import { DEFAULTS, WWID } from "../draft.js";
import { ValuesInEffect } from "../in_effect.js";
import { OptionForm, paintFindings } from "../option_form.js";
import { DiscoveredLuns } from "./discovered_luns.js";

const PAGE_SIZE = 100;
const INLINE_OPTIONS = ["alias", "disable"];
const MAX_OPTIONS_SHOWN = 3;

export class LunsTab {
  #app;
  #draft;
  #model;
  #findingsFor = () => [];
  #locked = true;
  #rows = new Map();
  #open = new Set();
  #searchText = "";
  #limit = PAGE_SIZE;
  #sortCache = { base: null, count: 0, keys: [] };

  constructor({ app, draft, model, matrix }) {
    this.#app = app;
    this.#draft = draft;
    this.#model = model;
    this.matrix = matrix;
    this.discovered = new DiscoveredLuns({ app, draft });
    this.search = h("input", { type: "search", class: "search", placeholder: t("configuration.find-lun"), "aria-label": t("configuration.find-lun"), autocomplete: "off", spellcheck: "false" });
    this.search.addEventListener("input", () => this.#setSearch(this.search.value));
    this.lunSearch = new LunSearch(app, this.search, () => this.#paint());
    this.count = h("p", { class: "muted", role: "status" });
    this.body = h("tbody");
    this.tabStop = new RovingTabindex(this.body, ".lun-line");
    this.table = h("table", { class: "plain luns-table", role: "grid", "aria-label": t("configuration.luns") },
      h("thead", {}, h("tr", {}, ["lun", "array", "expected", "options", "listed"].map((name) => h("th", { scope: "col" }, t(`configuration.column.${name}`))), h("th", { scope: "col" }, h("span", { class: "visually-hidden" }, t("configuration.column.actions"))))),
      this.body);
    this.more = button(t("configuration.show-more"), () => this.#showMore(), { hidden: true });
    this.none = h("p", { class: "muted", hidden: true });
    this.element = h("div", { class: "part" }, this.discovered.element,
      h("div", { class: "row-of-controls" }, this.search, this.count), this.lunSearch.element, h("div", { class: "card scrolls" }, this.table), this.none, this.more);
  }

  update(findingsFor, locked) {
    this.#findingsFor = findingsFor;
    this.#locked = locked;
    this.discovered.update(findingsFor, locked);
    this.#paint();
  }

  /** Update the visible rows from the current matrix. */
  refresh() {
    for (const [key, row] of this.#rows) if (row.summary.isConnected) row.update(this.#matrixRow(key), this.#findingsFor(key), this.#locked, this.#open.has(key));
    this.tabStop.updateTabStop();
  }

  /** Scroll to a LUN and focus one of its options. */
  focus(key, option) {
    this.#setSearch((this.search.value = ""));
    const index = this.#visibleKeys().indexOf(key);
    if (index < 0) return false;
    if (index >= this.#limit) this.#limit = Math.ceil((index + 1) / PAGE_SIZE) * PAGE_SIZE;
    if (!INLINE_OPTIONS.includes(option)) this.#open.add(key);
    this.#paint();
    const row = this.#rows.get(key);
    row.summary.scrollIntoView({ block: "center" });
    if (!row.form?.focus(option)) row.alias.focus();
    return true;
  }

  #setSearch(words) {
    this.#searchText = words.toLowerCase();
    this.lunSearch.follow();
    this.#limit = PAGE_SIZE;
    this.#paint();
  }

  #showMore() {
    const first = this.#visibleKeys()[this.#limit];
    this.#limit += PAGE_SIZE;
    this.#paint();
    this.#rows.get(first)?.alias.focus();
  }

  /** Return all keys sorted by their saved alias, so that a row does not move while the user edits its alias. */
  #sortedKeys() {
    const { base } = this.#draft;
    const keys = this.#draft.keys(WWID);
    const { base: cachedBase, count } = this.#sortCache;
    if (cachedBase !== base || count !== keys.length) {
      const name = new Map(keys.map((key) => [key, (base.get(key) ?? this.#draft.get(key))?.alias ?? ""]));
      const byName = (a, b) => {
        const [x, y] = [name.get(a), name.get(b)];
        if (x === "" || y === "") return x === y ? (a < b ? -1 : 1) : x === "" ? 1 : -1; // LUNs without an alias come last, by WWID as plain text
        return compare(x, y);
      };
      this.#sortCache = { base, count: keys.length, keys: keys.sort(byName) };
    }
    return this.#sortCache.keys;
  }

  #visibleKeys() {
    const words = this.#searchText.split(/\s+/).filter(Boolean);
    // The focused row always stays visible. A renamed LUN matches both its old and its new alias.
    const matches = (key) => {
      if (this.#rows.get(key)?.has(document.activeElement)) return true;
      const lun = this.#matrixRow(key);
      const labels = [this.#draft.base.get(key), this.#draft.get(key)].flatMap((options) => [options?.alias, options?.comment]);
      const haystack = [key, ...labels, lun?.array, ...(lun?.expected ?? []), ...(lun?.storages ?? [])].join("\n").toLowerCase();
      return this.lunSearch.matchesWwid(key.slice(WWID.length)) || words.every((word) => haystack.includes(word));
    };
    return words.length ? this.#sortedKeys().filter(matches) : this.#sortedKeys();
  }

  #matrixRow(key) {
    const wwid = key.slice(WWID.length);
    return this.matrix.get(`multipath.map ${wwid}`) ?? this.discovered.lun(wwid);
  }

  #paint() {
    const keys = this.#visibleKeys();
    const shown = keys.slice(0, this.#limit);
    for (const key of this.#rows.keys()) if (!this.#draft.base.has(key) && !this.#draft.get(key)) this.#rows.delete(key);
    syncChildren(this.body, shown.flatMap((key) => (this.#open.has(key) ? [{ key }, { key, form: true }] : [{ key }])), ({ key, form }) => `${form ? "form " : ""}${key}`,
      ({ key, form }) => (form ? this.#row(key).details() : this.#row(key).summary),
      (_, { key, form }) => form || this.#row(key).update(this.#matrixRow(key), this.#findingsFor(key), this.#locked, this.#open.has(key)));
    const total = this.#draft.keys(WWID).length;
    text(this.count, keys.length === total ? t("configuration.luns-count", { n: total }) : t("configuration.luns-shown", { shown: keys.length, n: total }));
    this.table.parentElement.hidden = keys.length === 0;
    this.none.hidden = keys.length > 0;
    text(this.none, t(total ? "configuration.no-lun-fits" : "configuration.no-luns"));
    this.more.hidden = shown.length === keys.length;
    this.tabStop.updateTabStop();
  }

  #row(key) {
    if (!this.#rows.has(key)) {
      const toggle = () => {
        if (!this.#open.delete(key)) this.#open.add(key);
        this.#paint();
      };
      this.#rows.set(key, new LunRow({ key, app: this.#app, draft: this.#draft, model: this.#model, toggle }));
    }
    return this.#rows.get(key);
  }
}

/** One LUN: its table row, and the row below it that contains its options. */
class LunRow {
  constructor({ key, app, draft, model, toggle }) {
    const wwid = key.slice(WWID.length);
    this.key = key;
    this.app = app;
    this.draft = draft;
    this.model = model;
    this.form = null;
    this.needsValues = false;
    this.alias = h("input", { type: "text", class: "alias", "aria-label": t("configuration.alias-of", { wwid }), placeholder: t("configuration.no-alias"), autocomplete: "off", spellcheck: "false", maxlength: 127, id: uniqueId("alias") });
    this.alias.addEventListener("input", () => draft.set(key, "alias", this.alias.value.trim()));
    this.findings = h("ul", { class: "faults", id: uniqueId("faults") });
    attr(this.alias, "aria-describedby", this.findings.id);
    this.badge = h("span", { class: "change" });
    this.listed = h("input", { type: "checkbox", "aria-label": t("configuration.listed-of", { wwid }) });
    this.listed.addEventListener("change", () => draft.set(key, "disable", this.listed.checked ? "" : "1"));
    this.array = h("td", { "data-column": t("configuration.column.array") });
    this.state = h("span", { class: "state" }, h("span", { class: "mark", "aria-hidden": "true" }), h("span"));
    this.expected = isolated("");
    this.options = h("td", { class: "said-options", "data-column": t("configuration.column.options") });
    this.open = button(t("configuration.options"), toggle, { class: "small", "aria-expanded": "false", "aria-label": t("configuration.options-of", { wwid }) });
    this.remove = button(t("configuration.remove"), () => this.#remove(), { class: "small danger", "aria-label": t("configuration.remove-of", { name: wwid }) });
    this.undo = button(t("configuration.undo"), () => this.#undo(), { class: "small", "aria-label": t("configuration.undo-of", { name: wwid }) });
    this.summary = h("tr", { class: "lun-line", "data-wwid": wwid },
      h("th", { scope: "row" }, h("div", { class: "lun-id" }, this.alias, this.badge), h("code", { class: "wwid" }, wwid), this.findings),
      this.array, h("td", { "data-column": t("configuration.column.expected") }, this.state, h("div", { class: "muted" }, this.expected)), this.options,
      h("td", { "data-column": t("configuration.column.listed") }, this.listed),
      h("td", { class: "actions" }, h("div", { class: "row-of-controls" }, this.open, this.undo, this.remove)));
  }

  #remove() {
    this.draft.put(this.key, null);
    this.undo.focus();
  }

  #undo() {
    this.draft.revert(this.key);
    this.open.focus();
  }

  /** Return whether an element is inside the row or its options. */
  has(element) {
    return this.summary.contains(element) || Boolean(this.optionsRow?.contains(element));
  }

  /** Return the options row, creating it on first use. */
  details() {
    if (!this.optionsRow) {
      this.values = new ValuesInEffect(this.app, this.key.slice(WWID.length), () => this.needsValues, () => this.paintForm());
      this.form = new OptionForm({
        model: this.model, skip: INLINE_OPTIONS,
        defaults: () => this.draft.get(DEFAULTS), inEffect: (name) => this.values.describe(name),
        read: () => this.draft.get(this.key), before: () => this.draft.base.get(this.key),
        write: (option, value) => this.draft.set(this.key, option, value),
      });
      this.optionsRow = h("tr", { class: "lun-options" }, h("td", { colspan: 6 }, this.form.element));
    }
    return this.optionsRow;
  }

  update(lun, findings, locked, open) {
    const { draft, key } = this;
    const options = draft.get(key);
    const status = draft.status(key);
    const removed = options === null;
    if (this.alias.value.trim() !== (options?.alias ?? "")) this.alias.value = options?.alias ?? "";
    this.listed.checked = !removed && options.disable === undefined;
    this.alias.disabled = this.listed.disabled = locked || removed;
    attr(this.summary, "data-change", status || null);
    text(this.badge, status ? t(`configuration.${draft.unlists(key) ? "unlisted" : status}`) : "");
    const rowFindings = findings.filter(({ option }) => INLINE_OPTIONS.includes(option) || !option || !open);
    attr(this.alias, "aria-invalid", rowFindings.some(({ severity, option }) => severity === "error" && option === "alias") ? "true" : null);
    paintFindings(this.findings, rowFindings);
    text(this.array, orUnknown([lun?.array, lun?.size ? formatSize(lun.size) : ""].filter(Boolean).join(" · ")));
    const state = lun?.state ?? "unknown";
    this.state.hidden = !lun?.state;
    attr(this.state, "data-state", state);
    attr(this.state.firstElementChild, "data-state", state);
    text(this.state.lastElementChild, stateLabel(state));
    text(this.expected, lun?.expected?.join(", ") || "");
    const optionTexts = Object.entries(options ?? {}).filter(([name]) => !INLINE_OPTIONS.includes(name)).map(([name, value]) => `${name} ${value}`);
    const more = optionTexts.length - MAX_OPTIONS_SHOWN;
    text(this.options, [...optionTexts.slice(0, MAX_OPTIONS_SHOWN), more > 0 && t("configuration.more-options", { n: more })].filter(Boolean).join(" · ") || "–");
    attr(this.open, "aria-expanded", String(open));
    this.open.disabled = removed;
    this.remove.hidden = removed || locked;
    this.undo.hidden = !status || locked;
    if (open || this.optionsRow) {
      this.details();
      this.optionsRow.hidden = removed;
      this.paintForm = () => this.form.update(findings, locked);
      this.paintForm();
    }
    const neededValues = this.needsValues;
    this.needsValues = open && draft.base.has(key);
    if (this.needsValues && !neededValues) this.values.load();
  }
}
