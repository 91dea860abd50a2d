// LUNs that nodes have discovered but that are not allow-listed. The user can search, name and add them in bulk, or enter a WWID manually.

import { get } from "../../api.js";
import { attr, button, h, isolated, syncChildren, text, uniqueId } from "../../dom.js";
import { createLoader } from "../../loaders.js";
import { compare, formatSize, t } from "../../strings.js";
import { LunSearch } from "../../widgets/lun_search.js";
import { FormError } from "../../widgets/form_error.js";
import { WWID } from "../draft.js";

const RELOAD_EVENTS = ["lun", "cell", "cells", "node", "edit", "late-edit", "task-step", "more", "resumed", "gap"];
const MAX_ROWS = 200;
/** With more LUNs than this, the list starts collapsed, so that the allow-listed LUNs stay in view. */
const COLLAPSE_THRESHOLD = 10;

/** Insert a number into a name pattern. It replaces a run of `#`, zero-padded to that length, or is appended if there is none. */
export function numberedName(pattern, number) {
  const [hashes] = /#+/.exec(pattern) ?? [""];
  const digits = String(number).padStart(hashes.length, "0");
  return hashes ? pattern.replace(hashes, digits) : pattern + digits;
}

const arrayOf = ({ vendor, product }) => [vendor, product].filter(Boolean).join(" ");

export class DiscoveredLuns {
  #app;
  #draft;
  #luns = [];
  #selected = new Set();
  #names = new Map();
  #searchText = "";
  #active = false;
  #locked = true;
  #startedCollapsed = null;

