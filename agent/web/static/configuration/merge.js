// Three-way merges of sections (option by option) and of texts (line by line). This module does no I/O.

import { diffLines } from "../history/diff.js";

/** Return whether two sections are equal. A section is an object of options, or null if it is absent. */
export function sameSection(a, b) {
  if (!a || !b) return !a && !b;
  const names = Object.keys(a);
  return names.length === Object.keys(b).length && names.every((name) => a[name] === b[name]);
}

function classifyChange(equal, base, mine, theirs) {
  if (equal(mine, base)) return equal(theirs, base) ? null : "theirs";
  if (equal(theirs, base)) return "mine";
  return equal(mine, theirs) ? "both" : "clash";
}

const sameValue = (a, b) => (a ?? "") === (b ?? "");

/**
 * Compare two documents with their common base, and return one row per difference. A document maps keys to options.
 *
 * A row describes one option. If one side added or removed the section, the row describes the whole section and `option` is null. `kind` is
 * the side that changed: `mine`, `theirs`, `both` (identically) or `clash`.
 */
export function threeWay(base, mine, theirs) {
  const rows = [];
  for (const key of new Set([...base.keys(), ...mine.keys(), ...theirs.keys()])) {
    const [b, m, t] = [base, mine, theirs].map((document) => document.get(key) ?? null);
    const addedByBoth = b === null && m !== null && t !== null;
    if (addedByBoth || (b && m && t)) {
      for (const option of [...new Set([b ?? {}, m, t].flatMap(Object.keys))].sort()) {
        const values = [b?.[option], m[option], t[option]];
        const kind = classifyChange(sameValue, ...values);
        if (kind) rows.push({ id: `${key} ${option}`, key, option, base: values[0] ?? "", mine: values[1] ?? "", theirs: values[2] ?? "", kind });
      }
    } else {
      const kind = classifyChange(sameSection, b, m, t);
      if (kind) rows.push({ id: key, key, option: null, base: b, mine: m, theirs: t, kind });
    }
  }
  return rows.sort((a, b) => (a.id < b.id ? -1 : 1));
}

/** Return the pending sections to apply on top of `theirs`: my changes, and the clashing ones whose `id` is in `keepMine`. */
export function rebaseChanges(rows, theirs, keepMine) {
  const pending = new Map();
  for (const { id, key, option, mine, kind } of rows) {
    if (kind !== "mine" && !(kind === "clash" && keepMine.has(id))) continue;
    if (option === null) {
      pending.set(key, mine);
      continue;
    }
    const options = { ...(pending.get(key) ?? theirs.get(key)) };
    if (mine === "") delete options[option];
    else options[option] = mine;
    pending.set(key, options);
  }
  return pending;
}

// -- lines -------------------------------------------------------------------------------------------------------------

/** Return the differences from `base` to `text` as hunks. `{start, end, lines}` replaces the base lines in [start, end) with `lines`. */
function diffHunks(base, text) {
  const result = [];
  let position = 0;
  let open = null;
  for (const [sign, line] of diffLines(base, text)) {
    if (sign === " ") {
      open = null;
      position += 1;
      continue;
    }
    if (open === null) result.push((open = { start: position, end: position, lines: [] }));
    if (sign === "+") open.lines.push(line);
    else open.end = position += 1;
  }
  return result;
}

const sameLines = (a, b) => a.length === b.length && a.every((line, index) => line === b[index]);

/** Return the lines in [start, end) with the hunks applied. The hunks must lie within that range. */
function applyHunks(lines, start, end, hunks) {
  const result = [];
  let position = start;
  for (const hunk of hunks) {
    result.push(...lines.slice(position, hunk.start), ...hunk.lines);
    position = hunk.end;
  }
  return [...result, ...lines.slice(position, end)];
}

/**
 * Merge two versions of a text and return `{text, clashes}`.
 *
 * If both sides changed the same lines differently, both versions appear between conflict markers. The markers are invalid in a
 * configuration, so they cannot be saved by accident.
 */
export function mergeText(base, mine, theirs, names) {
  const lines = base.split("\n");
  const [left, right] = [diffHunks(base, mine), diffHunks(base, theirs)];
  const result = [];
  let position = 0;
  let clashes = 0;
  while (left.length || right.length) {
    const start = Math.min(left[0]?.start ?? Infinity, right[0]?.start ?? Infinity);
    let end = start;
    const myHunks = [];
    const theirHunks = [];
    // Adjacent hunks form one region, because an insertion next to a change may depend on that change.
    for (let grown = true; grown;) {
      grown = false;
      for (const [from, into] of [[left, myHunks], [right, theirHunks]]) {
        while (from.length && from[0].start <= end) {
          end = Math.max(end, from[0].end);
          into.push(from.shift());
          grown = true;
        }
      }
    }
    result.push(...lines.slice(position, start));
    const [myLines, theirLines] = [applyHunks(lines, start, end, myHunks), applyHunks(lines, start, end, theirHunks)];
    if (!theirHunks.length || sameLines(myLines, theirLines)) result.push(...myLines);
    else if (!myHunks.length) result.push(...theirLines);
    else {
      clashes += 1;
      result.push(`<<<<<<< ${names.mine}`, ...myLines, "=======", ...theirLines, `>>>>>>> ${names.theirs}`);
    }
    position = end;
  }
  return { text: [...result, ...lines.slice(position)].join("\n"), clashes };
}

// -- conflicts ----------------------------------------------------------------------------------------------------------

/** List the options of a conflict's values, and whether the values agree on each. A value is an object, or null for a removed section. */
export function compareOptions(values) {
  const names = [...new Set(values.flatMap((value) => Object.keys(value ?? {})))].sort();
  return names.map((name) => {
    const siblingValues = values.map((value) => value?.[name] ?? "");
    return { name, siblingValues, agreed: siblingValues.every((other) => other === siblingValues[0]) };
  });
}
