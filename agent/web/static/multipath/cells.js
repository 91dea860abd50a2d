// Text, accessible labels and severity for the cells of the health matrix. A cell is one LUN's status on one node.

import { codeText, compare, isCritical, t, tOr } from "../strings.js";

/** Return the localized label for a state, or the state itself if it is unknown. */
export const stateLabel = (state) => tOr(`state.${state}`, state);

/** Return a cell's text: usable/expected paths. An unknown cell shows no number, which could be mistaken for a current one. */
export function cellText({ state, usable, expected, reasons }) {
  if (state === "unknown") return "?";
  if (state === "pending") return "…";
  if (usable === null) return "–";
  if (expected === null) return reasons.includes("paths-not-learned") ? `${usable}/?` : `${usable}`;
  return `${usable}/${expected}`;
}

/** Describe the `paths` of a full cell. As in the problem's message, a failed path counts even if it was never learned. */
export function pathsText({ usable = 0, expected = null, failed = 0, visible = 0 }) {
  if (expected === null) return t("multipath.paths-count", { usable });
  return t("multipath.paths", { usable, expected: failed ? Math.max(expected, visible) : expected });
}

/** Return the combined severity of the flags: "grave" if any is critical, otherwise "noted", or "" if there are none. */
export const flagSeverity = (flags) => (flags.length === 0 ? "" : flags.some(isCritical) ? "grave" : "noted");

/** Return a cell's accessible label. It contains the visible text, so that speech input can address the cell (WCAG 2.5.3). */
export function cellLabel(node, cell) {
  if (cell === undefined) return t("multipath.cell-none", { node });
  const { state, usable, reasons, last, flags } = cell;
  const values = { node, state: stateLabel(state), paths: cellText(cell) };
  const hasCount = state !== "unknown" && state !== "pending" && usable !== null;
  const key = hasCount ? "multipath.cell-label" : "multipath.cell-label-bare";
  const parts = [t(key, values), ...reasons.map(codeText)];
  if (onLastPath(cell)) parts.push(t("multipath.last-path"));
  if (last !== null) parts.push(t("multipath.cell-last", { state: stateLabel(last) }));
  for (const flag of flags) parts.push(state === "unknown" ? t("multipath.last-known", { what: codeText(flag) }) : codeText(flag));
  return parts.join("; ");
}

/** Return whether two cells are equal. Either may be undefined. */
export function sameCell(a, b) {
  if (a === b) return true;
  if (!a || !b || a.state !== b.state || a.usable !== b.usable || a.expected !== b.expected || a.last !== b.last) return false;
  return sameList(a.reasons, b.reasons) && sameList(a.flags, b.flags);
}

const sameList = (a, b) => a.length === b.length && a.every((item, index) => item === b[index]);

/** The chip and filter for LUNs that have only one path left on some node. This is not a state: such a LUN may be healthy. */
export const LAST_PATH = "last-path";

/** Return whether a cell works with a single path, regardless of how many are expected. */
export const onLastPath = ({ state, usable }) => usable === 1 && (state === "degraded" || state === "healthy");

/** Rank a working cell by its usable paths. An accepted last path ranks after one that is not accepted. Other cells rank as Infinity. */
export const pathsLeft = (cell) => (cell.state === "degraded" ? cell.usable ?? 0 : onLastPath(cell) ? 1.5 : Infinity);

/** Return whether a row is urgent: the LUN does not work on some node, or its data is at risk. */
export const isDown = ({ state, flags }) => state === "failed" || state === "partial" || flags.some(isCritical);

/** Rank a cell by severity, lowest for the worst. Working cells rank by their remaining paths. A healthy cell ranks as Infinity. */
function severityRank(cell) {
  const { state, flags } = cell;
  if (state === "failed") return 0;
  if (state === "missing") return 1;
  if (state !== "unknown" && flags.some(isCritical)) return 2;
  if (pathsLeft(cell) < Infinity) return 4 - 1 / (1 + pathsLeft(cell));
  if (state === "healthy" || state === "absent") return Infinity;
  return state === "pending" || state === "unexpected" ? 5 : 4;
}

/**
 * Return a row's worst cell as `{node, cell, more}`, or null if all cells are healthy.
 *
 * `more` is the number of other unhealthy cells. Nodes in `inMaintenance` rank last.
 */
export function worstCell({ cells }, inMaintenance) {
  const unhealthy = [...cells].filter(([, cell]) => severityRank(cell) < Infinity);
  unhealthy.sort(([a, cellA], [b, cellB]) => inMaintenance.has(a) - inMaintenance.has(b) || severityRank(cellA) - severityRank(cellB) || compare(a, b));
  return unhealthy.length ? { node: unhealthy[0][0], cell: unhealthy[0][1], more: unhealthy.length - 1 } : null;
}