  constructor({ app, draft }) {
    this.#app = app;
    this.#draft = draft;
    this.load = createLoader(async () => {
      this.#luns = (await get("/v1/luns/scan")).luns;
      this.#selectRequested();
      this.#paint();
    }, app.showError, () => this.#active);
    for (const kind of RELOAD_EVENTS) app.live.on(kind, () => this.#active && this.load());
    this.all = h("input", { type: "checkbox" });
    this.all.addEventListener("change", () => this.#selectAll(this.all.checked));
    this.body = h("tbody");
    this.table = h("div", { class: "scrolls" }, h("table", { class: "plain seen-table", "aria-label": t("configuration.seen") },
      h("thead", {}, h("tr", {}, h("td"), ["wwid", "alias", "array", "seen-on"].map((name) => h("th", { scope: "col" }, t(`configuration.column.${name}`))))), this.body));
    this.search = h("input", { type: "search", class: "search", placeholder: t("configuration.seen-find"), "aria-label": t("configuration.seen-find"), autocomplete: "off", spellcheck: "false" });
    this.search.addEventListener("input", () => {
      this.#searchText = this.search.value.toLowerCase();
      this.#paint();
    });
    this.lunSearch = new LunSearch(app, this.search, () => this.#paint());
    this.pattern = h("input", { type: "text", class: "pattern", placeholder: t("configuration.seen-pattern"), "aria-label": t("configuration.seen-pattern"), autocomplete: "off", spellcheck: "false", maxlength: 120 });
    this.pattern.addEventListener("input", () => this.#paint());
    this.name = button(t("configuration.seen-name"), () => this.#nameSelected());
    this.add = button("", () => this.#add(), { class: "primary" });
    this.limitNote = h("p", { class: "muted", hidden: true });
    this.title = h("h2", {}, "");
    this.none = h("p", { class: "muted" }, t("configuration.seen-none"));
    const wwid = uniqueId("wwid");
    const alias = uniqueId("alias");
    this.wwid = h("input", { id: wwid, type: "text", class: "mono", autocomplete: "off", spellcheck: "false", maxlength: 127, required: true });
    this.alias = h("input", { id: alias, type: "text", autocomplete: "off", spellcheck: "false", maxlength: 127 });
    this.manualError = new FormError();
    this.manualAdd = h("button", { type: "submit" }, t("configuration.add"));
    this.manualForm = h("form", { class: "add-form", "aria-label": t("configuration.add-typed") },
      h("label", { class: "field", for: wwid }, t("configuration.column.wwid"), this.wwid),
      h("label", { class: "field", for: alias }, t("configuration.column.alias"), this.alias), this.manualAdd, this.manualError.element);
    this.manualError.watch(this.manualForm);
    this.manualForm.addEventListener("submit", (event) => {
      event.preventDefault();
      this.#addManually();
    });
    this.toolbar = h("div", { class: "row-of-controls" }, this.search, h("label", { class: "pick" }, this.all, t("configuration.seen-all")));
    this.controls = h("div", { class: "row-of-controls" }, this.pattern, this.name, this.add);
    this.box = h("details", { class: "seen-box", open: true }, h("summary", {}, this.title), this.none, this.toolbar, this.lunSearch.element, this.table, this.limitNote, this.controls);
    this.element = h("section", { class: "card seen", "aria-label": t("configuration.seen") },
      this.box, h("details", {}, h("summary", {}, t("configuration.add-typed")), this.manualForm));
  }

  /** Whether the list is visible. It is only kept up to date while it is. */
  set active(active) {
    if (active && !this.#active) this.load();
    this.#active = active;
  }

  update(_, locked) {
    this.#locked = locked;
    this.#paint();
  }

  /** Whether there is a selection or input that is not in the draft yet. */
  get hasUnsavedInput() {
    return this.#selected.size > 0 || [...this.#names.values()].some(Boolean) || this.wwid.value !== "" || this.alias.value !== "";
  }

  /** Return the array and size of a LUN that is not in the matrix, or undefined if no node has discovered it. */
  lun(wwid) {
    const match = this.#luns.find((lun) => lun.wwid === wwid);
    return match && { array: arrayOf(match), size: match.size_bytes };
  }

  clear() {
    this.#names.clear();
    this.#selected.clear();
    this.manualForm.reset();
    this.pattern.value = "";
    this.#paint();
  }

  /** Select the LUNs in the URL parameter `select`, with which the result of a rescan links here. This happens only once. */
  #selectRequested() {
    const { select = "", ...others } = this.#app.parameters();
    if (!select || !this.#active) return;
    for (const wwid of select.split(" ")) this.#selected.add(wwid);
    this.#startedCollapsed = false;
    this.box.open = true;
    this.#app.setParameters(others);
  }

  #candidates() {
    return this.#luns.filter(({ wwid }) => this.#draft.get(WWID + wwid) === null && this.#draft.status(WWID + wwid) !== "removed");
  }

  #paint() {
    const candidates = this.#candidates();
    const matches = this.#matching(candidates);
    const candidateWwids = new Set(candidates.map(({ wwid }) => wwid));
    for (const wwid of this.#selected) if (!candidateWwids.has(wwid)) this.#selected.delete(wwid);
    text(this.title, candidates.length ? t("configuration.seen-title", { n: candidates.length }) : t("configuration.seen"));
    syncChildren(this.body, matches.slice(0, MAX_ROWS), ({ wwid }) => wwid, ({ wwid }) => this.#row(wwid), (row, lun) => this.#update(row, lun));
    this.toolbar.hidden = this.controls.hidden = candidates.length === 0;
    // Set the initial state only once. After that, the user decides.
    if (candidates.length && this.#startedCollapsed === null) this.box.open = !(this.#startedCollapsed = candidates.length > COLLAPSE_THRESHOLD);
    this.none.hidden = candidates.length > 0;
    this.table.hidden = matches.length === 0;
    this.limitNote.hidden = candidates.length === 0 || (matches.length > 0 && matches.length <= MAX_ROWS);
    text(this.limitNote, matches.length ? t("configuration.seen-more", { n: matches.length - MAX_ROWS }) : t("configuration.no-lun-fits"));
    const n = this.#selected.size;
    text(this.add, n ? t("configuration.seen-add", { n }) : t("configuration.seen-add-none"));
    this.add.disabled = this.#locked || n === 0;
    this.name.disabled = this.add.disabled || this.pattern.value.trim() === "";
    this.pattern.disabled = this.#locked;
    const shown = matches.slice(0, MAX_ROWS);
    this.all.checked = n > 0 && shown.every(({ wwid, retired }) => retired || this.#selected.has(wwid));
    this.all.indeterminate = n > 0 && !this.all.checked;
    this.all.disabled = this.#locked;
    for (const control of this.manualForm.elements) control.disabled = this.#locked;
  }

  #row(wwid) {
    const box = h("input", { type: "checkbox", "aria-label": t("configuration.seen-choose", { wwid }) });
    box.addEventListener("change", () => {
      if (box.checked) this.#selected.add(wwid);
      else this.#selected.delete(wwid);
      this.#paint();
    });
    const name = h("input", { type: "text", "aria-label": t("configuration.alias-of", { wwid }), placeholder: t("configuration.no-alias"), autocomplete: "off", spellcheck: "false", maxlength: 127 });
    name.addEventListener("input", () => {
      this.#names.set(wwid, name.value.trim());
      // Naming a LUN also selects it.
      if (name.value.trim()) this.#selected.add(wwid);
      this.#paint();
    });
    return h("tr", { "data-wwid": wwid }, h("td", {}, box), h("th", { scope: "row" }, h("code", { class: "wwid" }, wwid)), h("td", {}, name), h("td"), h("td", {}, isolated("")));
  }

  #update(row, { wwid, vendor, product, size_bytes: bytes, nodes, local, retired }) {
    const [choose, , alias, array, seenOn] = row.children;
    const name = this.#names.get(wwid) ?? "";
    if (alias.firstElementChild.value.trim() !== name) alias.firstElementChild.value = name;
    choose.firstElementChild.checked = this.#selected.has(wwid);
    choose.firstElementChild.disabled = alias.firstElementChild.disabled = this.#locked;
    text(array, [arrayOf({ vendor, product }), bytes && formatSize(bytes), local && t("configuration.seen-local"), retired && t("tasks.found.retired")].filter(Boolean).join(" · "));
    const nodeTexts = Object.entries(nodes).sort(([a], [b]) => compare(a, b)).map(([node, { paths }]) => t("configuration.seen-paths", { node, n: paths }));
    text(seenOn.firstElementChild, nodeTexts.join(", "));
    attr(row, "data-chosen", this.#selected.has(wwid));
  }

  /** Return the LUNs that match the search, plus the row that has the focus. */
  #matching(candidates) {
    const words = this.#searchText.split(/\s+/).filter(Boolean);
    const haystack = (lun) => [lun.wwid, this.#names.get(lun.wwid), arrayOf(lun), ...Object.keys(lun.nodes)].join("\n").toLowerCase();
    return candidates.filter((lun) => this.lunSearch.matchesWwid(lun.wwid) || words.every((word) => haystack(lun).includes(word)) || document.activeElement?.closest("tr")?.dataset.wwid === lun.wwid);
  }

  /** Select or deselect all visible LUNs. A retired LUN can be selected only on its own. */
  #selectAll(all) {
    for (const { wwid, retired } of this.#matching(this.#candidates()).slice(0, MAX_ROWS)) {
      if (!all) this.#selected.delete(wwid);
      else if (!retired) this.#selected.add(wwid);
    }
    this.#paint();
  }

  /** Give each selected, unnamed LUN a numbered name, in list order. Names that are in use are skipped. */
  #nameSelected() {
    const pattern = this.pattern.value.trim();
    const usedNames = new Set([...this.#names.values(), ...[...this.#draft.document().values()].map(({ alias }) => alias)]);
    let n = 0;
    for (const { wwid } of this.#candidates().filter((lun) => this.#selected.has(lun.wwid) && !this.#names.get(lun.wwid))) {
      let name;
      do name = numberedName(pattern, (n += 1));
      while (usedNames.has(name));
      this.#names.set(wwid, name);
    }
    this.#paint();
  }

  #add() {
    for (const wwid of this.#selected) {
      const alias = this.#names.get(wwid) ?? "";
      this.#names.delete(wwid);
      this.#draft.put(WWID + wwid, alias ? { alias } : {});
    }
    this.#selected.clear();
    this.#paint();
  }

  #addManually() {
    const wwid = this.wwid.value.trim();
    const alias = this.alias.value.trim();
    this.manualError.hide();
    if (this.#draft.get(WWID + wwid) !== null) {
      this.manualError.show({ message: t("configuration.there-already", { name: wwid }) });
      return;
    }
    this.#draft.put(WWID + wwid, alias ? { alias } : {});
    this.manualForm.reset();
    this.wwid.focus();
  }
}
