// The table of an NVMe subsystem's namespaces, with the nodes that have each and its running guests.

import { fill, h, isolated, stateIcon, syncChildren } from "../dom.js";
import { formatSize, orUnknown, t } from "../strings.js";
import { stateLabel } from "./cells.js";
import { guestList } from "./guests.js";

const COLUMNS = ["multipath.column.namespace", "multipath.column.size", "san.column.state", "san.column.nodes", "multipath.column.guests"];
const MAX_GUESTS_SHOWN = 4;

export class NamespaceTable {
  constructor() {
    this.body = h("tbody");
    const head = h("thead", {}, h("tr", {}, COLUMNS.map((key) => h("th", { scope: "col" }, t(key)))));
    this.element = h("div", { class: "scrolls namespaces", role: "region", "aria-label": t("multipath.namespaces"), hidden: true },
      h("table", { class: "plain" }, head, this.body));
  }

  /** Show these namespaces. A LUN has none, and gets no table. */
  update(namespaces = []) {
    this.element.hidden = namespaces.length === 0;
    this.element.tabIndex = this.element.hidden ? -1 : 0; // the keyboard must be able to scroll it
    syncChildren(this.body, namespaces, ({ wwid }) => wwid, () => h("tr"), paintRow);
  }
}

function paintRow(row, namespace) {
  const { wwid, size_bytes: size, state, nodes, not_visible_on: lacking = [] } = namespace;
  const fingerprint = JSON.stringify(namespace);
  if (row.dataset.fingerprint === fingerprint) return;
  row.dataset.fingerprint = fingerprint;
  const cells = Object.entries(nodes);
  const having = cells.map(([node, cell]) => (cell.state === state ? node : `${node} (${stateLabel(cell.state)})`)).join(", ");
  const where = lacking.length ? t("multipath.namespace-lacking", { nodes: having, lacking: lacking.join(", ") }) : having;
  const guests = cells.map(([, cell]) => guestList(cell.guests ?? {}, MAX_GUESTS_SHOWN)).filter(Boolean).join(", ");
  const isKnown = cells.every(([, cell]) => cell.guests?.complete);
  fill(row,
    h("th", { scope: "row" }, isolated(wwid, { class: "mono" })),
    h("td", {}, orUnknown(formatSize(size))),
    h("td", {}, h("span", { class: "state", "data-state": state }, stateIcon(state), stateLabel(state))),
    h("td", {}, isolated(where)),
    h("td", {}, isolated(guests || (isKnown ? "–" : t("multipath.guests-unknown")))));
}
