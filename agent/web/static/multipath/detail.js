// The expanded row of a LUN: its properties, and its paths on each node, grouped by host port. Missing paths are listed among the others.

import { get, segment } from "../api.js";
import { attr, button, fill, h, isolated, stateIcon, syncChildren, text, uniqueId } from "../dom.js";
import { loadingNote } from "../freshness.js";
import { createLoader } from "../loaders.js";
import { followLabels } from "../san/names.js";
import { compare, formatAge, formatSize, formatTime, orUnknown, t } from "../strings.js";
import { LunActions } from "../tasks/lun_actions.js";
import { copyButton } from "../widgets/copy_button.js";
import { acceptPaths, canAcceptPaths } from "./accept_dialog.js";
import { cellNotes, paintCellNotes } from "./cell_notes.js";
import { onLastPath, pathsText, stateLabel } from "./cells.js";
import { guestsText } from "./guests.js";
import { NamespaceTable } from "./namespaces.js";
import { isCurrent, paintPath, pathLine, portsOf } from "./paths.js";

const STALE_SECONDS = 5;
/** The polling interval for the age of node reports, which no event announces. */
const POLL_MS = 3000;

/** The content of an expanded row. */
export class Detail {
  #app;
  #row;
  #items = [];
  #readAt = 0;
  #closed = false;
  #polling = false;
  #timer = 0;
  #lastErrorMessage = "";
  #unsubscribe;

