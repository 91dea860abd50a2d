// The problems of the Overview, the worst first: what is broken, since when, who is affected and what to do.

import { attr, h, isolated, stateIcon, syncChildren, text } from "../dom.js";
import { guestLabel } from "../multipath/guests.js";
import { abbreviate, describeProblem, durationText, nextStep, paintStep, paintTitle, SEVERITY_STATES, stepOptions } from "../problems/text.js";
import { countsText, isNotable } from "../problems/verdict.js";
import { isListedPart } from "../san/causes.js";
import { sanSource } from "../san/source.js";
import { t } from "../strings.js";

/** Further problems are folded, so that the rest of the Overview stays within reach on a phone. */
const MAX_UNFOLDED = 5;
const MAX_GUESTS = 3;

export class ProblemList {
  #app;
  #san;

  constructor(app) {
    this.#app = app;
    this.#san = sanSource(app);
    this.worst = h("div", { class: "problem-list" });
    this.summary = h("summary");
    this.others = h("div", { class: "problem-list" });
    this.omitted = h("p", { class: "muted" });
    this.folded = h("details", {}, this.summary, this.others, this.omitted);
    this.element = h("section", { class: "overview-problems", "aria-label": t("overview.problems"), hidden: true }, this.worst, this.folded);
    // The SAN's card loads the names of the parts, which the translation of a cause needs.
    this.#san.on("changed", () => this.element.offsetParent !== null && this.paint());
  }

  paint() {
    const { headlines } = this.#app;
    const worst = headlines.problems.filter(isNotable).slice(0, MAX_UNFOLDED);
    const others = headlines.problems.filter((problem) => !worst.includes(problem));
    this.element.hidden = headlines.problems.length === 0;
    this.element.classList.toggle("only-notes", worst.length === 0);
    this.#paintList(this.worst, worst);
    this.#paintList(this.others, others);
    this.folded.hidden = others.length === 0;
    const counts = countsText(headlines, { severities: Object.keys(SEVERITY_STATES), shown: worst });
    text(this.summary, worst.length > 0 ? t("problem.more", { counts }) : counts);
    const omitted = Object.values(headlines.omitted).reduce((sum, n) => sum + n, 0);
    this.omitted.hidden = omitted === 0;
    paintStep(this.omitted, { words: t("problem.omitted", { n: omitted }), localized: true });
  }

