// The Incidents panel: what this node has recorded, as a timeline and as a list.

import { get } from "../api.js";
import { attr, button, fill, h, syncChildren, text } from "../dom.js";
import { loadingNote } from "../freshness.js";
import { IncidentEntry } from "../incidents/entry.js";
import { unobservedText } from "../incidents/labels.js";
import { Timeline } from "../incidents/timeline.js";
import { createLoader, throttle } from "../loaders.js";
import { formatTime, t } from "../strings.js";
import { LunSearch } from "../widgets/lun_search.js";

const HOUR_MS = 3600_000;
const RANGE_HOURS = { hour: 1, day: 24, week: 7 * 24, month: 30 * 24, year: 365 * 24 };
const DEFAULT_RANGE = "day";
/** A chart that starts with the records keeps some hatching, which shows that the time before is unknown. */
const HATCHED_SHARE = 0.1;
const FILTERS = ["guest", "lun", "node", "part"];
const MAX_INCIDENTS = 1000;
const MAX_GAPS_SHOWN = 3;
const DEBOUNCE_MS = 300;
const THROTTLE_MS = 2000;
/** An incident is recorded some time after its events, and an open one grows. */
const POLL_MS = 10_000;

export function mount(root, app) {
  return new Incidents(root, app);
}

class Incidents {
  #app;
  /** The URL parameters: `range` (empty until the user chooses one), `until` (empty for now), the filter `by` and its text `q`, and the `id` of the expanded incident. */
  #query = {};
  #response = null;
  #entries = new WeakMap();
  #visible = false;
  #debounceTimer = 0;
  #load;

