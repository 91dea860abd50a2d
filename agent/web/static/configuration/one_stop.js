// A table of controls as one tab stop, with the arrow keys within it (ARIA practices, grid pattern).

import { attr } from "../dom.js";

const CONTROLS = "input, button, a[href]";
const PAGE_ROWS = 10;

const usable = (row) => [...row.querySelectorAll(CONTROLS)].filter((each) => !each.disabled && !each.hidden);
const within = (list, index) => list[Math.max(0, Math.min(index, list.length - 1))];

/** Whether a key is for the caret of a text field: the arrows leave it only at its ends. */
function movesCaret({ key, ctrlKey, target: { type, value, selectionStart, selectionEnd } }) {
  if (type !== "text" || ctrlKey) return false;
  return { Home: true, End: true, ArrowLeft: selectionEnd > 0, ArrowRight: selectionStart < value.length }[key] ?? false;
}

/** The control of a row that is in the place of another row's. */
function counterpart(row, control) {
  const cell = control.closest("th, td");
  const there = row.cells[cell.cellIndex];
  const same = there.querySelectorAll(CONTROLS)[[...cell.querySelectorAll(CONTROLS)].indexOf(control)];
  return usable(there).includes(same) ? same : usable(there)[0] ?? usable(row)[0];
}

export class OneStop {
  #body;
  #rows;
  #stop = null;

  /** `rows` selects the rows of `body` that take part; others, such as a form below a row, keep their own stops. */
  constructor(body, rows) {
    this.#body = body;
    this.#rows = rows;
    body.addEventListener("keydown", (event) => this.#pressed(event));
    body.addEventListener("focusin", ({ target }) => {
      if (!target.closest(rows) || !target.matches(CONTROLS)) return;
      this.#stop = target;
      this.rove();
    });
  }

  /** Leave one stop: where the focus was last, else in that row, else the first. To be called when rows or controls have changed. */
  rove() {
    const rows = [...this.#body.querySelectorAll(this.#rows)];
    const row = rows.find((each) => each.contains(this.#stop)) ?? rows[0];
    const near = row ? usable(row) : [];
    const stop = near.includes(this.#stop) ? this.#stop : near[0];
    for (const each of rows) for (const control of each.querySelectorAll(CONTROLS)) attr(control, "tabindex", control === stop ? "0" : "-1");
  }

  #pressed(event) {
    const { key, target, ctrlKey } = event;
    const row = target.closest(this.#rows);
    if (!row || !target.matches(CONTROLS) || event.altKey || event.metaKey || event.shiftKey || event.isComposing || movesCaret(event)) return;
    const down = (ctrlKey ? { Home: -Infinity, End: Infinity } : { ArrowUp: -1, ArrowDown: 1, PageUp: -PAGE_ROWS, PageDown: PAGE_ROWS })[key];
    const along = !ctrlKey && { ArrowLeft: -1, ArrowRight: 1, Home: -Infinity, End: Infinity }[key];
    if (!down && !along) return;
    event.preventDefault();
    const rows = [...this.#body.querySelectorAll(this.#rows)];
    const next = down ? counterpart(within(rows, rows.indexOf(row) + down), target) : within(usable(row), usable(row).indexOf(target) + along);
    next?.focus();
  }
}
