// The SAN as a table of parts. It has all the information of the diagram, and replaces the diagram on narrow screens.

import { attr, h, isolated, stateIcon, syncChildren, text } from "../dom.js";
import { formatNumber, t, tOr } from "../strings.js";
import { RovingTabindex } from "../widgets/roving_tabindex.js";
import { deadLunNote, isPort, kindLabel, partName, partTitle, sanStateLabel, styleOf } from "./model.js";
import { reasonsText } from "./reasons.js";

const COLUMNS = ["part", "state", "paths", "down", "luns", "nodes", "place"];
const NUMBERS = new Set(["paths", "down", "luns", "nodes"]);

export class PartTable {
  #onSelect;
  #tabindex;

  constructor(onSelect) {
    this.#onSelect = onSelect;
    this.body = h("tbody");
    this.element = h("div", { class: "card san-table" }, h("table", { class: "plain", "aria-label": t("san.parts") },
      h("thead", {}, h("tr", {}, COLUMNS.map((name) => h("th", { scope: "col", class: NUMBERS.has(name) ? "number" : null }, t(`san.column.${name}`))))), this.body));
    this.#tabindex = new RovingTabindex(this.body, "tr");
  }

  update(model, selected) {
    syncChildren(this.body, model.parts, ({ id }) => id, (part) => this.#createRow(part), (row, part) => {
      const [{ firstElementChild: control }, { firstElementChild: state }, paths, down, luns, nodes, place] = row.cells;
      text(control.lastElementChild, partName(part));
      attr(control, "aria-pressed", String(part.id === selected));
      for (const styled of [state, state.firstElementChild]) attr(styled, "data-state", styleOf(part.state));
      text(state.lastElementChild, sanStateLabel(part.state) + (part.maintenance ? `, ${t("multipath.node-maintenance")}` : ""));
      text(paths, formatNumber(part.paths));
      text(down, part.state === "unknown" ? "?" : formatNumber(part.paths_down));
      text(luns, formatNumber(part.luns));
      text(nodes, formatNumber(part.nodes));
      const connections = isPort(part) ? [reasonsText(model.reasonsOf(part)), ...placeOf(model, part), ...impairedLinks(model, part)] : [];
      text(place.firstElementChild, [...connections, deadLunNote(part), model.maintenanceNote(model.linksOf(part.id))].filter(Boolean).join(" · "));
    });
    this.#tabindex.updateTabStop();
  }

  #createRow({ id, kind }) {
    const control = h("button", { type: "button", "data-part": id, on: { click: () => this.#onSelect(id) } }, h("span", { class: "muted" }, kindLabel(kind)), " ", isolated(""));
    return h("tr", {}, h("th", { scope: "row" }, control), h("td", {}, h("span", { class: "state" }, stateIcon("unknown"), h("span"))),
      [...NUMBERS].map((name) => h("td", { class: "number", "data-column": t(`san.column.${name}`) })), h("td", {}, isolated("")));
  }
}

/** Describe the fabric of a port, and the controller of an array port with the source of that assignment. */
export function placeOf(model, { kind, fabric, controller, controller_source: source }) {
  const place = model.get(fabric) ? [partTitle(model.get(fabric))] : [];
  if (kind !== "array-port") return place;
  if (!model.get(controller)) return [...place, t("san.controller-unknown")];
  return [...place, `${partTitle(model.get(controller))} (${tOr(`san.source.${source}`, source)})`];
}

/** Describe the links of a port that are down or degraded, unless the whole port is down. */
function impairedLinks(model, part) {
  if (part.state === "down") return [];
  const otherEnd = (link) => (part.kind === "host-port" ? model.arrayEnd(link) : model.hostEnd(link));
  return [...Map.groupBy(model.linksOf(part.id).filter(({ state }) => state === "down" || state === "degraded"), ({ state }) => state)]
    .map(([state, links]) => t("san.links-to", { n: links.length, state: sanStateLabel(state), ends: links.map(otherEnd).join(", ") }));
}
