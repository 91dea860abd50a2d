// Line diffs: computed from two texts or from an edit's options, or parsed from the agent's unified diff. Only `diffView` uses the DOM.

import { h } from "../dom.js";
import { t } from "../strings.js";

const CONTEXT_LINES = 3;
const MAX_LCS_CELLS = 4_000_000;
const TAG_BY_SIGN = { "+": "ins", "-": "del" };

/**
 * Return `[sign, text]` for each line. The sign is " " for a common line, "-" for a removed line and "+" for an added line.
 *
 * This uses a longest common subsequence, unless its table would exceed `MAX_LCS_CELLS`.
 */
export function diffLines(before, after) {
  const [a, b] = [before.split("\n"), after.split("\n")];
  let head = 0;
  while (head < a.length && head < b.length && a[head] === b[head]) head += 1;
  let tail = 0;
  while (tail < a.length - head && tail < b.length - head && a[a.length - 1 - tail] === b[b.length - 1 - tail]) tail += 1;
  const unchanged = (lines) => lines.map((line) => [" ", line]);
  return [...unchanged(a.slice(0, head)), ...lcsDiff(a.slice(head, a.length - tail), b.slice(head, b.length - tail)), ...unchanged(a.slice(a.length - tail))];
}

function lcsDiff(a, b) {
  const width = b.length + 1;
  if (a.length * b.length > MAX_LCS_CELLS) return [...a.map((line) => ["-", line]), ...b.map((line) => ["+", line])];
  // longest[i * width + j] is the length of the longest common subsequence of a[i:] and b[j:].
  const longest = new Uint32Array((a.length + 1) * width);
  for (let i = a.length - 1; i >= 0; i -= 1) {
    for (let j = b.length - 1; j >= 0; j -= 1) {
      longest[i * width + j] = a[i] === b[j] ? longest[(i + 1) * width + j + 1] + 1 : Math.max(longest[(i + 1) * width + j], longest[i * width + j + 1]);
    }
  }
  const result = [];
  let [i, j] = [0, 0];
  while (i < a.length || j < b.length) {
    if (i < a.length && j < b.length && a[i] === b[j]) {
      result.push([" ", a[i]]);
      i += 1;
      j += 1;
    } else if (i < a.length && (j === b.length || longest[(i + 1) * width + j] >= longest[i * width + j + 1])) {
      result.push(["-", a[i]]);
      i += 1;
    } else {
      result.push(["+", b[j]]);
      j += 1;
    }
  }
  return result;
}

/** Keep unchanged lines only near changed lines. Each omitted run becomes one line with the sign "…". */
export function withContext(lines, context = CONTEXT_LINES) {
  const keep = new Array(lines.length).fill(false);
  lines.forEach(([sign], index) => {
    if (sign !== " ") keep.fill(true, Math.max(0, index - context), index + context + 1);
  });
  // Do not omit a single line, because the ellipsis would take the same space.
  keep.forEach((shown, index) => {
    if (!shown && keep[index - 1] !== false && keep[index + 1] !== false) keep[index] = true;
  });
  const result = [];
  lines.forEach((line, index) => {
    if (keep[index]) result.push(line);
    else if (result.at(-1)?.[0] !== "…") result.push(["…", ""]);
  });
  return result;
}

/** Return the diff lines for an edit's changes to the options of one key. Multi-line values are compared line by line. */
export function optionLines(options) {
  return options.flatMap(({ option, before, after }) => {
    if (`${before ?? ""}${after ?? ""}`.includes("\n")) {
      const [oldText, newText] = [before, after].map((value) => (value === null ? "" : String(value).replace(/\n$/, "")));
      if (before === null) return newText.split("\n").map((line) => ["+", line]);
      if (after === null) return oldText.split("\n").map((line) => ["-", line]);
      return withContext(diffLines(oldText, newText));
    }
    const optionLine = (sign, value) => (value === null ? [] : [[sign, `${option} ${value}`]]);
    return [...optionLine("-", before), ...optionLine("+", after)];
  });
}

/** Parse a unified diff into lines, without its header. */
export function unifiedLines(diff) {
  return diff
    .split("\n")
    .filter((line, index, all) => !(line.startsWith("--- ") || line.startsWith("+++ ") || (line === "" && index === all.length - 1)))
    .map((line) => (line.startsWith("@@") ? ["…", ""] : [line[0] ?? " ", line.slice(1)]))
    .filter(([sign], index) => sign !== "…" || index > 0);
}

/** Render diff lines with their signs. Removed lines are `<del>` elements and added lines are `<ins>` elements. */
export function diffView(lines) {
  return h("div", { class: "diff mono", role: "group", "aria-label": t("history.diff") },
    lines.map(([sign, line]) => h(TAG_BY_SIGN[sign] ?? "span", { class: "line" }, `${sign === "-" ? "−" : sign} ${line.replaceAll("\t", "    ")}`)));
}
