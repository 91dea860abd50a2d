// The one line that every panel but the Overview shows while there is a problem: the worst one, as a link to the Overview.

import { attr, h, isolated, stateIcon, text } from "../dom.js";
import { sanSource } from "../san/source.js";
import { language, t } from "../strings.js";
import { describeProblem, paintTitle, SEVERITY_STATES } from "./text.js";
import { countsText, isNotable } from "./verdict.js";

export class ProblemLine {
  #app;
  #element;
  #san;
  #view = null;

  constructor(app, element) {
    this.#app = app;
    this.#element = element;
    this.#san = sanSource(app);
    this.icon = stateIcon("");
    this.title = isolated("", { class: "line-title" });
    this.more = h("span", { class: "line-more" });
    this.conflicts = h("a", { class: "line-conflicts", href: app.address("conflicts") });
    this.link = h("a", { class: "line-problem", href: app.address("overview") }, this.icon, this.title, " ", this.more, " ", h("span", { class: "line-go" }, t("nav.overview")));
    element.append(this.link, this.conflicts);
    for (const source of [app.headlines, app.conflicts, this.#san]) source.on("changed", () => this.paint());
  }

  /**
   * Follow the current panel. `view` is the panel's object, or null if it has failed to load.
   *
   * A view with `listsProblems` needs no line. While a view has `holdsLayout`, the line neither appears nor disappears, and the view must
   * call `paint()` afterwards.
   */
  follow(view) {
    this.#view = view;
    this.paint();
  }

  paint() {
    if (this.#view?.holdsLayout) return;
    const { headlines } = this.#app;
    const conflicts = this.#app.conflicts.value?.conflicts.length ?? 0;
    // The conflicts have their own link, which a worse problem cannot displace.
    const ofConflicts = conflicts > 0 ? headlines.problems.filter(({ code }) => code === "conflicts") : [];
    const worst = headlines.problems.find((problem) => isNotable(problem) && !ofConflicts.includes(problem));
    this.#element.hidden = Boolean(this.#view?.listsProblems) || (!worst && conflicts === 0);
    // The translation of a cause needs the names of its parts.
    this.#san.setNeeded(this, !this.#element.hidden && language !== "en" && Boolean(worst?.cause));
    this.conflicts.hidden = conflicts === 0;
    text(this.conflicts, t("overview.conflicts", { n: conflicts }));
    this.link.hidden = !worst;
    for (const styled of [this.#element, this.icon]) attr(styled, "data-state", SEVERITY_STATES[worst?.severity ?? "warning"]);
    if (!worst) return;
    const title = describeProblem(worst, headlines.causes.find(({ id }) => id === worst.cause), this.#san.value?.parts);
    paintTitle(this.title, title);
    const counts = countsText(headlines, { shown: [worst, ...ofConflicts] });
    text(this.more, counts && t("problem.more", { counts }));
  }
}
