// The card above the history that follows the rollout of one edit.

import { attr, h, text } from "../dom.js";
import { t } from "../strings.js";
import { authorLabel, shortEditId, summarizeEdit } from "./labels.js";
import { Rollout } from "./rollout.js";

export class NewestCard {
  element = h("section", { class: "card newest", "aria-label": t("history.newest"), hidden: true });
  #link = h("a", { href: "#/history" }, "");
  #app;
  #names;
  #rollout;

  constructor(app, names) {
    this.#app = app;
    this.#names = names;
    this.#rollout = new Rollout(app);
    this.element.append(h("h2", {}, t("history.newest")), h("p", { class: "newest-what" }, this.#link), this.#rollout.element);
  }

  /** Whether the card's panel is visible. The rollout is requested only while it is. */
  set active(active) {
    this.#rollout.active = active;
  }

  /** Show the rollout of an edit. Without one, hide the card. */
  paint(entry) {
    this.element.hidden = entry === undefined;
    if (entry === undefined) return;
    const { edit } = entry;
    this.#rollout.edit = edit;
    attr(this.#link, "href", this.#app.address("history", { edit }));
    const what = summarizeEdit(entry, this.#names);
    text(this.#link, t("history.newest-what", { what, author: authorLabel(entry), edit: shortEditId(edit) }));
  }
}
