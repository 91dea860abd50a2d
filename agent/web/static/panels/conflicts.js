// Conflicts: sections that were changed on several nodes at once, each with its values and what to do about it.

import { get } from "../api.js";
import { Card } from "../conflicts/card.js";
import { h, keyed, text } from "../dom.js";
import { Finder } from "../finder.js";
import { keyName } from "../history/keys.js";
import { serially } from "../loaders.js";
import { lunNames } from "../names.js";
import { t } from "../strings.js";

export function mount(root, app) {
  return new Conflicts(root, app);
}

class Conflicts {
  #app;
  #names;
  #cards = new Map();
  #model = null;
  #wanted = "";

  constructor(root, app) {
    this.#app = app;
    this.#names = lunNames(app);
    root.classList.add("conflicts");
    this.summary = h("p", { class: "muted", role: "status" }, t("conflicts.loading"));
    this.what = h("p", { class: "muted prose" }, t("conflicts.what"));
    this.list = h("ul", { class: "conflict-list" });
    this.search = h("input", { type: "search", class: "search", placeholder: t("history.search"), "aria-label": t("history.search"), autocomplete: "off", spellcheck: "false" });
    this.finder = new Finder(app, this.search, () => this.#paint());
    this.search.addEventListener("input", () => this.#paint());
    this.controls = h("div", { class: "row-of-controls", role: "search", hidden: true }, this.search);
    root.append(h("div", { class: "panel-head" }, h("h1", {}, t("conflicts.title")), this.summary), this.what, this.controls, this.finder.element, this.list);
    app.conflicts.on("changed", () => this.#paint());
    app.conflicts.on("failed", app.failed);
    this.#names.on("changed", () => this.#paint());
    for (const kind of ["state", "me"]) app.live.on(kind, () => this.#paint());
    serially(() => this.#begin(), app.failed)();
  }

  show({ key = "" }) {
    this.#wanted = key;
    if (key) this.search.value = "";
    this.finder.follow();
    this.#paint();
  }

  unsaved() {
    return [...this.#cards.values()].some((card) => card.typing);
  }

  async #begin() {
    this.#model = (await get("/v1/options")).options;
    this.#paint();
  }

  #paint() {
    const found = this.#app.conflicts.value?.conflicts;
    if (!found || this.#model === null) return;
    const there = new Set(found.map(({ key }) => key));
    for (const [key, card] of this.#cards) if (!there.has(key) && !card.typing) this.#cards.delete(key);
    const locked = this.#app.me?.may_write === false || this.#app.live.state === "logged-out";
    const ended = [...this.#cards.keys()].filter((key) => !there.has(key)).map((key) => ({ key, ended: true }));
    keyed(this.list, [...found, ...ended], ({ key }) => key, ({ key }) => this.#card(key).element, (_, conflict) => {
      if (conflict.ended) this.#card(conflict.key).end(locked);
      else this.#card(conflict.key).update(conflict, locked);
    });
    const word = this.search.value.trim().toLowerCase();
    const fits = (key) => this.finder.means(key.replace(/^wwid\//, "")) || `${key} ${keyName(key, this.#names)}`.toLowerCase().includes(word);
    for (const [key, card] of this.#cards) card.element.hidden = !fits(key) && !card.typing;
    this.controls.hidden = found.length === 0 && !word;
    const summary = found.length ? t("conflicts.summary", { n: found.length }) : t("conflicts.none");
    text(this.summary, word ? `${summary} · ${t("history.found", { n: [...there].filter(fits).length })}` : summary);
    this.what.hidden = found.length === 0;
    if (this.#wanted) {
      this.#cards.get(this.#wanted)?.focus();
      this.#wanted = "";
    }
  }

  #card(key) {
    if (!this.#cards.has(key)) this.#cards.set(key, new Card({ app: this.#app, names: this.#names, model: this.#model, key, done: () => this.#app.conflicts.ask() }));
    return this.#cards.get(key);
  }
}
