// The virtualized grid, with one row per LUN and one column per node. Only rows near the viewport exist as elements.
//
// Rows are keyed. A row keeps its element while it stays near the viewport, and updates are written into its cells. This preserves the
// scroll position, selection, focus and expanded rows. An expanded row has a second element below it, whose height is measured.

import { afterPaint, attr, escapeInvisible, h, isolated, orderChildren, text } from "../dom.js";
import { t } from "../strings.js";
import { GridCursor } from "./input/cursor.js";
import { PointerTracker } from "./input/pointer.js";
import { ROW_PX, RowOffsets } from "./row_offsets.js";
import { FIXED_COLUMNS, rowTemplate, RowView } from "./row_view.js";

/** The minimum heights of the grid header and of the content above the grid. */
const HEAD_PX = 40;
const ABOVE_PX = 160;
const OVERSCAN = 5;
const MAX_FLASHES = 16; // if more cells change together, highlighting them is not informative
const FLASH_MS = 1200;
/** The minimum total width of the fixed columns. It must match the stylesheet. */
const FIXED_PX = 300 + 148 + 84 + 110;
const COLUMN_PX = { min: 66, max: 132, letter: 7.4, edges: 26 };

/** Highlight cells briefly. There is no fade, because a fade would be restyled and repainted in every frame. */
function flash(cells) {
  for (const cell of cells) cell.classList.add("changed");
  setTimeout(() => cells.forEach((cell) => cell.classList.remove("changed")), FLASH_MS);
}

/**
 * The grid component.
 *
 * `rows(key)` returns a row. `openRow(row)` creates the content of an expanded row as `{element, update(row), close()}`. `onSort(column)`
 * is called when a header is activated. `onSettled()` is called after a row is expanded or collapsed, and when the pointer becomes idle.
 */
export class Grid {
  #nodes = [];
  #shortNames = new Map();
  #inMaintenance = new Set();
  #nodesPx = 0;
  #tight = false;
  #order = [];
  #index = new Map();
  #views = new Map();
  #open = new Map();
  #offsets = new RowOffsets();
  #conflicts = new Map();
  #rowTemplate = null;
  #renderScheduled = false;
  /** Changed rows that are rendered but outside the viewport. */
  #deferredKeys = new Set();
  #printing = false;
  /** Until the first paint, only visible rows are rendered. */
  #painted = false;
  // Cached viewport geometry. Reading it from the DOM while rows are being written would force a layout.
  #scrollTop = 0;
  #viewportHeight = Math.max(0, innerHeight - ABOVE_PX);
  #viewportWidth = innerWidth;

