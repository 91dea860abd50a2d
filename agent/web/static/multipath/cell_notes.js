// The notes on a cell in addition to its state and paths: reasons, warning flags, queueing, and who accepted its paths.

import { attr, h, isolated, stateIcon, syncChildren, text } from "../dom.js";
import { authorLabel } from "../history/labels.js";
import { codeText, formatTime, isCritical, t, tOr } from "../strings.js";
import { stateLabel } from "./cells.js";
import { isCurrent } from "./paths.js";

/** Return a cell's flags as `{code, text, state}`, critical flags first. The flags of an unknown cell are marked as last known. */
export function flagsOf(cell) {
  return [...(cell.flags ?? [])].sort((a, b) => isCritical(b) - isCritical(a)).map((code) => (isCurrent(cell)
    ? { code, text: codeText(code), state: isCritical(code) ? "failed" : "degraded" }
    : { code, text: t("multipath.last-known", { what: codeText(code) }), state: "unknown" }));
}

/** Describe whether I/O is queued when no path is left. Return "" if there is nothing to report. */
export function queueingText({ queueing }) {
  return !queueing || queueing === "none" ? "" : t("multipath.queueing", { queueing: tOr(`nodes.queueing.${queueing}`, queueing) });
}

/** Describe who accepted the paths, until when and why. Return "" if they were not accepted. */
export function acceptedText({ acked }) {
  if (!acked) return "";
  const by = authorLabel({ author: acked.by || "?", person: acked.person });
  const summary = acked.expires ? t("multipath.accepted-until", { by, until: formatTime(acked.expires) }) : t("multipath.accepted-by", { by });
  return acked.reason ? `${summary}: ${acked.reason}` : summary;
}

/** Return all notes on a cell as `{key, code, text, state}`. `state` is "" for a note without a visual style. */
export function cellNotes(cell) {
  const flags = flagsOf(cell);
  const flagged = new Set(flags.map(({ code }) => code));
  const plain = (key, message, code = "") => ({ key, code, text: message, state: "" });
  return [
    ...flags.map((flag) => ({ key: flag.code, ...flag })),
    ...cell.reasons.filter((code) => !flagged.has(code)).map((code) => plain(code, codeText(code), code)),
    ...(cell.last ? [plain("last", t("multipath.last", { state: stateLabel(cell.last.state) }))] : []),
    ...(cell.state === "healthy" || cell.queueing === "off" ? [] : [plain("queueing", queueingText(cell))]),
    plain("accepted", acceptedText(cell)),
  ].filter(({ text: message }) => message);
}

/** Update a list element with the notes. */
export function paintCellNotes(list, notes) {
  syncChildren(list, notes, ({ key, state }) => `${key} ${state}`, ({ state }) => h("li", { "data-state": state || null }, state ? stateIcon(state) : null, isolated("")),
    (item, { text: message, code }) => {
      text(item.lastElementChild, message);
      attr(item, "title", code && code !== message ? code : null);
    });
}
