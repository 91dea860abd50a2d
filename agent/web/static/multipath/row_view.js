// One row of the grid as elements, and what was written into them last: only what is another is written anew.

import { attr, h, named, text, visible } from "../dom.js";
import { codeText, size, t } from "../strings.js";
import { cellLabel, cellText, gravityOf, LAST_PATH, onLastPath, sameCell, stateWord, worstOf } from "./cells.js";

/** The columns before those of the nodes. */
export const FIXED = ["name", "array", "size", "storages"];

/** What rows of so many nodes are copied from. */
export function rowPattern(nodes) {
  const toggle = h("button", { type: "button", class: "lun", tabindex: -1 }, h("span", { class: "mark" }),
    h("span", { class: "words" }, named("", { class: "lun-name" }), " ", h("span", { class: "lun-where", hidden: true }, named(""), h("span")),
      " ", named("", { class: "lun-sub mono" })), h("span", { class: "flag", hidden: true }, "!"));
  return h("div", { class: "grid-row", role: "row" },
    h("div", { class: "name", role: "rowheader", "aria-colindex": 1 }, toggle, h("a", { class: "conflicted", hidden: true }, h("span", { "aria-hidden": "true" }, "≠"))),
    h("div", { class: "array", role: "gridcell", "aria-colindex": 2, tabindex: -1, dir: "auto" }),
    h("div", { class: "size", role: "gridcell", "aria-colindex": 3, tabindex: -1 }),
    h("div", { class: "storages", role: "gridcell", "aria-colindex": 4, tabindex: -1, dir: "auto" }),
    Array.from({ length: nodes }, (_, index) => h("div", { class: "cell marked", role: "gridcell", "aria-colindex": FIXED.length + index + 1, tabindex: -1 })));
}

export class RowView {
  #row = null;
  #open = false;
  #shorts;
  #resting;
  #worst = "";

  /** `shorts` has what stands for the name of each node, `resting` those in maintenance. */
  constructor(pattern, nodes, shorts, resting) {
    this.#shorts = shorts;
    this.#resting = resting;
    this.element = pattern.cloneNode(true);
    let head;
    [head, this.array, this.size, this.storages, ...this.cells] = this.element.children;
    this.nodes = nodes;
    [this.toggle, this.conflicted] = head.children;
    [this.mark, this.words, this.flag] = this.toggle.children;
    [this.name, this.where, this.sub] = this.words.children;
    this.shown = nodes.map(() => null);
  }

  /** Write what changed; the cells that did. */
  paint(row) {
    const changed = [];
    if (row === this.#row) return changed;
    const before = this.#row;
    this.#row = row;
    attr(this.mark, "data-state", row.lastPath && ["healthy", "degraded"].includes(row.state) ? LAST_PATH : row.state);
    attr(this.element, "data-row-state", row.state);
    if (before?.about !== row.about) this.#paintAbout(row);
    const gravity = gravityOf(row.flags);
    if (gravity || before?.flags.length) {
      this.flag.hidden = !gravity;
      attr(this.flag, "data-flag", gravity || null);
      attr(this.flag, "title", row.flags.map(codeText).join("; ") || null);
    }
    this.nodes.forEach((node, index) => {
      const cell = row.cells.get(node);
      const shown = this.shown[index];
      if (shown !== null && sameCell(shown, cell)) return;
      const element = this.cells[index];
      attr(element, "data-state", cell?.state ?? "none");
      attr(element, "data-single", cell !== undefined && onLastPath(cell));
      attr(element, "data-flag", (cell && gravityOf(cell.flags)) || null);
      text(element, cell === undefined ? "" : cellText(cell));
      attr(element, "data-last", cell?.last);
      if (cell?.last) element.append(h("small", {}, `(${stateWord(cell.last)})`));
      attr(element, "aria-label", visible(cellLabel(node, cell)));
      if (shown !== null) changed.push(element);
      this.shown[index] = cell;
    });
    this.#paintWhere();
    return changed;
  }

  /** The nodes that are in maintenance. */
  set resting(resting) {
    this.#resting = resting;
    this.#paintWhere();
  }

  #paintWhere() {
    const worst = worstOf(this.#row, this.#resting);
    attr(this.where, "hidden", worst === null);
    this.#worst = "";
    if (worst !== null) {
      const { node, cell, more } = worst;
      const counted = cell.usable !== null && ["failed", "degraded", "healthy"].includes(cell.state);
      attr(this.where, "data-state", cell.state === "healthy" && gravityOf(cell.flags) === "grave" ? "failed" : cell.state);
      attr(this.where, "data-single", onLastPath(cell));
      text(this.where.firstChild, this.#shorts.get(node) ?? node);
      text(this.where.lastChild, ` ${counted ? cellText(cell) : stateWord(cell.state)}${more ? `, +${more}` : ""}`);
      this.#worst = t("multipath.worst", { cell: cellLabel(node, cell) }) + (more ? `; ${t("multipath.worst-more", { n: more })}` : "");
    }
    attr(this.where, "title", visible(this.#worst) || null);
    this.#label();
  }

  #paintAbout(row) {
    text(this.name, row.name);
    attr(this.words, "data-unnamed", !row.alias);
    text(this.sub, row.alias ? row.id : row.configured ? "" : t("multipath.not-configured"));
    attr(this.words, "title", visible(row.alias ? `${row.alias} ${row.id}` : row.id));
    text(this.array, row.array || "–");
    text(this.size, row.size === null ? "–" : size(row.size));
    text(this.storages, row.storages.join(", ") || "–");
    attr(this.storages, "title", visible(row.storages.join(", ")));
    for (const said of ["aria-label", "title"]) attr(this.conflicted, said, visible(t("multipath.conflict-of", { name: row.name })));
  }

  /** Whether it is open. */
  set open(open) {
    this.#open = open;
    this.element.classList.toggle("open", open);
    this.#label();
  }

  /** The address of the open conflict over its section of the configuration; undefined if there is none. */
  set conflict(address) {
    attr(this.conflicted, "href", address);
    this.conflicted.hidden = !address;
    this.#label();
  }

  #label() {
    const { name, state, flags } = this.#row;
    attr(this.toggle, "aria-expanded", this.#open ? "true" : "false");
    // First what is seen, by which speech input calls it.
    const seen = [...this.words.children].filter((each) => !each.hidden && each.textContent).map((each) => each.textContent);
    const said = [seen.join(" "), stateWord(state), ...flags.map(codeText)];
    if (this.#worst) said.push(this.#worst);
    if (!this.conflicted.hidden) said.push(t("multipath.conflict"));
    attr(this.toggle, "aria-label", visible(`${said.join(", ")}. ${t(this.#open ? "multipath.close" : "multipath.open", { name })}`));
  }
}