  constructor({ rows, openRow, onSort, onSettled }) {
    this.#rows = rows;
    this.#openRow = openRow;
    this.#onSort = onSort;
    this.#onSettled = onSettled;
    this.head = h("div", { class: "grid-head", role: "row", "aria-rowindex": 1 });
    this.body = h("div", { class: "grid-body", role: "rowgroup" });
    this.element = h("div", { class: "grid", role: "grid", "aria-label": t("multipath.grid") },
      h("div", { class: "grid-top", role: "rowgroup" }, this.head), this.body);
    this.element.addEventListener("scroll", () => {
      this.#scrollTop = this.element.scrollTop;
      this.#scheduleRender();
    }, { passive: true });
    this.#cursor = new GridCursor(this);
    this.#pointer = new PointerTracker(this.element, onSettled);
    this.element.addEventListener("click", (event) => this.#onClick(event));
    this.element.addEventListener("mouseover", ({ target }) => target.matches?.(".cell") && attr(target, "title", target.getAttribute("aria-label")));
    new ResizeObserver(() => {
      const taller = this.element.clientHeight > this.#viewportHeight;
      if (this.#order.length) this.#viewportHeight = this.element.clientHeight; // an empty grid grows with its rows, which would be laid out twice
      this.#viewportWidth = this.element.clientWidth || this.#viewportWidth;
      requestAnimationFrame(() => this.#fitColumns()); // may remove a scroll bar, which would trigger another resize
      for (const { element } of this.#open.values()) this.#setDetailWidth(element);
      if (taller) this.render();
    }).observe(this.element);
    this.#detailObserver = new ResizeObserver(() => this.#onDetailResize());
    const print = matchMedia("print");
    print.addEventListener("change", () => this.#print(print.matches));
  }

  #rows;
  #openRow;
  #onSort;
  #onSettled;
  #detailObserver;
  #cursor;
  #pointer;

  /** Whether the pointer is moving or pressed in the grid. Rows must not move during that time. */
  get pointerActive() {
    return this.#pointer.pointerActive;
  }

  /** Whether the user is working in the grid. If so, rows keep their positions, except for LUNs that are down. */
  get busy() {
    return this.#open.size > 0 || this.element.matches(":hover") || this.element.contains(document.activeElement);
  }

  /** The rows that stay visible even if they no longer match the filter: expanded rows and the focused row. */
  get pinnedKeys() {
    const pinned = new Set(this.#open.keys());
    if (this.element.contains(document.activeElement) && this.#cursor.key !== null) pinned.add(this.#cursor.key);
    return pinned;
  }

  get order() {
    return this.#order;
  }

  // -- interface for GridCursor ----------------------------------------------------------------------------------------

  rowPx = ROW_PX;

  get columns() {
    return FIXED_COLUMNS.length + this.#nodes.length;
  }

  /** Return whether a column is visible. Some fixed columns are hidden to make room for the node columns. */
  shows(column) {
    return !this.#tight || column < 1 || column >= FIXED_COLUMNS.length;
  }

  indexOf(key) {
    return this.#index.get(key);
  }

  viewOf(key) {
    return this.#views.get(key);
  }

  isOpen(key) {
    return this.#open.has(key);
  }

  /** Scroll just far enough to show a row, and render it. */
  reveal(key) {
    const y = this.#offsets.top(this.#index.get(key));
    const { scrollTop, clientHeight } = this.element;
    const head = this.head.offsetHeight;
    if (y < scrollTop) this.element.scrollTop = y;
    else if (y + ROW_PX + head > scrollTop + clientHeight) this.element.scrollTop = y + ROW_PX + head - clientHeight;
    this.#scrollTop = this.element.scrollTop;
    this.render();
  }

  // -- content ---------------------------------------------------------------------------------------------------------

  /** Set the node columns (from `nodeColumns`) and the sort indicator. */
  setHead(nodes, sort, descending) {
    const names = nodes.map(({ name }) => name);
    if (names.join("\n") !== this.#nodes.join("\n") || this.#rowTemplate === null) this.#rebuild(nodes);
    const inMaintenance = nodes.filter(({ maintenance }) => maintenance).map(({ name }) => name);
    if (inMaintenance.join("\n") !== [...this.#inMaintenance].join("\n")) {
      this.#inMaintenance = new Set(inMaintenance);
      for (const view of this.#views.values()) view.inMaintenance = this.#inMaintenance;
    }
    const cells = this.head.children;
    [...FIXED_COLUMNS, ...names.map((name) => `node:${name}`)].forEach((column, index) => {
      const cell = cells[index];
      const isSortColumn = column === sort || (column === "name" && sort === "state");
      attr(cell, "aria-sort", isSortColumn && sort !== "state" ? (descending ? "descending" : "ascending") : index < FIXED_COLUMNS.length || isSortColumn ? "none" : null);
    });
    nodes.forEach(({ short, state, label, count, away, maintenance }, index) => {
      const button = cells[FIXED_COLUMNS.length + index].firstElementChild;
      const [, tally, badge] = button.children;
      const visibleText = [short, count, maintenance && badge.textContent].filter(Boolean).join(" ");
      attr(button, "aria-label", escapeInvisible(`${visibleText}. ${label}`));
      attr(button, "title", escapeInvisible(label));
      attr(button, "data-away", away || null);
      attr(button, "data-maintenance", maintenance || null);
      attr(tally, "data-state", state);
      text(tally, count);
      attr(badge, "hidden", !maintenance);
    });
  }

  #rebuild(nodes) {
    this.#nodes = nodes.map(({ name }) => name);
    this.#shortNames = new Map(nodes.map(({ name, short }) => [name, short]));
    for (const view of this.#views.values()) view.element.remove();
    this.#views.clear();
    const sorter = (column, content) => h("button", { type: "button", class: "sort", tabindex: -1, "data-column": column }, content);
    const titles = FIXED_COLUMNS.map((column, index) => h("div", { class: `head ${column}`, role: "columnheader", "aria-colindex": index + 1 },
      sorter(column, t(`multipath.column.${column}`))));
    const heads = nodes.map(({ name, short }, index) => h("div", { class: "head node", role: "columnheader", "aria-colindex": FIXED_COLUMNS.length + index + 1 },
      sorter(`node:${name}`, [isolated(short, { class: "node-name" }), " ", h("span", { class: "marked tally" }), " ", h("span", { class: "in-maintenance", hidden: true }, t("multipath.maintenance"))])));
    this.head.replaceChildren(...titles, ...heads);
    this.#rowTemplate = rowTemplate(nodes.length);
    const longest = Math.max(0, ...nodes.map(({ short }) => short.length));
    const { min, max, letter, edges } = COLUMN_PX;
    this.element.style.setProperty("--nodes", nodes.length);
    const width = Math.min(max, Math.max(min, Math.ceil(longest * letter) + edges));
    this.element.style.setProperty("--node-width", `${width}px`);
    this.#nodesPx = nodes.length * width;
    attr(this.element, "aria-colcount", this.columns);
    this.#fitColumns();
  }

  /** Hide the array, size and storages columns if the node columns would otherwise require scrolling. */
  #fitColumns() {
    this.#tight = FIXED_PX + this.#nodesPx > this.#viewportWidth;
    this.element.classList.toggle("tight", this.#tight);
    this.#cursor.updateTabStop();
  }

  /** Set the open conflicts, as a map from row key to the URL where the conflict can be resolved. */
  setConflicts(addresses) {
    this.#conflicts = addresses;
    for (const [key, view] of this.#views) view.conflict = addresses.get(key);
  }

  /** Show these rows in this order. */
  setOrder(keys) {
    this.#order = keys;
    this.#index = new Map(keys.map((key, index) => [key, index]));
    for (const key of [...this.#open.keys()]) if (!this.#index.has(key)) this.#close(key);
    this.#cursor.follow();
    attr(this.element, "aria-rowcount", keys.length + 1);
    this.#layout();
  }

  /** Repaint the rows with these keys, or all rows if `keys` is null. Rows outside the viewport are repainted in the next frame. */
  update(keys) {
    const changed = [];
    const [first, last] = this.#visibleRange();
    for (const [key, view] of this.#views) {
      if (keys !== null && !keys.has(key)) continue;
      const row = this.#rows(key);
      if (row === undefined) continue;
      const index = this.#index.get(key);
      if (index >= first && index < last) changed.push(...view.paint(row));
      else this.#deferredKeys.add(key);
    }
    if (this.#deferredKeys.size) this.#scheduleRender();
    for (const [key, { content }] of this.#open) {
      const row = this.#rows(key);
      if (row !== undefined && (keys === null || keys.has(key))) content.update(row);
    }
    if (changed.length > 0 && changed.length <= MAX_FLASHES) flash(changed);
  }

  // -- layout and scrolling --------------------------------------------------------------------------------------------

  #scheduleRender() {
    if (this.#renderScheduled) return;
    this.#renderScheduled = true;
    requestAnimationFrame(() => this.#renderDeferred());
  }

  /** Position and render the rows. The row with the index `anchor` keeps its place on the screen. */
  #layout(anchor = 0) {
    const before = this.#offsets.top(anchor);
    this.#offsets = new RowOffsets(this.#order.length, [...this.#open].map(([key, { height }]) => [this.#index.get(key), height]));
    this.element.classList.toggle("with-open", this.#open.size > 0);
    this.body.style.height = `${this.#offsets.totalHeight}px`;
    const shift = this.#offsets.top(anchor) - before;
    this.#scrollTop += shift;
    if (shift !== 0) this.element.scrollTop = this.#scrollTop;
    this.render();
  }

  /** Keep the topmost visible row in place. Scrolling to the focused row instead could hide a LUN that has just failed. */
  #onDetailResize() {
    for (const open of this.#open.values()) open.height = open.element.offsetHeight || open.height; // zero while the panel is hidden
    this.#layout(this.#offsets.indexAt(this.#scrollTop));
  }

  /** Return the index of the first visible row and the index after the last. */
  #visibleRange() {
    if (this.#printing) return [0, this.#order.length];
    return [this.#offsets.indexAt(this.#scrollTop), this.#offsets.indexAt(this.#scrollTop + this.#viewportHeight - HEAD_PX) + 1];
  }

  #renderDeferred() {
    this.#renderScheduled = false;
    for (const key of this.#deferredKeys) {
      const row = this.#rows(key);
      if (row !== undefined) this.#views.get(key)?.paint(row);
    }
    this.#deferredKeys.clear();
    this.render();
  }

  /** Render the visible rows and remove those far from the viewport. */
  render() {
    if (this.#rowTemplate === null) return;
    const [from, to] = this.#visibleRange();
    const overscan = this.#painted ? OVERSCAN : 0;
    const first = Math.max(0, from - overscan);
    const last = Math.min(this.#order.length, to + overscan);
    const keysToRender = new Set(this.#order.slice(first, last));
    for (const key of this.#open.keys()) keysToRender.add(key);
    const { key: active } = this.#cursor;
    if (active !== null && this.#index.has(active)) keysToRender.add(active);
    for (const [key, view] of this.#views) {
      if (!keysToRender.has(key)) {
        view.element.remove();
        this.#views.delete(key);
      }
    }
    const elements = [];
    for (const key of [...keysToRender].sort((a, b) => this.#index.get(a) - this.#index.get(b))) {
      const index = this.#index.get(key);
      const view = this.#views.get(key) ?? this.#createView(key);
      if (view === null) continue;
      attr(view.element, "aria-rowindex", index + 2);
      const y = this.#offsets.top(index);
      view.element.style.top = `${y}px`;
      elements.push(view.element);
      const open = this.#open.get(key);
      if (open) {
        open.element.style.top = `${y + ROW_PX}px`;
        elements.push(open.element);
      }
    }
    orderChildren(this.body, elements);
    if (this.#painted || !this.#views.size) return;
    afterPaint(() => {
      this.#painted = true;
      this.#scheduleRender();
    });
  }

  #createView(key) {
    const row = this.#rows(key);
    if (row === undefined) return null;
    const view = new RowView(this.#rowTemplate, this.#nodes, this.#shortNames, this.#inMaintenance);
    attr(view.element, "data-key", key);
    view.paint(row);
    if (this.#open.has(key)) view.open = true;
    if (this.#conflicts.has(key)) view.conflict = this.#conflicts.get(key);
    this.#views.set(key, view);
    if (key === this.#cursor.key) this.#cursor.updateTabStop();
    return view;
  }

  #print(printing) {
    this.#printing = printing;
    this.element.classList.toggle("printing", printing);
    this.render();
  }

  // -- expanded rows ---------------------------------------------------------------------------------------------------

  /** Expand or collapse a row. */
  toggle(key) {
    const row = this.#rows(key);
    if (row === undefined || !this.#index.has(key)) return;
    if (this.#open.has(key)) {
      this.#close(key);
    } else {
      const content = this.#openRow(row);
      const element = h("div", { class: "grid-detail", role: "row" },
        h("div", { class: "grid-detail-cell", role: "gridcell", "aria-colspan": FIXED_COLUMNS.length + this.#nodes.length, "aria-description": escapeInvisible(row.name) }, content.element));
      this.#setDetailWidth(element);
      this.body.append(element);
      this.#open.set(key, { element, content, height: element.offsetHeight });
      this.#detailObserver.observe(element);
      const view = this.#views.get(key);
      if (view) view.open = true;
    }
    this.#layout();
    this.#onSettled();
  }

  /** Make an expanded row's content as wide as the viewport, so that it does not scroll horizontally with the columns. */
  #setDetailWidth(element) {
    element.firstElementChild.style.width = `${this.#viewportWidth}px`;
  }

  #close(key) {
    const { element, content } = this.#open.get(key);
    this.#detailObserver.unobserve(element);
    content.close();
    element.remove();
    this.#open.delete(key);
    const view = this.#views.get(key);
    if (view) view.open = false;
  }

  // -- the mouse -------------------------------------------------------------------------------------------------------

  #onClick(event) {
    const sorter = event.target.closest(".sort");
    if (sorter) {
      this.#onSort(sorter.dataset.column);
      return;
    }
    if (event.target.closest("a, .grid-detail")) return;
    // A click applies to the row on which the press started. A keyboard click has no press.
    const key = (event.detail > 0 && this.#pointer.pressedRowKey) || event.target.closest(".grid-row")?.dataset.key;
    this.#pointer.pressedRowKey = null;
    // Selecting text must not toggle the row.
    if (key && (event.target.closest("button") || getSelection().isCollapsed)) this.toggle(key);
  }
}
