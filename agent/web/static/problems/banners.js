// The banners of the cluster's problems, as `pathmesh status` lists them: the worst ones, and the others on request.

import { attr, h, isolated, stateIcon, syncChildren, text } from "../dom.js";
import { isListedPart } from "../san/causes.js";
import { sanSource } from "../san/source.js";
import { language, t } from "../strings.js";
import { describeProblem, durationText, impactText, nextStep, SEVERITY_STATES } from "./text.js";

/** More banners would push the panel off the screen. */
const MAX_BANNERS = 3;
const NARROW_SCREEN = matchMedia("(width < 640px)");

/** The page has one instance, which moves to the current panel. */
export class ProblemBanners {
  #app;
  #san;
  #view = null;

  constructor(app) {
    this.#app = app;
    this.#san = sanSource(app);
    this.worst = h("div", { class: "banner-list" });
    this.summary = h("summary");
    this.others = h("div", { class: "banner-list" });
    this.omitted = h("p", { class: "muted" });
    this.folded = h("details", {}, this.summary, this.others, this.omitted);
    this.element = h("div", { class: "banners", hidden: true }, this.worst, this.folded);
    for (const source of [app.headlines, this.#san]) source.on("changed", () => this.paint());
    NARROW_SCREEN.addEventListener("change", () => this.paint());
  }

  /**
   * Move the banners below the heading of a panel. `view` is the panel's object, or null if it has failed to load.
   *
   * Unless the view has `showsWarnings`, the banners appear only while there is an error. While it has `holdsLayout`, they do not change,
   * and the view must call `paint()` afterwards.
   */
  moveTo(section, view) {
    this.#view = view;
    if (!section.contains(this.element)) section.querySelector(".panel-head").after(this.element);
    this.paint();
  }

  paint() {
    if (this.#view?.holdsLayout) return;
    const { headlines } = this.#app;
    const showsWarnings = this.#view?.showsWarnings ?? false;
    const problems = showsWarnings || headlines.count("error") > 0 ? headlines.problems : [];
    // Of the notes, only a cause gets a banner: its part is down for maintenance.
    const notable = problems.filter(({ severity, cause }) => severity !== "info" || cause !== null);
    const worst = notable.slice(0, showsWarnings && !NARROW_SCREEN.matches ? MAX_BANNERS : 1);
    const others = problems.filter((problem) => !worst.includes(problem));
    // The translation of a cause needs the names of its parts.
    this.#san.setNeeded(this, language !== "en" && problems.some(({ cause }) => cause !== null));

    this.element.hidden = problems.length === 0;
    attr(this.worst, "aria-live", worst[0]?.severity === "error" ? "assertive" : "polite");
    this.#paintList(this.worst, worst);
    this.#paintList(this.others, others);
    this.folded.hidden = others.length === 0;
    text(this.summary, foldedText(headlines, worst));
    const omitted = Object.values(headlines.omitted).reduce((sum, n) => sum + n, 0);
    this.omitted.hidden = omitted === 0;
    text(this.omitted, t("banner.omitted", { n: omitted }));
  }

  #paintList(parent, problems) {
    syncChildren(parent, problems, ({ id }) => id, createBanner, (banner, problem) => this.#paintBanner(banner, problem));
  }

  #paintBanner(banner, problem) {
    const { causes, generated } = this.#app.headlines;
    const cause = causes.find(({ id }) => id === problem.cause);
    const [icon, lines, link] = banner.children;
    const [title, original, facts, step] = lines.children;
    const [severity, , duration, impact] = facts.children;
    for (const styled of [banner, icon]) attr(styled, "data-state", SEVERITY_STATES[problem.severity]);
    const description = describeProblem(problem, cause, this.#san.value?.parts);
    paintWords(title, description);
    text(original, description.original);
    text(severity, t(`configuration.severity.${problem.severity}`));
    text(duration, durationText(problem, generated));
    text(impact, impactText(problem));
    step.hidden = !problem.hint;
    paintWords(step.lastElementChild, nextStep(problem));
    link.hidden = !cause?.parts.length;
    attr(link, "href", this.#app.address("san", { part: cause?.parts.find(isListedPart) }));
  }
}

/** Create a banner: what happened, since when and to whom, and what to do. */
function createBanner({ id }) {
  // A screen reader must not announce each new duration.
  const facts = h("span", { class: "banner-facts" }, h("span"), " ", h("code", {}, id), h("span", { "aria-live": "off" }), isolated(""));
  const step = h("span", { class: "banner-step" }, t("multipath.hint", { hint: "" }), isolated(""));
  const lines = h("div", { class: "banner-lines" }, isolated("", { class: "banner-title" }), isolated("", { lang: "en" }), facts, step);
  return h("div", { class: "banner" }, stateIcon(""), lines, h("a", { href: "#/san" }, t("san.cause.show")));
}

function paintWords(element, { words, localized }) {
  text(element, words);
  attr(element, "lang", localized ? null : "en");
}

/** Return the numbers of the problems that have no banner in view, such as "More: 2 errors, 40 warnings". */
function foldedText(headlines, shown) {
  const counts = [];
  for (const severity of Object.keys(SEVERITY_STATES)) {
    const n = headlines.count(severity) - shown.filter((problem) => problem.severity === severity).length;
    if (n > 0) counts.push(t(`banner.count.${severity}`, { n }));
  }
  return shown.length ? t("banner.more", { counts: counts.join(", ") }) : counts.join(", ");
}
