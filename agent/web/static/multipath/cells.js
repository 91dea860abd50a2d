// What a cell of the matrix says, in its few characters and for those who hear it, and how grave it is what is worth knowing of it.

import { codeText, compare, isGrave, t, tOr } from "../strings.js";

/** The word for a state; one that this page does not know stands for itself. */
export const stateWord = (state) => tOr(`state.${state}`, state);

/** The text of a cell: usable of expected paths. What is not known has no number that could be taken for one. */
export function cellText({ state, usable, expected, reasons }) {
  if (state === "unknown") return "?";
  if (state === "pending") return "…";
  if (usable === null) return "–";
  if (expected === null) return reasons.includes("paths-not-learned") ? `${usable}/?` : `${usable}`;
  return `${usable}/${expected}`;
}

/** How grave flags are together: "grave", "noted", or "" if there are none. */
export const gravityOf = (flags) => (flags.length === 0 ? "" : flags.some(isGrave) ? "grave" : "noted");

/** A cell in words. They hold what is seen of it, by which speech input calls it (WCAG 2.5.3). */
export function cellLabel(node, cell) {
  if (cell === undefined) return t("multipath.cell-none", { node });
  const { state, usable, reasons, last, flags } = cell;
  const values = { node, state: stateWord(state), paths: cellText(cell) };
  const counted = state !== "unknown" && state !== "pending" && usable !== null;
  const key = counted ? "multipath.cell-label" : "multipath.cell-label-bare";
  const said = [t(key, values), ...reasons.map(codeText)];
  if (onLastPath(cell)) said.push(t("multipath.last-path"));
  if (last !== null) said.push(t("multipath.cell-last", { state: stateWord(last) }));
  for (const flag of flags) said.push(state === "unknown" ? t("multipath.last-known", { what: codeText(flag) }) : codeText(flag));
  return said.join("; ");
}

/** Whether two cells, or two that are not there, say the same. */
export function sameCell(a, b) {
  if (a === b) return true;
  if (!a || !b || a.state !== b.state || a.usable !== b.usable || a.expected !== b.expected || a.last !== b.last) return false;
  return sameList(a.reasons, b.reasons) && sameList(a.flags, b.flags);
}

const sameList = (a, b) => a.length === b.length && a.every((item, index) => item === b[index]);

/** The name of the chip and the filter of the LUNs that have one path left somewhere. It is no state: such a LUN may be healthy. */
export const LAST_PATH = "last-path";

/** Whether a cell works by one path alone, whatever is expected of it. */
export const onLastPath = ({ state, usable }) => usable === 1 && (state === "degraded" || state === "healthy");

/** The rank of a cell that works with too few paths: their number, an accepted last one after one that is not. Infinity of any other. */
export const pathsLeft = (cell) => (cell.state === "degraded" ? cell.usable ?? 0 : onLastPath(cell) ? 1.5 : Infinity);

/** Whether a row cannot wait: the LUN does not work somewhere, or its data is at risk. */
export const isDown = ({ state, flags }) => state === "failed" || state === "partial" || flags.some(isGrave);

/** Whether anything is wrong with a row, or may be. What was accepted is not. */
export const isWrong = (row) => isDown(row) || !["healthy", "pending", "unused"].includes(row.state);

/** How bad a cell is, the worst the least; among those that work, by the paths that are left. Infinity if it is well. */
function badness(cell) {
  const { state, flags } = cell;
  if (state === "failed") return 0;
  if (state === "missing") return 1;
  if (state !== "unknown" && flags.some(isGrave)) return 2;
  if (pathsLeft(cell) < Infinity) return 4 - 1 / (1 + pathsLeft(cell));
  if (state === "healthy" || state === "absent") return Infinity;
  return state === "pending" || state === "unexpected" ? 5 : 4;
}

/** Where a row is worst, `{node, cell, more}`, `more` being how many other cells are not well; null if all are. `resting` nodes come last. */
export function worstOf({ cells }, resting) {
  const unwell = [...cells].filter(([, cell]) => badness(cell) < Infinity);
  unwell.sort(([a, one], [b, other]) => resting.has(a) - resting.has(b) || badness(one) - badness(other) || compare(a, b));
  return unwell.length ? { node: unwell[0][0], cell: unwell[0][1], more: unwell.length - 1 } : null;
}