  #paintList(parent, problems) {
    syncChildren(parent, problems, ({ id }) => id, ({ id }) => new ProblemCard(this.#app, id).element,
      (element, problem) => cards.get(element).update(problem, this.#san.value?.parts));
  }
}

const cards = new WeakMap();

class ProblemCard {
  #app;

  constructor(app, id) {
    this.#app = app;
    this.icon = stateIcon("");
    this.severity = h("span");
    this.duration = h("span", { class: "problem-since" });
    this.title = isolated("");
    this.original = isolated("");
    this.guestRows = [new GuestRow(app, "guests"), new GuestRow(app, "other-guests")];
    this.storages = isolated("");
    this.step = isolated("");
    this.link = h("a", { class: "problem-link" });
    this.rows = {
      storages: createRow("storages", this.storages),
      step: createRow("step", this.step),
    };
    this.element = h("article", { class: "card problem" },
      h("h2", { class: "problem-heading" }, this.title), h("p", { class: "problem-original" }, this.original),
      h("p", { class: "problem-meta" }, h("span", { class: "problem-severity" }, this.icon, this.severity), " ", this.duration, " ", h("code", { class: "problem-id" }, id), " ", this.link),
      h("dl", {}, this.guestRows.map(({ element }) => element), Object.values(this.rows)));
    cards.set(this.element, this);
  }

  /** `parts` are those of the SAN, if they have been loaded. */
  update(problem, parts) {
    const { headlines } = this.#app;
    const cause = headlines.causes.find(({ id }) => id === problem.cause);
    const description = describeProblem(problem, cause, parts);
    for (const styled of [this.element, this.icon]) attr(styled, "data-state", SEVERITY_STATES[problem.severity]);
    text(this.severity, t(`configuration.severity.${problem.severity}`));
    text(this.duration, durationText(problem, headlines.generated));
    paintTitle(this.title, description);
    paintTitle(this.original, { words: description.original, localized: false });
    this.original.parentElement.hidden = !description.original;
    this.#paintGuests(problem);
    this.rows.storages.hidden = problem.storages.length === 0;
    text(this.storages, abbreviate(problem.storages));
    this.rows.step.hidden = !problem.hint;
    paintStep(this.step, nextStep(problem), stepOptions(problem));
    const [label, panel, parameters] = destinationOf(problem, cause) ?? [];
    this.link.hidden = !panel;
    text(this.link, label);
    attr(this.link, "href", panel ? this.#app.address(panel, parameters) : null);
  }

  /** The guests without a disk have a row of their own. */
  #paintGuests(problem) {
    const { guests, more_guests: omitted, guests_without_disk: withoutDisk = 0, guests_unknown: unknownOn, storages } = problem;
    const others = guests.length + omitted - withoutDisk;
    const groups = [
      { title: "no-disk", guests: guests.filter(({ harm }) => harm === "no-disk"), count: withoutDisk },
      { title: titleOfOthers(problem, others), guests: guests.filter(({ harm }) => harm !== "no-disk"), count: others },
    ].filter(({ count }) => count > 0);
    // Without a guest or a storage, nothing suggests that guests use these LUNs.
    if (unknownOn.length > 0 && groups.length + storages.length > 0) {
      const note = t(groups.length > 0 ? "problem.guests-others" : "problem.guests-unknown", { nodes: abbreviate(unknownOn) });
      groups.push({ title: "guests", guests: [], count: 0, ...groups.pop(), note });
    }
    this.guestRows.forEach((row, index) => row.update(groups[index]));
  }
}

/** A row that lists the first guests of one kind. */
class GuestRow {
  #app;

  constructor(app, name) {
    this.#app = app;
    this.title = h("dt");
    this.list = h("ul");
    this.more = h("a", { href: app.address("guests") });
    this.note = isolated("", { class: "muted" });
    this.element = h("div", { class: `problem-${name}` }, this.title, h("dd", {}, this.list, this.more, this.note));
  }

  update(group) {
    const { title = "guests", guests = [], count = 0, note = "" } = group ?? {};
    const shown = guests.slice(0, MAX_GUESTS);
    this.element.hidden = !group;
    text(this.title, t(`problem.row.${title}`));
    syncChildren(this.list, shown, (guest) => JSON.stringify(guest), (guest) => this.#createGuest(guest));
    this.more.hidden = count === shown.length;
    text(this.more, t(shown.length > 0 ? "search.more" : "audit.count.guests", { n: count - shown.length }));
    text(this.note, note);
  }

  #createGuest(guest) {
    const href = this.#app.address("guests", { guest: guest.id ?? guest.name, node: guest.node });
    return h("li", {}, h("a", { class: "problem-guest", href }, isolated(guestLabel(guest)), " ", isolated(t("search.on", { nodes: guest.node }), { class: "muted" })));
  }
}

/** Return the title that sets `count` guests apart from those without a disk, or from current ones. */
function titleOfOthers({ guests, guests_with_fewer_paths: withFewerPaths, nodes_without_disk: nodesWithoutDisk = [] }, count) {
  if (guests.some(({ harm }) => harm === "unknown")) return "last-reported";
  if (nodesWithoutDisk.length === 0) return "guests";
  return withFewerPaths === count ? "fewer-paths" : "also-affected";
}

const createRow = (name, ...content) => h("div", { class: `problem-${name}` }, h("dt", {}, t(`problem.row.${name}`)), h("dd", {}, content));

/** Return `[label, panel, parameters]` for the panel that shows what is broken, or null. */
function destinationOf({ code, ids, nodes }, cause) {
  if (code === "conflicts") return [t("problem.show.conflicts"), "conflicts"];
  if (cause?.parts.length) return [t("san.cause.show"), "san", { part: cause.parts.find(isListedPart) }];
  if (ids.length > 0) return [t("problem.show.paths"), "multipath", { q: ids.length === 1 ? ids[0] : "" }];
  return nodes.length > 0 ? [t("problem.show.nodes", { n: nodes.length }), "nodes", { node: nodes.length === 1 ? nodes[0] : "" }] : null;
}
