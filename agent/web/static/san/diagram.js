// The SAN diagram: columns of hosts, fabrics and controllers, joined by lines. Each part is a button, and the diagram is one tab stop.

import { attr, escapeInvisible, fill, h, isolated, stateIcon, syncChildren, text } from "../dom.js";
import { compare, formatNumber, t } from "../strings.js";
import { combinedState, isPort, isUnnamed, partTitle, sanStateLabel, shortName, styleOf } from "./model.js";
import { reasonsText } from "./reasons.js";
import { bundleLinks, createSvg, drawWires, hostKey, sampleWire } from "./wires.js";

const LEGEND = ["up", "degraded", "down", "unknown"];

export class Diagram {
  #onSelect;
  #lunName;
  #model = null;
  #selected = "";
  #lines = [];
  /** The element at each end of a line, by key. */
  #ends = new Map();
  #tabStop = null;

  constructor(onSelect, lunName) {
    this.#lunName = lunName;
    this.#onSelect = onSelect;
    this.svg = createSvg("svg");
    attr(this.svg, "aria-hidden", "true");
    [this.hosts, this.fabrics, this.controllers] = ["hosts", "fabrics", "controllers"].map((name) => h("div", { class: `san-column san-${name}` }));
    this.canvas = h("div", { class: "san-canvas", role: "toolbar", "aria-orientation": "vertical", "aria-label": t("san.diagram") }, this.svg, this.hosts, this.fabrics, this.controllers);
    this.luns = h("div", { class: "san-luns" });
    this.element = h("div", { class: "card san-diagram" },
      h("div", { class: "san-captions muted", "aria-hidden": "true" }, h("span", {}, t("san.hosts")), h("span", {}, t("san.fabrics")), h("span", {}, t("san.controllers"))),
      this.canvas, this.luns,
      h("ul", { class: "san-legend muted", "aria-label": t("san.legend") }, LEGEND.map((state) => h("li", {}, sampleWire(state), sanStateLabel(state))), h("li", {}, t("san.legend-counts"))));
    this.canvas.addEventListener("keydown", (event) => this.#onKeyDown(event));
    this.canvas.addEventListener("focusin", ({ target }) => this.#setTabStop(target));
    new ResizeObserver(() => this.#draw()).observe(this.canvas);
  }

  update(model, selected) {
    [this.#model, this.#selected] = [model, selected];
    this.#ends = new Map();
    this.#paintGroups(this.hosts, hostGroups(model));
    this.#paintParts(this.fabrics, model.ofKind("fabric").map((part) => ({ key: part.id, part })));
    this.#paintGroups(this.controllers, controllerGroups(model));
    fill(this.luns, model.deadLuns.map(({ id, luns: n, reasons }) => {
      const luns = id.startsWith("lun:") ? `LUN ${this.#lunName(id.slice("lun:".length))}` : t("san.count.lun", { n });
      return h("p", { class: "san-part", "data-state": "failed" }, stateIcon("failed"), isolated(t("san.dead-luns", { luns })), h("span", { class: "san-why" }, reasonsText(reasons)));
    }));
    this.#lines = bundleLinks(model, selected);
    this.#setTabStop(this.canvas.contains(this.#tabStop) ? this.#tabStop : this.canvas.querySelector("button"));
    this.#draw();
  }

  #draw() {
    if (this.canvas.offsetParent !== null) drawWires(this.svg, this.#lines, this.#ends);
  }

  /** Paint boxes that each have a title or a part as their head, and a list of ports. */
  #paintGroups(column, groups) {
    syncChildren(column, groups, ({ key }) => key,
      () => h("div", { class: "san-group", role: "group" }, h("div", { class: "san-group-head" }, isolated(""), h("div")), h("div", { class: "san-ports" })),
      (element, { title, head, note = "", ports, inMaintenance = false }) => {
        const [{ children: [name, parts] }, list] = element.children;
        attr(element, "aria-label", escapeInvisible(inMaintenance ? `${title}, ${t("multipath.node-maintenance")}` : title));
        attr(element, "data-maintenance", inMaintenance ? t("multipath.node-maintenance") : null);
        text(name, head ? note : title);
        attr(name, "class", head || note ? "muted" : "san-node");
        this.#paintParts(parts, head ? [{ key: head.id, part: head }] : []);
        this.#paintParts(list, ports);
      });
  }

  #paintParts(parent, items) {
    syncChildren(parent, items, ({ key }) => key,
      ({ part: { id } }) => h(id ? "button" : "span", id ? { type: "button", class: "san-part", "data-part": id, on: { click: () => this.#onSelect(id) } } : { class: "san-part" },
        stateIcon("unknown"), isolated(""), " ", h("span", { class: "san-count" }), h("span", { class: "visually-hidden" }), h("span", { class: "san-why" })),
      (element, { key, part }) => {
        const [icon, name, count, description, why] = element.children;
        const { state } = part;
        this.#ends.set(key, element);
        for (const styled of [element, icon]) attr(styled, "data-state", styleOf(state));
        text(name, shortName(part));
        attr(name, "class", isUnnamed(part) ? "san-unnamed" : null);
        text(count, noteOf(part));
        text(description, `, ${sanStateLabel(state)}${part.maintenance ? `, ${t("multipath.node-maintenance")}` : ""}`);
        if (!part.id) return;
        text(why, isPort(part) ? reasonsText(this.#model.reasonsOf(part)) : "");
        attr(element, "data-maintenance", part.maintenance ? t("multipath.maintenance") : null);
        attr(element, "title", escapeInvisible(`${partTitle(part)}: ${sanStateLabel(state)}`));
        attr(element, "aria-pressed", String(part.id === this.#selected));
      });
  }

  #setTabStop(stop) {
    this.#tabStop = stop;
    for (const part of this.canvas.querySelectorAll("button")) attr(part, "tabindex", part === stop ? "0" : "-1");
  }

  /** Move the focus: up and down within a column, left and right to the nearest part of the next column. */
  #onKeyDown(event) {
    const { key, target } = event;
    if (event.altKey || event.ctrlKey || event.metaKey || event.shiftKey) return;
    const columns = [this.hosts, this.fabrics, this.controllers].map((column) => [...column.querySelectorAll("button")]).filter((parts) => parts.length);
    const column = columns.findIndex((parts) => parts.includes(target));
    if (column < 0) return;
    const parts = columns[column];
    const distance = (part) => Math.abs(part.getBoundingClientRect().top - target.getBoundingClientRect().top);
    const nearest = (others = []) => others.toSorted((a, b) => distance(a) - distance(b))[0];
    const move = {
      ArrowUp: () => parts[parts.indexOf(target) - 1],
      ArrowDown: () => parts[parts.indexOf(target) + 1],
      ArrowLeft: () => nearest(columns[column - 1]),
      ArrowRight: () => nearest(columns[column + 1]),
      Home: () => parts[0],
      End: () => parts.at(-1),
    }[key];
    if (!move) return;
    event.preventDefault();
    move()?.focus();
  }
}

/** Return the short text beside a part that has a problem. */
function noteOf({ state, paths_down: n }) {
  if (state === "sick" || state === "flapping") return sanStateLabel(state);
  return n ? `−${formatNumber(n)}` : "";
}

/** Return one group per node, with its host ports in the order of their fabrics, so that fewer lines cross. */
function hostGroups(model) {
  return [...Map.groupBy(model.links, ({ node }) => node)].sort(([a], [b]) => compare(a, b)).map(([node, links]) => {
    const ports = [...Map.groupBy(links, hostKey)].map(([key, own]) => ({ key, part: model.get(own[0].host_port) ?? { id: "", name: t("multipath.port-none"), state: combinedState(own) } }));
    return { key: node, title: node, inMaintenance: model.nodesInMaintenance.has(node), ports: ports.sort(byFabric(model)) };
  });
}

/** Return one group per controller, and one per array for the ports whose controller is unknown. */
function controllerGroups(model) {
  const severalArrays = model.ofKind("array").length > 1;
  const groups = Map.groupBy(model.ofKind("array-port"), (port) => model.get(port.controller)?.id ?? `unknown ${port.array}`);
  return [...groups].map(([key, ports]) => {
    const head = model.get(key);
    const array = severalArrays && model.get(ports[0].array) ? partTitle(model.get(ports[0].array)) : "";
    const title = head?.name ?? [t("san.controller-unknown"), array].filter(Boolean).join(" · ");
    return { key, title, head, array, note: head ? array : title, ports: ports.map((part) => ({ key: part.id, part })).sort(byFabric(model)) };
  }).sort((a, b) => compare(a.array, b.array) || !a.head - !b.head || compare(a.title, b.title));
}

function byFabric(model) {
  const fabricName = ({ part }) => model.get(part.fabric)?.name ?? "";
  return (a, b) => compare(fabricName(a), fabricName(b)) || compare(a.part.name, b.part.name);
}
