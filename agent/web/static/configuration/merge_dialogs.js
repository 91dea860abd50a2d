// Three-way merge dialogs that show the base version, the changes by others, and the user's changes. No input is discarded without asking.

import { h, uniqueId } from "../dom.js";
import { keyName } from "../history/labels.js";
import { t } from "../strings.js";
import { dialog } from "../widgets/dialog.js";
import { TextEditor } from "../widgets/text_editor.js";
import { mergeText, rebaseChanges, threeWay } from "./merge.js";
import { textValue, valueCell } from "./values.js";

const COLUMNS = ["what", "base", "theirs", "mine"];

function tableHead() {
  return h("thead", {}, h("tr", {}, COLUMNS.map((name) => h("th", { scope: "col" }, t(`configuration.three.${name}`)))));
}

function tableRow({ key, option, base, theirs, mine }, names, choice = null) {
  const rowHeader = h("th", { scope: "row" }, keyName(key, names), option === null ? null : h("div", { class: "mono" }, option));
  const cell = (value, column, side) => h("td", { "data-column": t(`configuration.three.${column}`) }, choice ? choice(side, valueCell(value)) : valueCell(value));
  return h("tr", {}, rowHeader, h("td", { "data-column": t("configuration.three.base") }, valueCell(base)), cell(theirs, "theirs", "theirs"), cell(mine, "mine", "mine"));
}

function table(rows, names, label, choice) {
  return h("div", { class: "scrolls" }, h("table", { class: "plain three-way", "aria-label": label }, tableHead(), h("tbody", {}, rows.map((row) => tableRow(row, names, choice && ((side, value) => choice(row, side, value)))))));
}

/** Show the merge dialog for sections. Resolve to the pending changes on top of `theirs`, or to null if the user postpones the merge. */
export function mergeSectionsDialog({ base, mine, theirs, names, by }) {
  const rows = threeWay(base, mine, theirs);
  const rowsOfKind = (...kinds) => rows.filter(({ kind }) => kinds.includes(kind));
  const clashes = rowsOfKind("clash");
  const chosenSides = new Map();
  const pick = (row, side, value) => {
    const group = groups.get(row.id) ?? groups.set(row.id, uniqueId("side")).get(row.id);
    const input = h("input", { type: "radio", name: group, value: side, required: true, on: { change: () => chosenSides.set(row.id, side) } });
    return h("label", { class: "pick" }, input, h("span", { class: "visually-hidden" }, t(`configuration.three.take-${side}`)), value);
  };
  const groups = new Map();
  const part = (title, partRows, choice) => partRows.length > 0 && h("section", {}, h("h3", {}, title), table(partRows, names, title, choice));
  const others = rowsOfKind("theirs", "both");
  return dialog({
    title: t("configuration.three.title"),
    content: h("div", { class: "three-way-view" },
      h("p", {}, t("configuration.three.why", { by: by || t("configuration.three.somebody") })),
      part(t("configuration.three.clashes", { n: clashes.length }), clashes, pick),
      part(t("configuration.three.only-mine", { n: rowsOfKind("mine").length }), rowsOfKind("mine")),
      others.length > 0 && h("details", { open: clashes.length === 0 }, h("summary", {}, t("configuration.three.only-theirs", { n: others.length })), table(others, names, t("configuration.three.only-theirs", { n: others.length }))),
      h("p", { class: "muted" }, t("configuration.three.then"))),
    action: t("configuration.three.go-on"),
    cancel: t("configuration.three.later"),
    collect: () => rebaseChanges(rows, theirs, new Set([...chosenSides].filter(([, side]) => side === "mine").map(([id]) => id))),
  });
}

/** Show the merge dialog for the overrides. Resolve to the merged text, or to null if the user postpones the merge. */
export function mergeTextDialog({ base, mine, theirs, by }) {
  const merged = mergeText(base, mine, theirs, { mine: t("configuration.three.mine"), theirs: t("configuration.three.theirs") });
  const editor = new TextEditor({ label: t("configuration.three.result"), changed: () => {} });
  editor.value = merged.text;
  const side = (name, text) => h("section", {}, h("h3", {}, t(`configuration.three.${name}`)), h("pre", { class: "mono side", tabindex: 0 }, textValue(text || "–")));
  return dialog({
    title: t("configuration.three.title-overrides"),
    content: h("div", { class: "three-way-view" },
      h("p", {}, t("configuration.three.why-overrides", { by: by || t("configuration.three.somebody") })),
      h("div", { class: "sides" }, side("base", base), side("theirs", theirs), side("mine", mine)),
      h("section", {}, h("h3", {}, t("configuration.three.result")), merged.clashes ? h("p", { class: "fault" }, t("configuration.three.markers", { n: merged.clashes })) : null, editor.element),
      h("p", { class: "muted" }, t("configuration.three.then"))),
    action: t("configuration.three.go-on"),
    cancel: t("configuration.three.later"),
    collect: () => editor.value,
  });
}
