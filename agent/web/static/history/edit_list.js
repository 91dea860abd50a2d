// The list of edits in the History panel. It remembers which edits are expanded, also while a filter hides them.

import { h, syncChildren } from "../dom.js";
import { t } from "../strings.js";
import { HistoryEntry } from "./entry.js";

export class EditList {
  element = h("ol", { class: "card openable", "aria-label": t("history.list"), hidden: true });
  #app;
  #names;
  #onToggle;
  #views = new Map();
  #expanded = new Set();

  /** `onToggle(edit, open)` is called when the user has expanded or collapsed an edit. */
  constructor(app, names, onToggle) {
    this.#app = app;
    this.#names = names;
    this.#onToggle = onToggle;
  }

  /** Whether the list is visible. Its entries send requests only while it is. */
  set active(active) {
    for (const view of this.#views.values()) view.active = active;
  }

  /** Expand an edit at the next `paint`. */
  expand(edit) {
    this.#expanded.add(edit);
  }

  scrollTo(edit) {
    this.#views.get(edit)?.element.scrollIntoView({ block: "nearest" });
  }

  paint(entries) {
    syncChildren(this.element, entries, ({ edit }) => edit, (entry) => this.#create(entry), (_, entry) => this.#update(entry));
    const listed = new Set(entries.map(({ edit }) => edit));
    for (const [edit, view] of this.#views) {
      if (listed.has(edit)) continue;
      view.close();
      this.#views.delete(edit);
    }
    this.element.hidden = entries.length === 0;
  }

  #create(entry) {
    const view = new HistoryEntry(this.#app, this.#names, entry, (edit, open) => this.#toggle(edit, open));
    this.#views.set(entry.edit, view);
    return view.element;
  }

  #update(entry) {
    const view = this.#views.get(entry.edit);
    view.update(entry);
    view.open = this.#expanded.has(entry.edit);
  }

  #toggle(edit, open) {
    if (open) this.#expanded.add(edit);
    else this.#expanded.delete(edit);
    const view = this.#views.get(edit);
    if (view) view.open = open;
    this.#onToggle(edit, open);
  }
}