  constructor(app, row) {
    this.#app = app;
    this.#row = row;
    const id = uniqueId("lun");
    this.title = isolated("", { id });
    this.facts = h("dl", { class: "facts" });
    this.all = button(t("multipath.accept-all"), () => this.#accept(this.#bulkAcceptNodes()), { class: "small", hidden: true });
    this.actions = new LunActions(app);
    this.none = h("p", { class: "muted" }, loadingNote());
    this.nodes = h("div", { class: "node-cards" });
    this.namespaces = new NamespaceTable();
    this.element = h("div", { class: "detail", role: "group", "aria-labelledby": id },
      h("h2", {}, this.title), h("div", { class: "detail-head" }, this.facts, this.all), this.none, this.namespaces.element, this.nodes, this.actions.element);
    this.load = createLoader(() => this.#load(), (error) => this.#showErrorOnce(error), () => this.#isVisible);
    this.update(row);
    this.#unsubscribe = followLabels(app, () => this.#paintAll());
    this.#timer = setInterval(() => this.#poll(), POLL_MS);
  }

  /** Show the updated row and reload its paths. */
  update(row) {
    this.#row = row;
    text(this.title, row.name);
    this.actions.update(row);
    const wwid = h("code", {}, row.id);
    const facts = [
      [t("multipath.wwid"), [wwid, copyButton(row.id, wwid)]],
      [t("multipath.column.array"), isolated(orUnknown(row.array))],
      [t("multipath.column.size"), orUnknown(formatSize(row.size))],
      [t("multipath.column.storages"), isolated(row.storages.join(", ") || "–")],
      [t("multipath.expected-on"), isolated(row.expected.join(", ") || t("multipath.nobody"))],
      ["", h("span", { class: "state", "data-state": row.state }, stateIcon(row.state), t(row.sinceBefore ? "multipath.since-before" : "multipath.since", { state: stateLabel(row.state), since: formatTime(row.since) }))],
    ];
    if (row.kind !== "multipath.map") facts.splice(4, 1, ["", t("multipath.nvme")]);
    else if (!row.configured) facts.push(["", t("multipath.not-configured")]);
    syncChildren(this.facts, facts.map(([name, content], index) => ({ name, content, index })), ({ index }) => index,
      ({ name }) => h("div", {}, h("dt", { hidden: !name }, name), h("dd")),
      (element, { content }) => {
        const fingerprint = [content].flat().map((part) => part.textContent ?? part).join(" ");
        if (element.dataset.fingerprint !== fingerprint) fill(element.lastElementChild, content);
        element.dataset.fingerprint = fingerprint;
      });
    this.load();
  }

  close() {
    this.#closed = true;
    clearInterval(this.#timer);
    this.#unsubscribe();
    this.actions.close();
  }

  /** Whether the view is visible. */
  get #isVisible() {
    return !this.#closed && !document.hidden && this.element.closest("[hidden]") === null;
  }

  /** Refresh the ages of the node reports while the view is visible. They also increase when the agent does not respond. */
  async #poll() {
    if (!this.#isVisible) return;
    this.#paintAll();
    if (this.#polling || !this.#app.live.connected) return;
    this.#polling = true;
    await this.load();
    this.#polling = false;
  }

  async #load() {
    const { nodes, namespaces } = await get(`/v1/luns/${segment(this.#row.id)}/paths`);
    if (this.#closed) return;
    this.#lastErrorMessage = "";
    this.#readAt = performance.now();
    this.#items = Object.entries(nodes).map(([node, cell]) => ({ node, cell })).sort((a, b) => compare(a.node, b.node));
    text(this.none, t("multipath.no-paths"));
    this.none.hidden = this.#items.length > 0;
    this.namespaces.update(namespaces);
    this.#paintAll();
  }

  /** Show an error only once, although polling repeats it. A LUN that was just retired is no error: its row is about to disappear. */
  #showErrorOnce(error) {
    if (this.#closed || error.code === "not-found" || error.message === this.#lastErrorMessage) return;
    this.#lastErrorMessage = error.message;
    this.#app.showError(error);
  }

  #paintAll() {
    syncChildren(this.nodes, this.#items, ({ node }) => node, ({ node }) => this.#card(node), (element, { node, cell }) => this.#paint(element, node, cell));
    this.all.hidden = this.#bulkAcceptNodes().length < 2;
  }

  #canAccept(cell) {
    return this.#app.me?.may_write !== false && canAcceptPaths(cell);
  }

  /** Return the nodes for the button that accepts on all nodes. A node that has lost the LUN entirely must be accepted separately. */
  #bulkAcceptNodes() {
    return this.#items.filter(({ cell }) => this.#canAccept(cell) && cell.paths.usable > 0).map(({ node }) => node);
  }

  #card(node) {
    const heading = uniqueId("node");
    return h("section", { class: "node-card", "aria-labelledby": heading },
      h("header", {},
        h("h3", { id: heading }, isolated(node)),
        h("span", { class: "state" }),
        h("span", { class: "counts muted" }),
        button(t("multipath.accept"), () => this.#accept([node]), { class: "small", "aria-label": t("multipath.accept-node", { node }), hidden: true })),
      h("ul", { class: "reasons" }),
      h("p", { class: "guests" }, isolated("")),
      h("div", { class: "ports" }));
  }

  #paint(element, node, cell) {
    const [header, reasons, guests, ports] = element.children;
    const [, state, counts, accept] = header.children;
    attr(state, "data-state", cell.state);
    if (state.dataset.fingerprint !== cell.state) fill(state, stateIcon(cell.state), stateLabel(cell.state));
    state.dataset.fingerprint = cell.state;
    const { usable = 0, expected_source: source } = cell.paths ?? {};
    const known = isCurrent(cell);
    const age = (cell.age_seconds ?? 0) + (performance.now() - this.#readAt) / 1000;
    const parts = [
      known && pathsText(cell.paths ?? {}),
      onLastPath({ state: cell.state, usable }) && t("multipath.last-path"),
      known && source === "accepted" && t("multipath.expected-accepted"),
      this.#app.nodes.value?.nodes.some((status) => status.node === node && status.maintenance) && t("multipath.node-maintenance"),
      cell.age_seconds !== null && age > STALE_SECONDS && t("multipath.age", { age: formatAge(age) }),
    ];
    text(counts, parts.filter(Boolean).join(" · "));
    accept.hidden = !this.#canAccept(cell);
    paintCellNotes(reasons, cellNotes(cell));
    guests.hidden = this.#row.kind !== "multipath.map"; // the table of namespaces has those of a subsystem
    text(guests.firstElementChild, guestsText(cell));
    syncChildren(ports, portsOf(cell), ({ key, label }) => `${key} ${label}`,
      ({ transport, port, label }) => h("div", { class: "port" }, h("h4", {}, port ? [h("span", { class: "muted" }, `${transport} `), isolated(label ?? port, { class: "mono" })] : t("multipath.port-none")), h("ul")),
      (item, { paths }) => syncChildren(item.lastElementChild, paths, ({ id }) => id, pathLine, paintPath));
    const isEmpty = ports.childElementCount === 0;
    element.classList.toggle("empty", isEmpty);
  }

  async #accept(nodes) {
    const { name } = this.#row;
    try {
      if (await acceptPaths(this.#row, nodes)) this.#app.notice(t("multipath.accepted", { name }));
    } catch (error) {
      this.#app.showError(error);
    }
  }
}
