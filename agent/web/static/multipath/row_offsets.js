// The vertical positions of the grid's rows. All rows have the same height, and an expanded row has its content below it.

export const ROW_PX = 42;

/** The positions of `count` rows, in pixels from the top of the first. `expanded` lists `[index, content height]` for each expanded row. */
export class RowOffsets {
  #expanded;

  constructor(count = 0, expanded = []) {
    this.#expanded = expanded.toSorted(([a], [b]) => a - b);
    this.totalHeight = this.top(count);
  }

  /** Return the position of a row's top edge. */
  top(index) {
    let extra = 0;
    for (const [expandedIndex, height] of this.#expanded) if (expandedIndex < index) extra += height;
    return index * ROW_PX + extra;
  }

  /** Return the index of the row at a position. The content of an expanded row belongs to that row. */
  indexAt(pixels) {
    let extra = 0;
    for (const [index, height] of this.#expanded) {
      const contentTop = (index + 1) * ROW_PX + extra;
      if (pixels < contentTop) break;
      if (pixels < contentTop + height) return index;
      extra += height;
    }
    return Math.max(0, Math.floor((pixels - extra) / ROW_PX));
  }
}
