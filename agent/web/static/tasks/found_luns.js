// The result of a rescan: the LUNs that are not configured, with a link that adds them to the configuration.

import { attr, h, isolated, syncChildren, text } from "../dom.js";
import { compare, formatSize, t } from "../strings.js";

/** The Configuration panel lists no more discovered LUNs than this at a time. */
const MAX_ROWS = 200;

export class FoundLuns {
  #app;

  constructor(app) {
    this.#app = app;
    this.title = h("h2");
    this.body = h("tbody");
    this.table = h("div", { class: "scrolls", tabindex: 0, role: "group", "aria-label": t("tasks.found.table") }, h("table", { class: "plain" },
      h("thead", {}, h("tr", {}, ["wwid", "array", "seen-on"].map((name) => h("th", { scope: "col" }, t(`configuration.column.${name}`))))), this.body));
    this.omitted = h("p", { class: "muted" });
    this.add = h("a");
    this.element = h("div", { class: "found-luns" }, this.title, this.table, this.omitted, h("p", {}, this.add));
  }

  update(task) {
    const shown = task.luns.slice(0, MAX_ROWS);
    const addable = shown.filter(({ retired }) => !retired).map(({ wwid }) => wwid);
    // An empty list does not mean that nothing was found: it lacks namespaces, and the LUNs that have been added since.
    this.element.hidden = shown.length === 0;
    text(this.title, t("tasks.found", { n: task.luns.length }));
    syncChildren(this.body, shown, ({ wwid }) => wwid, createRow, paintRow);
    this.omitted.hidden = shown.length === task.luns.length;
    text(this.omitted, t("search.more", { n: task.luns.length - shown.length }));
    this.add.hidden = addable.length === 0 || this.#app.me?.may_write === false;
    text(this.add, t("tasks.found.add", { n: addable.length }));
    attr(this.add, "href", this.#app.address("configuration", { part: "luns", select: addable.join(" ") }));
  }
}

function createRow({ wwid }) {
  return h("tr", { "data-wwid": wwid }, h("th", { scope: "row" }, h("code", {}, wwid)), h("td", {}, isolated("")), h("td", {}, isolated(""), isolated("", { class: "task-warning" })));
}

function paintRow(row, { vendor, product, size_bytes: bytes, paths, fewer_paths: fewer, retired }) {
  const [array, seenOn, warning] = row.querySelectorAll("bdi");
  text(array, [[vendor, product].filter(Boolean).join(" "), bytes && formatSize(bytes)].filter(Boolean).join(" · "));
  text(seenOn, Object.entries(paths).sort(([a], [b]) => compare(a, b)).map(([node, n]) => t("configuration.seen-paths", { node, n })).join(", "));
  text(warning, [fewer.length > 0 && t("tasks.found.fewer", { nodes: fewer.join(", ") }), retired && t("tasks.found.retired")].filter(Boolean).join(" · "));
}
