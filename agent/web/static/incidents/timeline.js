// The timeline of incidents: one row for each part, node or LUN, and hatching where the node observed nothing.
//
// A bar can be far narrower than a finger, so a click selects the nearest bar of its row. The list below has the same incidents as buttons.

import { attr, escapeInvisible, fill, h, isolated, stateIcon, syncChildren, text } from "../dom.js";
import { compare, formatDate, formatTime, t } from "../strings.js";
import { durationText, incidentStyle } from "./labels.js";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
const CLOCK = { hour: "2-digit", minute: "2-digit" };
/** For each length of the range, the format of the ticks and the local time of a tick, counted from the start of the first day. */
const AXES = [
  [8 * MINUTE_MS, CLOCK, (year, month, day, n) => new Date(year, month, day, 0, n)],
  [30 * MINUTE_MS, CLOCK, (year, month, day, n) => new Date(year, month, day, 0, 5 * n)],
  [80 * MINUTE_MS, CLOCK, (year, month, day, n) => new Date(year, month, day, 0, 10 * n)],
  [4 * HOUR_MS, CLOCK, (year, month, day, n) => new Date(year, month, day, 0, 30 * n)],
  [8 * HOUR_MS, CLOCK, (year, month, day, n) => new Date(year, month, day, n)],
  [2 * DAY_MS, CLOCK, (year, month, day, n) => new Date(year, month, day, 3 * n)],
  [8 * DAY_MS, { weekday: "short", day: "numeric" }, (year, month, day, n) => new Date(year, month, day + n)],
  [32 * DAY_MS, { day: "numeric", month: "short" }, (year, month, day, n) => new Date(year, month, day + 5 * n)],
  [Infinity, { month: "short" }, (year, month, _, n) => new Date(year, month + n)],
];
const HALF_LABEL_PX = 28;
const LEGEND = ["failed", "degraded", "pending"];

export class Timeline {
  #onSelect;

  constructor(onSelect) {
    this.#onSelect = onSelect;
    this.axis = h("div", { class: "timeline-axis muted", "aria-hidden": "true" });
    this.backdrop = h("div", { class: "timeline-backdrop" });
    this.rows = h("ul");
    this.element = h("div", { class: "card timeline" },
      h("div", { class: "timeline-scroller", tabindex: 0, role: "group", "aria-label": t("incidents.timeline") }, this.axis, h("div", { class: "timeline-body" }, this.backdrop, this.rows)),
      h("ul", { class: "timeline-legend muted", "aria-label": t("san.legend") },
        LEGEND.map((style) => h("li", {}, stateIcon(style), t(`incidents.style.${style}`))),
        h("li", {}, h("span", { class: "pause" }), t("incidents.style.pause")), h("li", {}, h("span", { class: "unobserved" }), t("incidents.style.unobserved"))));
  }

  /** Draw a response of `/v1/incidents`. `selected` is the ID of an incident. */
  update({ since, until, incidents, unobserved, omitted }, selected) {
    const [from, to] = [new Date(since), new Date(until)];
    const percent = (time) => 100 * Math.min(1, Math.max(0, (new Date(time) - from) / (to - from)));
    const place = (element, start, end = start) => {
      element.style.setProperty("--from", `${percent(start ?? from)}%`);
      element.style.setProperty("--to", `${percent(end ?? to)}%`);
      return element;
    };
    const ticks = ticksOf(from, to);
    const margin = (100 * HALF_LABEL_PX) / this.axis.clientWidth;
    // The time of the omitted incidents must not look quiet either.
    const unknown = omitted ? [...unobserved, { start: null, end: incidents[0].start }] : unobserved;
    fill(this.axis, ticks.filter(({ time }) => percent(time) > margin && percent(time) < 100 - margin).map(({ time, label }) => place(h("span", {}, label), time)));
    fill(this.backdrop, ticks.map(({ time }) => place(h("span", { class: "tick" }), time)), unknown.map(({ start, end }) => place(h("span", { class: "unobserved" }), start, end)));
    const rows = [...Map.groupBy(incidents, ({ subject }) => `${subject.kind} ${subject.id}`)].sort(([a, first], [b, second]) => second.length - first.length || compare(a, b));
    syncChildren(this.rows, rows, ([key]) => key, () => this.#createRow(), ({ children: [label, track] }, [, own]) => {
      text(label.firstElementChild, own.at(-1).subject.name);
      text(label.lastElementChild, own.length > 1 ? t("shell.times", { n: own.length }) : "");
      syncChildren(track, own, ({ id }) => id, ({ id }) => h("span", { class: "timeline-bar", "data-incident": id }, stateIcon("unknown"), h("span", { class: "timeline-failures" })),
        (bar, incident) => {
          paintBar(place(bar, incident.start, incident.end), incident, incident.id === selected);
          paintFailures(bar, incident, (time) => percent(time ?? to));
        });
    });
  }

  #createRow() {
    const selectNearest = ({ currentTarget, clientX }) => {
      const distance = (element) => {
        const { left, right } = element.getBoundingClientRect();
        return Math.max(0, left - clientX, clientX - right);
      };
      this.#onSelect([...currentTarget.children].reverse().sort((a, b) => distance(a) - distance(b))[0].dataset.incident);
    };
    return h("li", {}, h("span", { class: "timeline-label" }, isolated(""), " ", h("span", { class: "muted" })), h("div", { class: "timeline-track", "aria-hidden": "true", on: { click: selectNearest } }));
  }
}

function paintBar(bar, incident, isSelected) {
  for (const styled of [bar, bar.firstElementChild]) attr(styled, "data-state", incidentStyle(incident));
  attr(bar, "data-selected", isSelected);
  attr(bar, "title", escapeInvisible(`${formatTime(incident.start)} · ${durationText(incident)} · ${incident.what}`));
}

/** Fill only the times of the failures, if an incident has pauses. `percent(time)` returns a position on the axis. */
function paintFailures(bar, { start, end, failures, down_periods: periods = [] }, percent) {
  const left = percent(start);
  const width = percent(end) - left;
  attr(bar, "data-pauses", periods.length > 0 ? "known" : failures > 1 ? "unknown" : null);
  const visible = periods.filter((period) => width > 0 && percent(period.end) > 0 && percent(period.start) < 100);
  fill(bar.lastElementChild, visible.map((period) => {
    const segment = h("span");
    segment.style.setProperty("--start", `${(100 * (percent(period.start) - left)) / width}%`);
    segment.style.setProperty("--end", `${(100 * (percent(period.end) - left)) / width}%`);
    return segment;
  }));
}

function ticksOf(from, to) {
  const [, format, timeOf] = AXES.find(([longest]) => to - from <= longest);
  const ticks = [];
  for (let n = 0; ; n++) {
    const time = timeOf(from.getFullYear(), from.getMonth(), from.getDate(), n);
    if (!(time < to)) return ticks;
    if (time > from) ticks.push({ time, label: formatDate(time, format) });
  }
}
