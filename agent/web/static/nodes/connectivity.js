// The connectivity matrix: one row for each observing node and one column for each observed node.

import { attr, h, isolated, syncChildren, text } from "../dom.js";
import { compare, t } from "../strings.js";

/** The visual style for each status that a node can report about a peer. */
const STATE_STYLES = { self: "none", ok: "healthy", unheard: "degraded", unreached: "partial", cut: "missing", offline: "offline", unknown: "unknown" };
const MAX_NODES = 40;

/** Return the nodes to show: all of them, or in a large cluster only those with connectivity problems. */
export function shownNodes(nodes, limit = MAX_NODES) {
  const names = nodes.map(({ node }) => node).sort(compare);
  if (names.length <= limit) return { names, left: 0 };
  const affected = new Set();
  for (const { node, sees } of nodes) {
    for (const [peer, status] of Object.entries(sees)) {
      if (status === "unheard" || status === "unreached" || status === "cut") {
        affected.add(node);
        affected.add(peer);
      }
    }
  }
  const shown = names.filter((name) => affected.has(name)).slice(0, limit);
  return { names: shown, left: names.length - shown.length };
}

/** Describe the connectivity problems as sentences. */
export function connectivityProblems({ one_way: oneWay, cut }) {
  return [
    ...oneWay.map(({ hears, unheard }) => t("nodes.reach.one-way", { a: hears, b: unheard })),
    ...cut.map(([a, b]) => t("nodes.reach.cut-pair", { a, b })),
  ];
}

export class ConnectivityMatrix {
  constructor() {
    this.problems = h("ul", { class: "problems", "aria-label": t("nodes.reach.problems"), hidden: true });
    this.head = h("tr");
    this.body = h("tbody");
    this.left = h("p", { class: "muted", hidden: true });
    this.scrolls = h("div", { class: "scrolls", tabindex: "0", role: "region", "aria-label": t("nodes.reach.title") },
      h("table", { class: "reach" }, h("caption", { class: "visually-hidden" }, t("nodes.reach.caption")), h("thead", {}, this.head), this.body));
    const legendItem = (status) => h("li", {}, h("span", { class: "marked state", "data-state": STATE_STYLES[status] }, t(`nodes.reach.${status}`)));
    this.element = h("section", { class: "card reach-part", hidden: true }, h("header", {}, h("h2", {}, t("nodes.reach.title")), h("p", { class: "muted" }, t("nodes.reach.caption"))),
      this.problems, this.scrolls, this.left, h("ul", { class: "legend", "aria-label": t("nodes.reach.legend") }, ["ok", "unheard", "unreached", "cut", "offline", "unknown"].map(legendItem)));
  }

  update(report) {
    const { names, left } = shownNodes(report.nodes);
    const rows = new Map(report.nodes.map((row) => [row.node, row]));
    this.element.hidden = report.nodes.length < 2;
    this.scrolls.hidden = names.length === 0;
    this.left.hidden = left === 0;
    text(this.left, t(names.length ? "nodes.reach.left" : "nodes.reach.all-well", { n: left }));
    const problems = connectivityProblems(report);
    this.problems.hidden = problems.length === 0;
    syncChildren(this.problems, problems, (line) => line, (line) => h("li", { "data-state": "degraded" }, h("span", { class: "mark", "data-state": "degraded", "aria-hidden": "true" }), h("div", {}, isolated(line))));
    syncChildren(this.head, ["", ...names], (name) => name, (name) => (name ? h("th", { scope: "col" }, isolated(name)) : h("td", {}, h("span", { class: "muted" }, t("nodes.reach.corner")))));
    syncChildren(this.body, names, (name) => name, (name) => h("tr", {}, h("th", { scope: "row" }, isolated(name))), (row, name) => {
      const sees = rows.get(name).sees;
      syncChildren(row, ["", ...names], (peer) => peer, (peer) => (peer ? h("td", {}, h("span", { class: "marked" }, h("span", { class: "visually-hidden" }))) : row.firstElementChild), (cell, peer) => {
        if (!peer) return;
        // Use `hasOwn`, because a node name can equal a property of Object.prototype.
        const status = Object.hasOwn(sees, peer) && Object.hasOwn(STATE_STYLES, sees[peer]) ? sees[peer] : "unknown";
        attr(cell, "data-sees", status);
        attr(cell, "title", status === "self" ? null : t("nodes.reach.cell", { a: name, b: peer, word: t(`nodes.reach.${status}`) }));
        attr(cell.firstElementChild, "data-state", STATE_STYLES[status]);
        attr(cell, "data-state", STATE_STYLES[status]);
        text(cell.firstElementChild.firstElementChild, t(`nodes.reach.${status}`));
      });
    });
  }
}
