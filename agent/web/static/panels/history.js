// The History panel: edits with their authors and reasons, newest first, the rollout of the latest edit, and reverting.

import { get, segment } from "../api.js";
import { attr, button, h, syncChildren, text, uniqueId } from "../dom.js";
import { HistoryEntry } from "../history/entry.js";
import { affectsHosts, authorLabel, keyName, shortEditId, summarizeEdit } from "../history/labels.js";
import { Rollout } from "../history/rollout.js";
import { createLoader, throttle } from "../loaders.js";
import { lunNames } from "../lun_names.js";
import { followLabels } from "../san/names.js";
import { compare, formatTime, t } from "../strings.js";
import { trialCards } from "../trials/cards.js";
import { messageText } from "../widgets/command.js";
import { LunSearch } from "../widgets/lun_search.js";

const PAGE_SIZE = 50;
const MAX_ENTRIES = 1000;
const THROTTLE_MS = 300;
const DEBOUNCE_MS = 150;
const RELOAD_EVENTS = ["edit", "late-edit", "conflict-opened", "conflict-resolved", "member-retired", "snapshot-taken", "resumed", "gap"];

export function mount(root, app) {
  return new History(root, app);
}

class History {
  #app;
  #names;
  #key = "";
  /** The lower-case search text, matched against an edit's author, reason, keys and time. */
  #searchText = "";
  #debounceTimer = 0;
  #linked = null;
  /** An edit that is older than all listed edits, but is shown at the top because the URL refers to it. */
  #pinnedEdit = null;
  #entries = [];
  #nextCursor = null;
  #views = new Map();
  #open = new Set();
  #visible = false;
  #loaded = false;