  constructor(root, app) {
    this.#app = app;
    this.#build(root);
    this.#load = createLoader(() => this.#fetch(), app.showError, () => this.#visible);
    const refresh = throttle(() => this.#visible && app.live.connected && !document.hidden && this.#load(), THROTTLE_MS);
    for (const kind of ["event", "gap", "resumed"]) app.live.on(kind, refresh);
    setInterval(refresh, POLL_MS);
  }

  show({ range, until = "", by, q = "", id = "" }) {
    this.#visible = true;
    this.search.value = q;
    this.lunSearch.follow();
    this.#setQuery({ range: Object.hasOwn(RANGE_HOURS, range) ? range : "", until: Date.parse(until) > 0 ? until : "", by: FILTERS.includes(by) ? by : FILTERS[0], q, id });
  }

  hide() {
    this.#visible = false;
    clearTimeout(this.#debounceTimer);
  }

  #build(root) {
    root.classList.add("incidents");
    this.summary = h("p", { class: "muted", role: "status" });
    this.by = h("select", { "aria-label": t("incidents.by"), on: { change: () => this.#setQuery({ by: this.by.value }) } }, FILTERS.map((name) => h("option", { value: name }, t(`incidents.by.${name}`))));
    this.search = h("input", { type: "search", class: "search", placeholder: t("incidents.search"), "aria-label": t("incidents.search"), maxlength: 200, autocomplete: "off", spellcheck: "false" });
    this.search.addEventListener("input", () => {
      clearTimeout(this.#debounceTimer);
      this.#debounceTimer = setTimeout(() => this.#setQuery({ q: this.search.value.trim() }), DEBOUNCE_MS);
    });
    this.lunSearch = new LunSearch(this.#app, this.search, () => this.#query.by === "lun" && this.#load());
    this.ranges = Object.keys(RANGE_HOURS).map((range) => button(t(`incidents.range.${range}`), () => this.#zoom(range), { "data-range": range }));
    this.later = button("›", () => this.#shift(1), { "aria-label": t("incidents.later") });
    this.timeline = new Timeline((id) => this.#select(id));
    this.gaps = h("ul", { class: "incident-gaps muted" });
    this.list = h("ol", { class: "card openable", "aria-label": t("incidents.list") });
    root.append(h("div", { class: "panel-head" }, h("h1", {}, t("nav.incidents")), this.summary),
      h("div", { class: "row-of-controls", role: "search", "aria-label": t("history.filters") }, this.by, this.search,
        h("div", { class: "ranges", role: "group", "aria-label": t("incidents.range") }, button("‹", () => this.#shift(-1), { "aria-label": t("incidents.earlier") }), this.ranges, this.later)),
      this.timeline.element, this.gaps, this.list);
  }

  #setQuery(change) {
    this.#query = { ...this.#query, ...change };
    this.#app.setParameters(this.#query);
    this.by.value = this.#query.by;
    this.later.disabled = this.#query.until === "";
    fill(this.summary, loadingNote());
    this.#load();
  }

  get #endMs() {
    return this.#query.until ? Date.parse(this.#query.until) : Date.now();
  }

  #shift(direction) {
    this.#setQuery({ until: untilParameter(this.#endMs + direction * lengthMs(this.#query.range), this.#query.range) });
  }

  /** Change the length of the range. It is centred on the expanded incident, so that the user can zoom in on last night. */
  #zoom(range) {
    const incident = this.#response?.incidents.find(({ id }) => id === this.#query.id);
    this.#setQuery({ range, until: incident ? untilParameter(Date.parse(incident.start) + lengthMs(range) / 2, range) : this.#query.until });
  }

  async #select(id) {
    this.#query.id = id;
    this.#app.setParameters(this.#query);
    const painted = this.#paint();
    const element = [...this.list.children].find(({ dataset }) => dataset.incident === id);
    element?.firstElementChild.focus({ preventScroll: true });
    await painted;
    element?.scrollIntoView({ block: "nearest" });
  }

  async #fetch() {
    const query = this.#query;
    const parameters = new URLSearchParams({ since: new Date(this.#endMs - lengthMs(query.range)).toISOString(), limit: MAX_INCIDENTS });
    if (query.until) parameters.set("until", new Date(this.#endMs).toISOString());
    if (query.q) parameters.set(query.by, (query.by === "lun" && this.lunSearch.lun) || query.q);
    const response = await get(`/v1/incidents?${parameters}`);
    if (query !== this.#query) return;
    this.#response = response;
    const { incidents, omitted, node, unknown_filters: unknownFilters = [] } = response;
    const summary = t(incidents.length ? "incidents.summary" : "incidents.none", { n: incidents.length + omitted, node });
    const typo = unknownFilters.length > 0 && t("incidents.unknown-filter", { text: query.q });
    text(this.summary, [summary, typo, query.until && t("nodes.maintenance.until", { until: formatTime(query.until) }), omitted && t("incidents.omitted", { n: incidents.length })].filter(Boolean).join(" · "));
    this.#paint();
  }

  /** Show the last response. Return a promise that resolves once the expanded incident has loaded. */
  #paint() {
    const { incidents, unobserved } = this.#response;
    const updates = [];
    const fittedStart = this.#query.range || this.#query.until ? null : startOfShortRecord(this.#response);
    const shownRange = fittedStart ? null : this.#query.range || DEFAULT_RANGE;
    for (const control of this.ranges) attr(control, "aria-pressed", String(control.dataset.range === shownRange));
    this.timeline.update({ ...this.#response, since: fittedStart ?? this.#response.since }, this.#query.id);
    const gaps = unobserved.slice(-MAX_GAPS_SHOWN).reverse().map(unobservedText);
    if (unobserved.length > gaps.length) gaps.push(t("search.more", { n: unobserved.length - gaps.length }));
    fill(this.gaps, gaps.map((gap) => h("li", {}, gap)));
    syncChildren(this.list, incidents.toReversed(), ({ id }) => id, ({ id }) => {
      const entry = new IncidentEntry(this.#app, id, () => this.#select(id === this.#query.id ? "" : id));
      this.#entries.set(entry.element, entry);
      return entry.element;
    }, (element, incident) => updates.push(this.#entries.get(element).update(incident, incident.id === this.#query.id)));
    return Promise.all(updates);
  }
}

const lengthMs = (range) => RANGE_HOURS[range || DEFAULT_RANGE] * HOUR_MS;

/** Return the time at which the chart of a new node starts, or null if the node's records cover the response. */
function startOfShortRecord({ since, until, incidents, unobserved }) {
  const gap = unobserved.find(({ reason, start, end }) => reason === "not-recorded" && end && (!start || Date.parse(start) <= Date.parse(since)));
  if (!gap) return null;
  const firstMs = Math.min(Date.parse(gap.end), ...incidents.map(({ start }) => Date.parse(start)));
  const startMs = firstMs - HATCHED_SHARE * (Date.parse(until) - firstMs);
  return startMs > Date.parse(since) && startMs < Date.parse(until) ? new Date(startMs).toISOString() : null;
}

/** Return the URL parameter for the end of a range. A range that ends close to the present follows the present. */
const untilParameter = (endMs, range) => (endMs > Date.now() - lengthMs(range) / 4 ? "" : new Date(endMs).toISOString());
