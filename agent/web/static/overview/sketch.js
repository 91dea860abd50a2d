// The SAN diagram in small. It omits the host ports that work, and folds parts of the same state into one box, so that any SAN fits.

import { attr, escapeInvisible, h, isolated, stateIcon, syncChildren, text } from "../dom.js";
import { loadingNote } from "../freshness.js";
import { combinedState, isUnnamed, partTitle, sanStateLabel, shortName, styleOf } from "../san/model.js";
import { bundleLinks, createSvg, drawWires, hostKey } from "../san/wires.js";
import { compare, t } from "../strings.js";

/** A column with more than this many parts is folded. */
const MAX_NODES = 5;
const MAX_FABRICS = 4;
const MAX_CONTROLLERS = 4;
const MAX_ARRAY_PORTS = 8;
/** This many broken parts of the same state keep their names in a folded column. */
const MAX_NAMED = 2;
const MARK_OFFSET = 8;

export class Sketch {
  #app;
  #lines = [];
  #elements = new Map();

  constructor(app) {
    this.#app = app;
    this.svg = createSvg("svg");
    attr(this.svg, "aria-hidden", "true");
    [this.nodes, this.fabrics, this.controllers] = ["nodes", "fabrics", "controllers"].map((name) => h("div", { class: `sketch-column sketch-${name}` }));
    this.captions = ["nav.nodes", "san.fabrics", "overview.controllers"].map((key) => h("span", { class: "sketch-caption muted" }, t(key)));
    this.canvas = h("div", { class: "sketch", hidden: true }, this.svg, this.captions, this.nodes, this.fabrics, this.controllers);
    this.luns = h("div", { class: "sketch-luns" });
    this.empty = h("p", { class: "muted" }, loadingNote());
    this.element = h("div", { class: "sketch-frame" }, this.empty, this.canvas, this.luns);
    new ResizeObserver(() => this.#draw()).observe(this.canvas);
  }

  update(model) {
    text(this.empty, t("san.none"));
    this.empty.hidden = model.links.length > 0;
    this.canvas.hidden = model.links.length === 0;
    const nodes = fold(nodeBoxes(model), MAX_NODES, "san.count.node");
    const fabrics = fold(model.ofKind("fabric").map(partBox), MAX_FABRICS, "san.count.fabric");
    const controllers = controllerGroups(model);
    text(this.captions[1], fabrics.length > 0 ? t("san.fabrics") : "");
    this.#elements = new Map();
    this.#paintBoxes(this.nodes, nodes);
    this.#paintBoxes(this.fabrics, fabrics);
    syncChildren(this.controllers, controllers, ({ key }) => key, () => h("div", { class: "sketch-group" }, h("div", { class: "sketch-head" }), h("div")), ({ children }, { head, ports }) => {
      this.#paintBoxes(children[0], head ? [head] : []);
      this.#paintBoxes(children[1], ports);
    });
    this.#paintBoxes(this.luns, model.deadLuns.map((cause) => this.#deadLunBox(cause)));
    this.#lines = mergeLines(bundleLinks(model, ""), [...nodes, ...fabrics, ...controllers.flatMap(({ ports }) => ports)]);
    this.#draw();
  }

  #deadLunBox({ id, luns: n }) {
    const wwid = id.startsWith("lun:") ? id.slice("lun:".length) : "";
    const luns = wwid ? `LUN ${this.#app.headlines.deadLunName(wwid)}` : t("san.count.lun", { n });
    return { key: id, label: t("san.dead-luns", { luns }), state: "down", place: ["multipath", { q: wwid }] };
  }

  #draw() {
    if (this.canvas.offsetParent !== null) drawWires(this.svg, this.#lines, this.#elements, MARK_OFFSET);
  }

