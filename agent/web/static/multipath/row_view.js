// The elements of one grid row. The view remembers the values that it last rendered and writes only the differences.

import { attr, escapeInvisible, h, isolated, text } from "../dom.js";
import { codeText, formatSize, orUnknown, t } from "../strings.js";
import { cellLabel, cellText, flagSeverity, LAST_PATH, onLastPath, sameCell, stateLabel, worstCell } from "./cells.js";

/** The columns before the node columns. */
export const FIXED_COLUMNS = ["name", "array", "size", "storages"];

/** Create the template that rows with this number of nodes are cloned from. */
export function rowTemplate(nodes) {
  const toggle = h("button", { type: "button", class: "lun", tabindex: -1 }, h("span", { class: "mark" }),
    h("span", { class: "words" }, isolated("", { class: "lun-name" }), " ", h("span", { class: "lun-where", hidden: true }, h("span", {}, isolated(""), h("span")), " ", h("span")),
      " ", isolated("", { class: "lun-sub mono" })), h("span", { class: "flag", hidden: true }, "!"));
  return h("div", { class: "grid-row", role: "row" },
    h("div", { class: "name", role: "rowheader", "aria-colindex": 1 }, toggle, h("a", { class: "conflicted", hidden: true }, h("span", { "aria-hidden": "true" }, "≠"))),
    h("div", { class: "array", role: "gridcell", "aria-colindex": 2, tabindex: -1, dir: "auto" }),
    h("div", { class: "size", role: "gridcell", "aria-colindex": 3, tabindex: -1 }),
    h("div", { class: "storages", role: "gridcell", "aria-colindex": 4, tabindex: -1, dir: "auto" }),
    Array.from({ length: nodes }, (_, index) => h("div", { class: "cell marked", role: "gridcell", "aria-colindex": FIXED_COLUMNS.length + index + 1, tabindex: -1 })));
}

export class RowView {
  #row = null;
  #open = false;
  #shortNames;
  #inMaintenance;
  #worstLabel = "";

  /** `shortNames` maps each node to its abbreviated name. `inMaintenance` is the set of nodes in maintenance. */
  constructor(template, nodes, shortNames, inMaintenance) {
    this.#shortNames = shortNames;
    this.#inMaintenance = inMaintenance;
    this.element = template.cloneNode(true);
    let head;
    [head, this.array, this.size, this.storages, ...this.cells] = this.element.children;
    this.nodes = nodes;
    [this.toggle, this.conflicted] = head.children;
    [this.mark, this.words, this.flag] = this.toggle.children;
    [this.name, this.where, this.sub] = this.words.children;
    this.shown = nodes.map(() => null);
  }

  /** Render the differences from the previous row. Return the cell elements that changed. */
  paint(row) {
    const changed = [];
    if (row === this.#row) return changed;
    const before = this.#row;
    this.#row = row;
    attr(this.mark, "data-state", row.lastPath && ["healthy", "degraded"].includes(row.state) ? LAST_PATH : row.state);
    attr(this.element, "data-row-state", row.state);
    if (before?.fingerprint !== row.fingerprint) this.#paintMetadata(row);
    const severity = flagSeverity(row.flags);
    if (severity || before?.flags.length) {
      this.flag.hidden = !severity;
      attr(this.flag, "data-flag", severity || null);
      attr(this.flag, "title", row.flags.map(codeText).join("; ") || null);
    }
    this.nodes.forEach((node, index) => {
      const cell = row.cells.get(node);
      const shown = this.shown[index];
      if (shown !== null && sameCell(shown, cell)) return;
      const element = this.cells[index];
      attr(element, "data-state", cell?.state ?? "none");
      attr(element, "data-single", cell !== undefined && onLastPath(cell));
      attr(element, "data-flag", (cell && flagSeverity(cell.flags)) || null);
      text(element, cell === undefined ? "" : cellText(cell));
      attr(element, "data-last", cell?.last);
      if (cell?.last) element.append(h("small", {}, `(${stateLabel(cell.last)})`));
      attr(element, "aria-label", escapeInvisible(cellLabel(node, cell)));
      if (shown !== null) changed.push(element);
      this.shown[index] = cell;
    });
    this.#paintWorstCell();
    return changed;
  }

  /** The nodes that are in maintenance. */
  set inMaintenance(inMaintenance) {
    this.#inMaintenance = inMaintenance;
    this.#paintWorstCell();
  }

  #paintWorstCell() {
    const worst = worstCell(this.#row, this.#inMaintenance);
    attr(this.where, "hidden", worst === null);
    this.#worstLabel = "";
    if (worst !== null) {
      const { node, cell, more } = worst;
      const hasCount = cell.usable !== null && ["failed", "degraded", "healthy"].includes(cell.state);
      attr(this.where, "data-state", cell.state === "healthy" && flagSeverity(cell.flags) === "grave" ? "failed" : cell.state);
      attr(this.where, "data-single", onLastPath(cell));
      const [{ children: [name, paths] }, others] = this.where.children;
      const count = t(cell.expected === null ? "multipath.where-count" : "multipath.where-paths", { usable: cell.usable, n: cell.expected ?? cell.usable });
      text(name, this.#shortNames.get(node) ?? node);
      text(paths, `: ${hasCount ? count : stateLabel(cell.state)}`);
      text(others, more ? t("multipath.where-more", { n: more }) : "");
      this.#worstLabel = t("multipath.worst", { cell: cellLabel(node, cell) }) + (more ? `; ${t("multipath.worst-more", { n: more })}` : "");
    }
    attr(this.where, "title", escapeInvisible(this.#worstLabel) || null);
    this.#updateLabel();
  }

  #paintMetadata(row) {
    text(this.name, row.name);
    attr(this.words, "data-unnamed", !row.alias);
    text(this.sub, row.alias ? row.id : row.configured ? "" : t("multipath.not-configured"));
    attr(this.words, "title", escapeInvisible(row.alias ? `${row.alias} ${row.id}` : row.id));
    text(this.array, orUnknown(row.array));
    text(this.size, orUnknown(formatSize(row.size)));
    text(this.storages, row.storages.join(", ") || "–");
    attr(this.storages, "title", escapeInvisible(row.storages.join(", ")));
    for (const attribute of ["aria-label", "title"]) attr(this.conflicted, attribute, escapeInvisible(t("multipath.conflict-of", { name: row.name })));
  }

  /** Whether the row is expanded. */
  set open(open) {
    this.#open = open;
    this.element.classList.toggle("open", open);
    this.#updateLabel();
  }

  /** The URL of the open conflict on this LUN's configuration, or undefined if there is none. */
  set conflict(address) {
    attr(this.conflicted, "href", address);
    this.conflicted.hidden = !address;
    this.#updateLabel();
  }

  #updateLabel() {
    const { name, state, flags } = this.#row;
    attr(this.toggle, "aria-expanded", this.#open ? "true" : "false");
    // Start with the visible text, so that speech input can address the button.
    const visibleTexts = [...this.words.children].filter((child) => !child.hidden && child.textContent).map((child) => child.textContent.trim());
    const labelParts = [visibleTexts.join(" "), stateLabel(state), ...flags.map(codeText)];
    if (this.#worstLabel) labelParts.push(this.#worstLabel);
    if (!this.conflicted.hidden) labelParts.push(t("multipath.conflict"));
    attr(this.toggle, "aria-label", escapeInvisible(`${labelParts.join(", ")}. ${t(this.#open ? "multipath.close" : "multipath.open", { name })}`));
  }
}
