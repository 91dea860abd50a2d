// The Conflicts panel: sections that were changed concurrently on several nodes, each with its values and the actions that resolve it.

import { get } from "../api.js";
import { ConflictCard } from "../conflicts/card.js";
import { h, syncChildren, text } from "../dom.js";
import { loadingNote } from "../freshness.js";
import { keyName } from "../history/labels.js";
import { createLoader } from "../loaders.js";
import { lunNames } from "../lun_names.js";
import { t } from "../strings.js";
import { LunSearch } from "../widgets/lun_search.js";

export function mount(root, app) {
  return new Conflicts(root, app);
}

class Conflicts {
  #app;
  #names;
  #cards = new Map();
  #model = null;
  #focusKey = "";

  constructor(root, app) {
    this.#app = app;
    this.#names = lunNames(app);
    root.classList.add("conflicts");
    this.summary = h("p", { class: "muted", role: "status" }, loadingNote());
    this.explanation = h("p", { class: "muted prose" }, t("conflicts.what"));
    this.list = h("ul", { class: "conflict-list" });
    this.search = h("input", { type: "search", class: "search", placeholder: t("history.search"), "aria-label": t("history.search"), autocomplete: "off", spellcheck: "false" });
    this.lunSearch = new LunSearch(app, this.search, () => this.#paint());
    this.search.addEventListener("input", () => this.#paint());
    this.controls = h("div", { class: "row-of-controls", role: "search", hidden: true }, this.search);
    root.append(h("div", { class: "panel-head" }, h("h1", {}, t("conflicts.title")), this.summary), this.explanation, this.controls, this.lunSearch.element, this.list);
    app.conflicts.on("changed", () => this.#paint());
    app.conflicts.on("failed", app.showError);
    this.#names.on("changed", () => this.#paint());
    for (const kind of ["state", "me"]) app.live.on(kind, () => this.#paint());
    createLoader(() => this.#loadModel(), app.showError)();
  }

  show({ key = "" }) {
    this.#focusKey = key;
    if (key) this.search.value = "";
    this.lunSearch.follow();
    this.#paint();
  }

  unsaved() {
    return [...this.#cards.values()].some((card) => card.hasUnsavedInput);
  }

  async #loadModel() {
    this.#model = (await get("/v1/options")).options;
    this.#paint();
  }

  #paint() {
    const conflicts = this.#app.conflicts.value?.conflicts;
    if (!conflicts || this.#model === null) return;
    const openKeys = new Set(conflicts.map(({ key }) => key));
    for (const [key, card] of this.#cards) if (!openKeys.has(key) && !card.hasUnsavedInput) this.#cards.delete(key);
    const locked = this.#app.me?.may_write === false || this.#app.live.state === "logged-out";
    const ended = [...this.#cards.keys()].filter((key) => !openKeys.has(key)).map((key) => ({ key, ended: true }));
    syncChildren(this.list, [...conflicts, ...ended], ({ key }) => key, ({ key }) => this.#card(key).element, (_, conflict) => {
      if (conflict.ended) this.#card(conflict.key).end(locked);
      else this.#card(conflict.key).update(conflict, locked);
    });
    const word = this.search.value.trim().toLowerCase();
    const matches = (key) => this.lunSearch.matchesWwid(key.replace(/^wwid\//, "")) || `${key} ${keyName(key, this.#names)}`.toLowerCase().includes(word);
    for (const [key, card] of this.#cards) card.element.hidden = !matches(key) && !card.hasUnsavedInput;
    this.controls.hidden = conflicts.length === 0 && !word;
    const summary = conflicts.length ? t("conflicts.summary", { n: conflicts.length }) : t("conflicts.none");
    text(this.summary, word ? `${summary} · ${t("history.found", { n: [...openKeys].filter(matches).length })}` : summary);
    this.explanation.hidden = conflicts.length === 0;
    if (this.#focusKey) {
      this.#cards.get(this.#focusKey)?.focus();
      this.#focusKey = "";
    }
  }

  #card(key) {
    if (!this.#cards.has(key)) this.#cards.set(key, new ConflictCard({ app: this.#app, names: this.#names, model: this.#model, key, done: () => this.#app.conflicts.reload() }));
    return this.#cards.get(key);
  }
}