  #paintBoxes(parent, boxes) {
    syncChildren(parent, boxes, ({ key }) => key,
      () => h("a", { class: "sketch-box" }, stateIcon(""), isolated(""), " ", isolated("", { class: "sketch-note" }), h("span", { class: "visually-hidden" })),
      (element, { key, label, title = label, note = "", state, inMaintenance = false, place }) => {
        const [icon, name, noteElement, description] = element.children;
        this.#elements.set(key, element);
        for (const styled of [element, icon]) attr(styled, "data-state", styleOf(state));
        attr(element, "href", this.#app.address(...place));
        attr(element, "title", escapeInvisible(`${title}: ${sanStateLabel(state)}`));
        attr(element, "data-maintenance", inMaintenance);
        // The diagram offers the keyboard only what is broken. The SAN panel has the rest.
        attr(element, "tabindex", state === "up" ? "-1" : null);
        text(name, label);
        text(noteElement, note);
        text(description, `, ${sanStateLabel(state)}${inMaintenance ? `, ${t("multipath.node-maintenance")}` : ""}`);
      });
  }
}

/** Return a part's own state. The small diagram does not mark a part that only suffers from the failure of another. */
function ownState({ state }) {
  return state === "affected" ? "up" : state;
}

/** Return the box of a part. `ends` are the ends of the lines that it stands for. */
function partBox(part) {
  const label = isUnnamed(part) ? t(`san.kind.${part.kind}`) : shortName(part);
  return { key: part.id, label, title: partTitle(part), state: ownState(part), inMaintenance: Boolean(part.maintenance), ends: [part.id], place: ["san", { part: part.id }] };
}

/** Return one box for each node. It names the host ports that are broken. */
function nodeBoxes(model) {
  return [...Map.groupBy(model.links, ({ node }) => node)].sort(([a], [b]) => compare(a, b)).map(([node, links]) => {
    const ports = [...Map.groupBy(links, hostKey)].map(([end, own]) => {
      const part = model.get(own[0].host_port);
      return { end, part, state: part ? ownState(part) : combinedState(own) };
    });
    const broken = ports.filter(({ part, state }) => part && state !== "up" && state !== "unknown");
    const place = broken.length > 0 ? ["san", { part: broken[0].part.id }] : ["nodes", { node }];
    return { key: `node ${node}`, label: node, note: broken.map(({ part }) => part.name).join(", "), state: combinedState(ports), ends: ports.map(({ end }) => end), place };
  });
}

/** Return each controller as `{key, head, ports}`. The ports without a known controller have no head. */
function controllerGroups(model) {
  const all = model.ofKind("array-port");
  let groups = [...Map.groupBy(all, ({ controller }) => model.get(controller))].map(([controller, ports]) => (
    { key: controller?.id ?? "unknown", head: controller && partBox(controller), ports: ports.map(partBox) }));
  groups.sort((a, b) => !a.head - !b.head || compare(a.key, b.key));
  const working = groups.filter(({ head, ports }) => head && ports.every(({ state }) => state === "up"));
  if (groups.length > MAX_CONTROLLERS && working.length > 1) {
    const head = { key: "working", label: t("san.count.controller", { n: working.length }), state: "up", place: ["san"] };
    groups = [...groups.filter((group) => !working.includes(group)), { key: "working", head, ports: working.flatMap(({ ports }) => ports) }];
  }
  return groups.map((group) => ({ ...group, ports: fold(group.ports, all.length > MAX_ARRAY_PORTS ? 1 : Infinity, "overview.ports") }));
}

/** If there are more than `max` boxes, replace those of the same state by one box with their number. Broken parts come first. */
function fold(boxes, max, countKey) {
  if (boxes.length <= max) return boxes;
  const byState = [...Map.groupBy(boxes, ({ state }) => state)].sort(([a], [b]) => (a === "up") - (b === "up"));
  return byState.flatMap(([state, alike]) => {
    if (alike.length <= (state === "up" ? 1 : MAX_NAMED)) return alike;
    return { key: `${alike[0].key} and others`, label: t(countKey, { n: alike.length }), state, ends: alike.flatMap(({ ends }) => ends), place: ["san"] };
  });
}

/** Return one line for each pair of boxes. Broken lines come last, so that no other line covers them. */
function mergeLines(lines, boxes) {
  const keyOf = new Map(boxes.flatMap(({ key, ends }) => ends.map((end) => [end, key])));
  const moved = lines.map((line) => ({ ...line, from: keyOf.get(line.from), to: keyOf.get(line.to) }));
  const merged = [...Map.groupBy(moved, ({ from, to }) => `${from}>${to}`)].map(([key, alike]) => ({ ...alike[0], key, state: combinedState(alike) }));
  return merged.sort((a, b) => (b.state === "up") - (a.state === "up"));
}
