// The filters of the History panel: a key of the configuration, which the agent applies, and a search text, which the page applies.

import { attr, button, h, syncChildren, uniqueId } from "../dom.js";
import { compare, formatTime, t } from "../strings.js";
import { LunSearch } from "../widgets/lun_search.js";
import { authorLabel, keyName, summarizeEdit } from "./labels.js";

const DEBOUNCE_MS = 150;

function searchField(label, attributes = {}) {
  const common = { type: "search", class: "search", autocomplete: "off", spellcheck: "false" };
  return h("input", { ...common, placeholder: label, "aria-label": label, ...attributes });
}

export class HistoryFilters {
  /** The search text in lower case. */
  searchText = "";
  #key = "";
  #app;
  #names;
  #onSearch;
  #debounceTimer = 0;
  #suggestions = h("datalist", { id: uniqueId("keys") });
  #keyField = searchField(t("history.search"), { list: this.#suggestions.id });
  #textField = searchField(t("history.text"));
  #reset = button(t("history.reset"), () => this.#clear(), { class: "quiet", hidden: true });
  #lunSearch;

  /** `onSearch` is called when the user has changed the search text. Another key is a navigation instead. */
  constructor(app, names, onSearch) {
    this.#app = app;
    this.#names = names;
    this.#onSearch = onSearch;
    this.#keyField.addEventListener("change", () => this.#applyKey());
    this.#lunSearch = new LunSearch(app, this.#keyField, () => {}, { all: true });
    this.#textField.addEventListener("input", () => {
      clearTimeout(this.#debounceTimer);
      this.#debounceTimer = setTimeout(() => this.#applySearch(), DEBOUNCE_MS);
    });
    const form = h("form", { class: "row-of-controls", role: "search", "aria-label": t("history.filters") });
    form.append(this.#keyField, this.#suggestions, this.#textField, this.#reset);
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.#applyKey();
    });
    this.elements = [form, this.#lunSearch.element];
  }

  /** The filters as parameters of the URL. */
  get parameters() {
    return { key: this.#key, q: this.#textField.value };
  }

  get isActive() {
    return Boolean(this.#key || this.searchText);
  }

  /** Take the filters from the URL. */
  show(key, q) {
    this.#key = key;
    this.searchText = q.trim().toLowerCase();
    this.#keyField.value = key;
    this.#lunSearch.follow();
    this.#textField.value = q;
    this.#reset.hidden = !key && !q;
  }

  /** Return whether each word of the search text occurs in an edit's ID, author, reason, keys or time. */
  matches(entry) {
    if (!this.searchText) return true;
    const { edit, reason, keys, wall, changes } = entry;
    const subjects = [...changes.map(({ name }) => name), summarizeEdit(entry, this.#names), ...keys];
    const haystack = [edit, authorLabel(entry), reason, ...subjects, wall, formatTime(wall)].join("\n").toLowerCase();
    return this.searchText.split(/\s+/).every((word) => haystack.includes(word));
  }

  /** Offer the keys of these edits as completions. */
  suggestKeys(entries) {
    const keys = [...new Set(entries.flatMap((entry) => entry.keys))].sort(compare);
    const create = (key) => h("option", { value: key });
    const update = (option, key) => attr(option, "label", keyName(key, this.#names));
    syncChildren(this.#suggestions, keys, (key) => key, create, update);
  }

  /** Whether the user has left the panel. Its fields still report a change then, which must not alter the next panel's address. */
  get #isHidden() {
    return !this.#keyField.checkVisibility();
  }

  #applyKey() {
    if (this.#isHidden) return;
    const key = this.#keyField.value.trim();
    if (key !== this.#key) this.#app.go("history", { ...this.parameters, key });
  }

  #applySearch() {
    clearTimeout(this.#debounceTimer);
    const searchText = this.#textField.value.trim().toLowerCase();
    if (searchText === this.searchText || this.#isHidden) return;
    this.searchText = searchText;
    this.#reset.hidden = !this.isActive;
    this.#app.setParameters(this.parameters);
    this.#onSearch();
  }

  #clear() {
    this.#textField.value = "";
    this.#applySearch();
    this.#keyField.value = "";
    this.#lunSearch.follow();
    this.#applyKey();
    this.#keyField.focus();
  }
}
