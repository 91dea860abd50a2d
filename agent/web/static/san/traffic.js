// Small graphs of the throughput and the latency of this node's links. All links share one scale, so that an odd link stands out.

import { get } from "../api.js";
import { attr, fill, h, isolated, text } from "../dom.js";
import { createLoader } from "../loaders.js";
import { compare, formatDate, formatNumber, formatSize, orUnknown, t } from "../strings.js";
import { createSvg } from "./wires.js";

const POLL_MS = 15_000;
const HEIGHT = 100;
const TICK_SECONDS = 900;
/** A tick this close to an edge, as a share of the width, has no room for its label. */
const EDGE = 0.08;
const MEASURES = [
  { name: "throughput", field: "bytes_per_second", scaleFor: (peak) => 2 ** Math.ceil(Math.log2(Math.max(peak, 1024))), format: (bytes) => `${formatSize(bytes)}/s` },
  { name: "latency", field: "latency_seconds", scaleFor: (peak) => roundUp(Math.max(peak, 0.001)), format: (seconds) => `${formatNumber(Number((1000 * seconds).toPrecision(2)))} ms` },
];

export class Traffic {
  #traffic = null;
  #readAtMs = 0;
  #model = null;
  #selected = "";
  #timer = 0;
  #load;

  constructor(app) {
    this.title = h("h2");
    this.note = h("p", { class: "muted" });
    this.list = h("ul");
    this.element = h("div", { class: "card san-traffic", hidden: true }, this.title, this.list, this.note);
    this.#load = createLoader(async () => {
      this.#traffic = await get("/v1/san/traffic");
      this.#readAtMs = Date.now();
      this.#paint();
    }, app.showError, () => this.#timer !== 0);
  }

  /** Whether the view is visible. */
  set active(active) {
    clearInterval(this.#timer);
    this.#timer = active ? setInterval(() => !document.hidden && this.#load(), POLL_MS) : 0;
    if (active) this.#load();
  }

  /** Show the links of the selected part, or all links. */
  update(model, selected) {
    [this.#model, this.#selected] = [model, selected];
    this.#paint();
  }

  #paint() {
    if (this.#traffic === null || this.#model === null) return;
    const [{ node, seconds, links, omitted }, model] = [this.#traffic, this.#model];
    const isSelected = (link) => model.linksOf(this.#selected).some((other) => other.host_port === link.host_port && other.array_port === link.array_port);
    const nameOf = (link) => [link.host_port, link.array_port].map((id) => model.get(id)?.name ?? id ?? "?").join(" > ");
    const shown = links.filter((link) => !this.#selected || isSelected(link)).sort((a, b) => compare(nameOf(a), nameOf(b)));
    const scales = MEASURES.map(({ field, scaleFor }) => scaleFor(Math.max(0, ...links.map(({ points }) => peakOf(points, field)))));
    const ticks = ticksOf(this.#readAtMs / 1000, seconds);
    this.element.hidden = false;
    text(this.title, t("san.traffic.title", { node }));
    fill(this.list, shown.map((link) => h("li", {}, isolated(nameOf(link)), MEASURES.map((measure, index) => graph(link.points, measure, seconds, scales[index], ticks)))));
    text(this.note, [shown.length === 0 && t("san.traffic.none"), omitted > 0 && t("san.traffic.omitted", { n: omitted }), t("san.traffic.scope")].filter(Boolean).join(" "));
  }
}

const peakOf = (points, field) => Math.max(0, ...points.map((point) => point[field] ?? 0));

/** Return the next number of the series 1, 2, 5, 10 and so on. */
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * [1, 2, 5, 10].find((factor) => factor * power >= value);
}

/** Return the quarter hours of a period that ends at `end`, as `{x, label}`. All times are in seconds. */
function ticksOf(end, width) {
  const ticks = [];
  for (let time = Math.ceil((end - width) / TICK_SECONDS) * TICK_SECONDS; time <= end; time += TICK_SECONDS) {
    ticks.push({ x: time - (end - width), label: formatDate(new Date(1000 * time), { hour: "2-digit", minute: "2-digit" }) });
  }
  return ticks.filter(({ x }) => x > EDGE * width && x < (1 - EDGE) * width);
}

function gridLine(x1, y1, x2, y2) {
  const line = createSvg("line");
  for (const [name, value] of Object.entries({ x1, y1, x2, y2 })) attr(line, name, value);
  return line;
}

function tickLabel({ x, label }, width) {
  const element = h("span", {}, label);
  element.style.setProperty("--at", `${(100 * x) / width}%`);
  return element;
}

/** Draw each interval as a step. An interval without a value stays empty, and one with the value zero has a line. */
function graph(points, { name, field, format }, width, scale, ticks) {
  const [svg, area, line] = ["svg", "path", "path"].map(createSvg);
  const known = points.filter((point) => point[field] !== null);
  const steps = known.map((point) => {
    const left = width - point.age_seconds - point.seconds;
    return { left, top: `M${left} ${HEIGHT * (1 - point[field] / scale)}h${point.seconds}` };
  });
  attr(area, "d", steps.map(({ left, top }) => `${top}V${HEIGHT}H${left}Z`).join(""));
  attr(line, "d", steps.map(({ top }) => top).join(""));
  attr(svg, "viewBox", `0 0 ${width} ${HEIGHT}`);
  attr(svg, "preserveAspectRatio", "none");
  svg.append(...ticks.map(({ x }) => gridLine(x, 0, x, HEIGHT)), ...[0, HEIGHT / 2, HEIGHT].map((y) => gridLine(0, y, width, y)), area, line);
  const plot = h("div", { class: "graph-plot", "aria-hidden": "true" },
    h("div", { class: "graph-scale" }, h("span", {}, format(scale)), h("span", {}, "0")), svg,
    h("div", { class: "graph-times" }, ticks.map((tick) => tickLabel(tick, width))));
  const last = known.at(-1);
  const isCurrent = last === points.at(-1) && last.age_seconds < 2 * last.seconds;
  return h("div", { class: "graph", "data-measure": name },
    h("span", {}, t(`san.traffic.${name}`), " ", h("strong", {}, orUnknown(isCurrent && format(last[field])))),
    known.length > 0 && h("span", { class: "muted" }, t("san.traffic.peak", { value: format(peakOf(known, field)) })), plot);
}
