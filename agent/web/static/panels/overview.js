// The Overview: whether everything is all right, and if not, what is broken, who is affected and what to do. It never loads the matrix.

import { afterPaint, button, fill, h } from "../dom.js";
import { ProblemList } from "../overview/problems.js";
import { Summary } from "../overview/summary.js";
import { t } from "../strings.js";

export function mount(root, app) {
  return new Overview(root, app);
}

class Overview {
  listsProblems = true;
  #app;
  #visible = false;
  /** The parts that the verdict does not wait for: a promise once they are requested, and the object once they have loaded. */
  #loadingCards = null;
  #cards = null;

  constructor(root, app) {
    this.#app = app;
    root.classList.add("overview");
    this.summary = new Summary(app);
    this.problems = new ProblemList(app);
    this.activity = h("div", { class: "overview-activity" });
    this.side = h("div", { class: "overview-cards" });
    root.append(h("h1", { class: "visually-hidden" }, t("nav.overview")), this.summary.element, this.activity,
      h("div", { class: "overview-body" }, this.problems.element, this.side));
    app.headlines.on("changed", () => this.#paint());
    app.live.on("me", () => this.#paint());
  }

  show() {
    this.#visible = true;
    if (this.#app.headlines.state === null) this.#app.headlines.load();
    this.#cards?.show();
    this.#paint();
  }

  hide() {
    this.#visible = false;
    this.#cards?.hide();
  }

  #paint() {
    if (!this.#visible) return;
    const { headlines } = this.#app;
    this.summary.paint();
    this.problems.paint();
    if (headlines.state === null) return;
    this.#loadingCards ??= this.#loadCards();
  }

  async #loadCards() {
    await new Promise(afterPaint);
    performance.mark("overview-first-paint");
    try {
      const { Cards } = await this.#app.cardsModule();
      this.#cards = new Cards(this.#app, this.side, this.activity);
    } catch {
      fill(this.side, h("p", { class: "fault", role: "alert" }, t("overview.cards-failed"), " ", button(t("shell.reload"), () => location.reload())));
      return;
    }
    if (this.#visible) this.#cards.show();
  }
}
