// The incidents of the last seven days as a strip of segments, and the latest ones as a list. Unobserved time never looks quiet.

import { attr, escapeInvisible, fill, h, isolated, stateIcon, syncChildren, text } from "../dom.js";
import { loadingNote } from "../freshness.js";
import { durationText, incidentStyle } from "../incidents/labels.js";
import { formatDate, formatTime, t } from "../strings.js";

const DAYS = 7;
export const STRIP_MS = DAYS * 24 * 3600_000;
const SEGMENTS = DAYS * 6;
const MAX_LISTED = 4;
/** The styles of incidents, the worst first. */
const STYLES = ["failed", "degraded", "pending"];

export class IncidentStrip {
  #app;

  constructor(app) {
    this.#app = app;
    this.summary = h("p", {}, loadingNote());
    this.segments = h("div", { class: "strip" });
    this.days = h("div", { class: "strip-days muted" });
    this.list = h("ul", { class: "overview-list strip-incidents" });
    this.element = h("div", {}, this.summary, h("div", { "aria-hidden": "true" }, this.segments, this.days), this.list);
  }

  /** Draw a response of `/v1/incidents`. */
  update({ since, until, incidents, unobserved, omitted }) {
    const [from, to] = [Date.parse(since), Date.parse(until)];
    // The time of the omitted incidents must not look quiet either.
    const gaps = omitted ? [...unobserved, { start: null, end: incidents[0].start }] : unobserved;
    const n = incidents.length + omitted;
    text(this.summary, [t(n ? "overview.incident-count" : "overview.no-incident", { n }), unobserved.length > 0 && t("overview.unobserved")].filter(Boolean).join(" "));
    const starts = Array.from({ length: SEGMENTS }, (_, index) => index);
    syncChildren(this.segments, starts, (index) => index, () => h("span"), (element, index) => {
      const [start, end] = [index, index + 1].map((edge) => from + ((to - from) * edge) / SEGMENTS);
      const overlaps = (period) => (period.start === null || Date.parse(period.start) <= end) && (period.end === null || Date.parse(period.end) >= start);
      paintSegment(element, incidents.filter(overlaps), gaps.some(overlaps));
    });
    fill(this.days, dayLabels(from, to));
    syncChildren(this.list, incidents.slice(-MAX_LISTED).reverse(), ({ id }) => id, ({ id }) => this.#createItem(id), paintItem);
  }

  #createItem(id) {
    return h("li", {}, stateIcon(""), h("a", { href: this.#app.address("incidents", { range: "week", id }) }, isolated("")), " ", h("span", { class: "muted" }));
  }
}

function paintSegment(element, incidents, hasGap) {
  const style = STYLES.find((candidate) => incidents.some((incident) => incidentStyle(incident) === candidate));
  attr(element, "data-state", style);
  attr(element, "class", !style && hasGap ? "unobserved" : null);
  const names = [...new Set(incidents.map(({ subject }) => subject.name))].slice(0, MAX_LISTED).join(", ");
  attr(element, "title", escapeInvisible(names) || (hasGap && t("incidents.style.unobserved")));
}

function paintItem({ children: [icon, link, time] }, incident) {
  attr(icon, "data-state", incidentStyle(incident));
  text(link.firstElementChild, incident.subject.name);
  text(time, `${formatTime(incident.start)} · ${durationText(incident)}`);
}

/** Return the name of each weekday, placed at its noon. */
function dayLabels(from, to) {
  const first = new Date(from);
  const labels = [];
  for (let day = 0; day <= DAYS; day++) {
    const noon = new Date(first.getFullYear(), first.getMonth(), first.getDate() + day, 12);
    const position = (noon - from) / (to - from);
    if (position < 0 || position > 1) continue;
    const label = h("span", {}, formatDate(noon, { weekday: "short" }));
    label.style.setProperty("--at", `${100 * position}%`);
    labels.push(label);
  }
  return labels;
}
