// The columns of the nodes: how each is headed, and what its cells come to.

import { compare, number, t, tOr } from "../strings.js";
import { stateWord } from "./cells.js";
import { cellRank, CELL_STATES } from "./query.js";

/** A name of so many characters fits above its column. */
const FITS = 12;
const SEPARATORS = "-_.:";

/** How many characters, up to a separator, all names begin with. */
function common(names) {
  const [first, ...others] = names;
  let same = 0;
  while (same < first.length && others.every((name) => name[same] === first[same])) same += 1;
  while (same > 0 && !SEPARATORS.includes(first[same - 1])) same -= 1;
  return same;
}

const backwards = (name) => [...name].reverse().join("");

/** Names as heads of columns: where they are long, what all of them begin and end with is left out. The same order. */
export function shortNames(names) {
  if (names.length < 2 || names.every((name) => name.length <= FITS)) return names;
  const begin = common(names);
  const end = common(names.map((name) => backwards(name.slice(begin))));
  if (names.some((name) => name.length === begin + end)) return names;
  return names.map((name) => `${begin ? "…" : ""}${name.slice(begin, name.length - end)}${end ? "…" : ""}`);
}

/** How many cells of each node are in each state. Only rows that are others are counted anew. */
export class Tallies {
  #rows = new Map();
  #counts = new Map();

  /** Count what a store of rows holds now. */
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

  /** Of a node: the rank of its worst cells, their count, how many are not healthy, and how many it has. */
  of(node) {
    const counts = this.#counts.get(node) ?? [];
    const worst = counts.findIndex((count) => count > 0);
    const n = counts.reduce((sum, count) => sum + count, 0);
    return { worst, count: counts[worst], bad: n - (counts[cellRank("healthy")] ?? 0), n };
  }
}

/**
 * A head for each node: the worst of its cells and how many are so; what is healthy needs no attention. `reporters` says of each node how far
 * its word goes, `resting` holds those in maintenance. Gives `{name, short, state, label, count, away, maintenance}` by name.
 */
export function columnsOf(tallies, reporters, resting) {
  const names = [...reporters.keys()].sort(compare);
  const shorts = shortNames(names);
  return names.map((name, index) => {
    const { worst, count, bad, n } = tallies.of(name);
    const reporter = reporters.get(name).state;
    const state = CELL_STATES[worst] ?? "absent";
    const maintenance = resting.has(name);
    const said = [t("multipath.node-label", { node: name, state: reporter === "fresh" ? stateWord(state) : tOr(`node.${reporter}`, reporter), bad, n })];
    if (maintenance) said.push(t("multipath.node-maintenance"));
    return { name, short: shorts[index], state, label: said.join("; "), count: n ? number(count) : "–", away: reporter !== "fresh", maintenance };
  });
}