  constructor(root, app) {
    this.#app = app;
    this.#names = lunNames(app);
    this.#build(root);
    this.load = createLoader(() => this.#load(), (error) => this.#handleRejection(error), () => this.#visible);
    // Edits can arrive in bursts, and one response covers all of them.
    const throttledLoad = throttle(() => this.#visible && this.load(), THROTTLE_MS);
    for (const kind of RELOAD_EVENTS) app.live.on(kind, throttledLoad);
    this.#names.on("changed", () => this.#paint());
    followLabels(app, () => this.#paint());
  }

  show({ key = "", edit = "", q = "" }) {
    this.card.before(trialCards(this.#app).element);
    const keyChanged = key !== this.#key;
    this.#key = key;
    this.#searchText = q.trim().toLowerCase();
    if (document.activeElement !== this.search) this.search.value = key;
    this.lunSearch.follow();
    if (document.activeElement !== this.text) this.text.value = q;
    this.reset.hidden = !key && !q;
    if (edit) this.#open.add(edit);
    this.#linked = edit || null;
    if (keyChanged) {
      this.#entries = [];
      this.#nextCursor = null;
    }
    this.#visible = true;
    for (const view of this.#views.values()) view.active = true;
    this.newest.active = true;
    this.load().then(() => edit && this.#views.get(edit)?.element.scrollIntoView({ block: "nearest" }));
  }

  hide() {
    this.#visible = false;
    for (const view of this.#views.values()) view.active = false;
    this.newest.active = false;
  }

  // -- layout ----------------------------------------------------------------------------------------------------------

  #build(root) {
    root.classList.add("history");
    this.summary = h("p", { class: "muted", role: "status" }, t("history.loading"));
    this.newest = new Rollout(this.#app);
    this.newestLink = h("a", { href: "#/history" }, "");
    this.card = h("section", { class: "card newest", "aria-label": t("history.newest"), hidden: true },
      h("h2", {}, t("history.newest")), h("p", { class: "newest-what" }, this.newestLink), this.newest.element);
    const list = uniqueId("keys");
    this.keys = h("datalist", { id: list });
    this.search = h("input", { type: "search", class: "search", list, placeholder: t("history.search"), "aria-label": t("history.search"), autocomplete: "off", spellcheck: "false" });
    this.search.addEventListener("change", () => this.#filterByKey(this.search.value.trim()));
    this.lunSearch = new LunSearch(this.#app, this.search, () => {}, { all: true });
    this.text = h("input", { type: "search", class: "search", placeholder: t("history.text"), "aria-label": t("history.text"), autocomplete: "off", spellcheck: "false" });
    this.text.addEventListener("input", () => {
      clearTimeout(this.#debounceTimer);
      this.#debounceTimer = setTimeout(() => this.#applySearch(), DEBOUNCE_MS);
    });
    this.reset = button(t("history.reset"), () => this.#clear(), { class: "quiet", hidden: true });
    this.error = h("p", { class: "fault", role: "alert", hidden: true });
    const form = h("form", { class: "row-of-controls", role: "search", "aria-label": t("history.filters") }, this.search, this.keys, this.text, this.reset);
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.#filterByKey(this.search.value.trim());
    });
    this.list = h("ol", { class: "card openable", "aria-label": t("history.list"), hidden: true });
    this.more = button(t("history.older"), () => this.#loadOlder(), { hidden: true });
    root.append(h("div", { class: "panel-head" }, h("h1", {}, t("history.title")), this.summary), this.card, form, this.lunSearch.element, this.error, this.list, h("div", { class: "row-of-controls" }, this.more));
  }

  #filterByKey(key) {
    if (key !== this.#key) this.#app.go("history", { key, q: this.text.value });
  }

  /** Apply the search text. The search covers at most `MAX_ENTRIES` edits. */
  #applySearch() {
    clearTimeout(this.#debounceTimer);
    const words = this.text.value.trim().toLowerCase();
    if (words === this.#searchText) return;
    this.#searchText = words;
    this.reset.hidden = !this.#key && !words;
    this.#app.setParameters({ key: this.#key, q: this.text.value });
    this.#paint();
    if (words) this.load();
  }

  #clear() {
    this.text.value = "";
    this.#applySearch();
    this.search.value = "";
    this.lunSearch.follow();
    this.#filterByKey("");
    this.search.focus();
  }

  #matches(entry) {
    if (!this.#searchText || entry.edit === this.#linked) return true;
    const { edit, reason, keys, wall, changes } = entry;
    const haystack = [edit, authorLabel(entry), reason, ...changes.map(({ name }) => name), summarizeEdit(entry, this.#names), ...keys, wall, formatTime(wall)].join("\n").toLowerCase();
    return this.#searchText.split(/\s+/).every((word) => haystack.includes(word));
  }

  // -- loading ---------------------------------------------------------------------------------------------------------

  async #load() {
    const key = this.#key;
    const limit = this.#searchText ? MAX_ENTRIES : Math.min(MAX_ENTRIES, Math.max(PAGE_SIZE, this.#entries.length));
    const response = await get(`/v1/history?${new URLSearchParams({ limit, ...(key && { key }) })}`);
    if (key !== this.#key) {
      this.load();
      return;
    }
    const linked = this.#linked;
    if (linked !== null && !response.edits.some(({ edit }) => edit === linked)) {
      const linkedEntry = await get(`/v1/history/${segment(linked)}`);
      this.#open.add(linkedEntry.edit);
      if (!response.edits.some(({ edit }) => edit === linkedEntry.edit) && linked === this.#linked) {
        response.edits.unshift(linkedEntry);
        this.#pinnedEdit = linkedEntry.edit;
      }
    }
    this.error.hidden = true;
    this.#merge(response);
    this.#loaded = true;
    this.#paint();
  }

  /** Merge a response into the list. Older pages that were already loaded stay below it. */
  #merge({ edits, next }) {
    const last = edits.at(-1)?.edit;
    const index = this.#entries.findIndex(({ edit }) => edit === last);
    const listedEdits = new Set(edits.map(({ edit }) => edit));
    const older = next === null || index < 0 ? [] : this.#entries.slice(index + 1).filter(({ edit }) => !listedEdits.has(edit));
    if (!older.length) this.#nextCursor = next;
    this.#entries = [...edits, ...older];
  }

  async #loadOlder() {
    this.more.disabled = true;
    try {
      const key = this.#key;
      const response = await get(`/v1/history?${new URLSearchParams({ limit: PAGE_SIZE, cursor: this.#nextCursor, ...(key && { key }) })}`);
      if (key !== this.#key) return;
      const listedEdits = new Set(this.#entries.map(({ edit }) => edit));
      this.#entries = [...this.#entries, ...response.edits.filter(({ edit }) => !listedEdits.has(edit))];
      this.#nextCursor = response.next;
      this.#paint();
    } catch (error) {
      this.#app.showError(error);
    } finally {
      this.more.disabled = false;
    }
  }

  /** Show an unknown key or edit as a persistent error next to the filter, instead of as a notice. */
  #handleRejection(error) {
    if (!["not-found", "ambiguous-edit", "history-gone"].includes(error.code)) return this.#app.showError(error);
    this.#linked = null;
    messageText(this.error, error.message, error.hint);
    this.error.hidden = false;
    this.#loaded = true;
    this.#paint();
  }

  #paint() {
    if (!this.#loaded) return;
    const shown = this.#entries.filter((entry) => this.#matches(entry));
    syncChildren(this.list, shown, ({ edit }) => edit,
      (entry) => {
        const view = new HistoryEntry(this.#app, this.#names, entry, (edit, open) => this.#toggle(edit, open));
        this.#views.set(entry.edit, view);
        return view.element;
      },
      (_, entry) => {
        const view = this.#views.get(entry.edit);
        view.update(entry);
        view.open = this.#open.has(entry.edit);
      });
    const listedEdits = new Set(shown.map(({ edit }) => edit));
    for (const [edit, view] of this.#views) {
      if (listedEdits.has(edit)) continue;
      view.close();
      this.#views.delete(edit);
    }
    this.list.hidden = shown.length === 0;
    this.more.hidden = this.#nextCursor === null;
    const parts = [t(this.#nextCursor === null ? "history.summary" : "history.summary-more", { n: this.#entries.length })];
    if (this.#searchText) parts.push(t("history.found", { n: shown.length }));
    text(this.summary, parts.join(" · "));
    this.#paintKeys();
    this.#paintNewest();
  }

  #paintKeys() {
    const keys = [...new Set(this.#entries.flatMap((entry) => entry.keys))].sort(compare);
    syncChildren(this.keys, keys, (key) => key, (key) => h("option", { value: key }), (option, key) => attr(option, "label", keyName(key, this.#names)));
  }

  /** Show the rollout of the latest edit that affects hosts, unless a filter is active. */
  #paintNewest() {
    const newest = this.#key || this.#searchText ? undefined : this.#entries.find(({ edit, keys }) => edit !== this.#pinnedEdit && keys.some(affectsHosts));
    this.card.hidden = newest === undefined;
    if (newest === undefined) return;
    this.newest.edit = newest.edit;
    attr(this.newestLink, "href", this.#app.address("history", { edit: newest.edit }));
    text(this.newestLink, t("history.newest-what", { what: summarizeEdit(newest, this.#names), author: authorLabel(newest), edit: shortEditId(newest.edit) }));
  }

  #toggle(edit, open) {
    if (open) this.#open.add(edit);
    else this.#open.delete(edit);
    const view = this.#views.get(edit);
    if (view) view.open = open;
    this.#linked = null;
    this.#app.setParameters({ key: this.#key, q: this.text.value, edit: open ? edit : "" });
  }
}
