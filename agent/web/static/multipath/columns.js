// The node columns of the grid: their headings and the state counts of their cells.

import { compare, formatNumber, t, tOr } from "../strings.js";
import { stateLabel } from "./cells.js";
import { CELL_STATES, cellRank } from "./query.js";

/** The longest name, in characters, that fits in a column heading. */
const MAX_HEADING_LENGTH = 12;
const SEPARATORS = "-_.:";

/** Return the length of the names' common prefix, cut at a separator. */
function commonPrefixLength(names) {
  const [first, ...others] = names;
  let length = 0;
  while (length < first.length && others.every((name) => name[length] === first[length])) length += 1;
  while (length > 0 && !SEPARATORS.includes(first[length - 1])) length -= 1;
  return length;
}

const reversed = (name) => [...name].reverse().join("");

/** Return the names as column headings, in the same order. If any name is long, the common prefix and suffix are omitted. */
export function shortNames(names) {
  if (names.length < 2 || names.every((name) => name.length <= MAX_HEADING_LENGTH)) return names;
  const prefixLength = commonPrefixLength(names);
  const suffixLength = commonPrefixLength(names.map((name) => reversed(name.slice(prefixLength))));
  if (names.some((name) => name.length === prefixLength + suffixLength)) return names;
  return names.map((name) => `${prefixLength ? "…" : ""}${name.slice(prefixLength, name.length - suffixLength)}${suffixLength ? "…" : ""}`);
}

/** Counts of cells by node and state. The counts are incremental: only changed rows are recounted. */
export class CellCounts {
  #rows = new Map();
  #counts = new Map();

  /** Update the counts from the current rows of the matrix. */
  follow(matrix) {
    for (const [key, row] of this.#rows) {
      if (matrix.get(key) === row) continue;
      this.#add(row, -1);
      this.#rows.delete(key);
    }
    for (const row of matrix.values()) {
      if (this.#rows.has(row.key)) continue;
      this.#add(row, 1);
      this.#rows.set(row.key, row);
    }
  }

  #add(row, step) {
    row.cells.forEach(({ state }, node) => {
      let counts = this.#counts.get(node);
      if (counts === undefined) this.#counts.set(node, (counts = CELL_STATES.map(() => 0)));
      if (state !== "absent") counts[cellRank(state)] += step;
    });
  }

  /** Return a node's worst cell rank, the number of cells with that rank, the number of unhealthy cells, and the total. */
  of(node) {
    const counts = this.#counts.get(node) ?? [];
    const worst = counts.findIndex((count) => count > 0);
    const n = counts.reduce((sum, count) => sum + count, 0);
    return { worst, count: counts[worst], bad: n - (counts[cellRank("healthy")] ?? 0), n };
  }
}

/**
 * Return `{name, short, state, label, count, away, maintenance}` for each node's heading, sorted by name.
 *
 * A heading shows the node's worst cell state and the number of cells in that state, because healthy cells need no attention. `reporters`
 * has the freshness of each node's report. `inMaintenance` is the set of nodes in maintenance.
 */
export function nodeColumns(cellCounts, reporters, inMaintenance) {
  const names = [...reporters.keys()].sort(compare);
  const headings = shortNames(names);
  return names.map((name, index) => {
    const { worst, count, bad, n } = cellCounts.of(name);
    const freshness = reporters.get(name).state;
    const state = CELL_STATES[worst] ?? "absent";
    const maintenance = inMaintenance.has(name);
    const labelParts = [t("multipath.node-label", { node: name, state: freshness === "fresh" ? stateLabel(state) : tOr(`node.${freshness}`, freshness), bad, n })];
    if (maintenance) labelParts.push(t("multipath.node-maintenance"));
    const away = freshness !== "fresh";
    const shownCount = n ? formatNumber(count) : away ? "?" : "–";
    return { name, short: headings[index], state, label: labelParts.join("; "), count: shownCount, away, maintenance };
  });
}
