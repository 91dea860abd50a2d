// The lines of the SAN diagram.
//
// One line per link would be unreadable: 16 nodes and 16 array ports have 256 links. The links are therefore bundled like cables, with one
// line from each port to its fabric. Only a link without a fabric has its own line.

import { attr, syncChildren } from "../dom.js";
import { combinedState, styleOf } from "./model.js";

const SVG = "http://www.w3.org/2000/svg";
/** Lines with problems are drawn last, so that no other line covers them. */
const DRAWING_ORDER = ["up", "unknown", "degraded", "down"];
/** The mark on a line, centred on the origin. */
const MARKS = { down: "M-5-5L5 5M5-5L-5 5", degraded: "M0-5L5 4H-5Z" };
const MARK_OFFSET = 16;

export const createSvg = (tag) => document.createElementNS(SVG, tag);

/** Return the key of a link's host end in the diagram. Two nodes can use the same address, and a host port can be unknown. */
export const hostKey = (link) => `${link.node} ${link.host_port}`;

/**
 * Return the lines as `{key, from, to, state, side, dimmed}`. `side` is the end that has the port.
 *
 * A link whose other port is down, sick or flapping does not count against a line, so one bad port is one broken line. While a part is selected,
 * the lines without a link of that part are dimmed. Their states stay the same, because a port that has a working link is not down.
 */
export function bundleLinks(model, selected) {
  const bundles = new Map();
  const add = (from, to, side, link, otherPort) => {
    const key = `${from}>${to}`;
    if (!bundles.has(key)) bundles.set(key, { key, from, to, side, links: [], own: [] });
    bundles.get(key).links.push(link);
    if (!["down", "sick", "flapping"].includes(model.get(otherPort)?.state)) bundles.get(key).own.push(link);
  };
  for (const link of model.links) {
    const fabric = model.fabricOf(link);
    add(hostKey(link), fabric ?? link.array_port, "from", link, link.array_port);
    if (fabric !== null) add(fabric, link.array_port, "to", link, link.host_port);
  }
  const selectedLinks = new Set(model.linksOf(selected));
  const isSelected = (link) => selectedLinks.has(link);
  const lines = [...bundles.values()].map(({ links, own, ...line }) => {
    const state = combinedState(own.length ? own : links);
    return { ...line, state, dimmed: selectedLinks.size > 0 && !links.some(isSelected) };
  });
  return lines.sort((a, b) => b.dimmed - a.dimmed || DRAWING_ORDER.indexOf(a.state) - DRAWING_ORDER.indexOf(b.state));
}

/** Draw the lines into `svg`, between the elements that `elements` has for their ends. A line is straight around its mark. */
export function drawWires(svg, lines, elements, markOffset = MARK_OFFSET) {
  const origin = svg.getBoundingClientRect();
  const boxes = new Map([...elements].map(([key, element]) => [key, element.getBoundingClientRect()]));
  const point = (key, edge) => [boxes.get(key)[edge] - origin.left, (boxes.get(key).top + boxes.get(key).bottom) / 2 - origin.top];
  syncChildren(svg, lines.filter(({ from, to }) => boxes.has(from) && boxes.has(to)), ({ key }) => key, createWire, (wire, { from, to, state, side, dimmed }) => {
    const [[x1, y1], [x2, y2]] = [point(from, "right"), point(to, "left")];
    const [start, end, middle] = [x1 + 2 * markOffset, x2 - 2 * markOffset, (x1 + x2) / 2];
    const [line, mark] = wire.children;
    attr(wire, "data-state", styleOf(state));
    attr(wire, "class", dimmed ? "wire dimmed" : "wire");
    attr(line, "d", side === "from" ? `M${x1} ${y1}H${start}C${middle} ${y1} ${middle} ${y2} ${x2} ${y2}` : `M${x2} ${y2}H${end}C${middle} ${y2} ${middle} ${y1} ${x1} ${y1}`);
    attr(mark, "d", MARKS[state] ?? null);
    attr(mark, "transform", side === "from" ? `translate(${x1 + markOffset} ${y1})` : `translate(${x2 - markOffset} ${y2})`);
  });
}

function createWire() {
  const wire = createSvg("g");
  wire.append(createSvg("path"), createSvg("path"));
  return wire;
}

/** Create a sample of the line for a state, for the legend. */
export function sampleWire(state) {
  const [svg, wire] = [createSvg("svg"), createWire()];
  attr(svg, "aria-hidden", "true");
  attr(wire, "class", "wire");
  attr(wire, "data-state", styleOf(state));
  attr(wire.children[0], "d", "M0 7H44");
  attr(wire.children[1], "d", MARKS[state] ?? null);
  attr(wire.children[1], "transform", "translate(22 7)");
  svg.append(wire);
  return svg;
}
