// A roving tabindex: makes a table of controls a single tab stop that is navigated with the arrow keys (ARIA practices, grid pattern).

import { attr } from "../dom.js";

const CONTROLS = "input, button, a[href]";
const PAGE_ROWS = 10;

const enabledControls = (row) => [...row.querySelectorAll(CONTROLS)].filter((candidate) => !candidate.disabled && !candidate.hidden);
const clampedAt = (list, index) => list[Math.max(0, Math.min(index, list.length - 1))];

/** Return whether a key moves the caret of a text field. The arrow keys leave the field only at its ends. */
function movesCaret({ key, ctrlKey, target: { type, value, selectionStart, selectionEnd } }) {
  if (type !== "text" || ctrlKey) return false;
  return { Home: true, End: true, ArrowLeft: selectionEnd > 0, ArrowRight: selectionStart < value.length }[key] ?? false;
}

/** Return the control in `row` that is in the same position as `control` is in its own row. */
function counterpart(row, control) {
  const cell = control.closest("th, td");
  const targetCell = row.cells[cell.cellIndex];
  const samePosition = targetCell.querySelectorAll(CONTROLS)[[...cell.querySelectorAll(CONTROLS)].indexOf(control)];
  return enabledControls(targetCell).includes(samePosition) ? samePosition : enabledControls(targetCell)[0] ?? enabledControls(row)[0];
}

export class RovingTabindex {
  #body;
  #rowSelector;
  #stop = null;

  /** `rows` is a selector for the participating rows of `body`. Other rows, such as a form below a row, keep their own tab stops. */
  constructor(body, rows) {
    this.#body = body;
    this.#rowSelector = rows;
    body.addEventListener("keydown", (event) => this.#onKeyDown(event));
    body.addEventListener("focusin", ({ target }) => {
      if (!target.closest(rows) || !target.matches(CONTROLS)) return;
      this.#stop = target;
      this.updateTabStop();
    });
  }

  /** Keep exactly one tab stop: the last focused control, else one in its row, else the first. Call this after rows or controls change. */
  updateTabStop() {
    const rows = [...this.#body.querySelectorAll(this.#rowSelector)];
    const row = rows.find((candidate) => candidate.contains(this.#stop)) ?? rows[0];
    const controls = row ? enabledControls(row) : [];
    const stop = controls.includes(this.#stop) ? this.#stop : controls[0];
    for (const candidate of rows) for (const control of candidate.querySelectorAll(CONTROLS)) attr(control, "tabindex", control === stop ? "0" : "-1");
  }

  #onKeyDown(event) {
    const { key, target, ctrlKey } = event;
    const row = target.closest(this.#rowSelector);
    if (!row || !target.matches(CONTROLS) || event.altKey || event.metaKey || event.shiftKey || event.isComposing || movesCaret(event)) return;
    const rowStep = (ctrlKey ? { Home: -Infinity, End: Infinity } : { ArrowUp: -1, ArrowDown: 1, PageUp: -PAGE_ROWS, PageDown: PAGE_ROWS })[key];
    const columnStep = !ctrlKey && { ArrowLeft: -1, ArrowRight: 1, Home: -Infinity, End: Infinity }[key];
    if (!rowStep && !columnStep) return;
    event.preventDefault();
    const rows = [...this.#body.querySelectorAll(this.#rowSelector)];
    const next = rowStep ? counterpart(clampedAt(rows, rows.indexOf(row) + rowStep), target) : clampedAt(enabledControls(row), enabledControls(row).indexOf(target) + columnStep);
    next?.focus();
  }
}
