// The Multipath panel: LUN counts by state, and the grid of all LUNs on all nodes.

import { attr, button, h, stateIcon, syncChildren, text, uniqueId } from "../dom.js";
import { loadingNote } from "../freshness.js";
import { isDown, LAST_PATH, stateLabel } from "../multipath/cells.js";
import { CellCounts, nodeColumns } from "../multipath/columns.js";
import { Grid } from "../multipath/grid.js";
import { Matrix } from "../multipath/matrix.js";
import { nodePager } from "../multipath/node_pager.js";
import { PartFilter } from "../multipath/part_filter.js";
import { countStates, formatQuery, hasFilters, nameRanks, parseQuery, rowComparator, rowFilter, stableOrder, STATES } from "../multipath/query.js";
import { sanSource } from "../san/source.js";
import { compare, formatNumber, t } from "../strings.js";
import { LunSearch } from "../widgets/lun_search.js";

const DEBOUNCE_MS = 150;
const CHIPS = STATES.flatMap((state) => (state === "degraded" ? [LAST_PATH, state] : state));
const WWID = "wwid/";

export function mount(root, app) {
  return new Multipath(root, app);
}

class Multipath {
  #app;
  #matrix;
  #grid;
  #san;
  #visible = false;
  #query = parseQuery({});
  #tallies = new CellCounts();
  #ranks = null;
  #fingerprints = new Map();
  #debounceTimer = 0;
  #painted = false;
  #shownRows = 0;

  constructor(root, app) {
    this.#app = app;
    this.#matrix = app.matrix ??= new Matrix(app.live, app.showError);
    this.#san = sanSource(app);
    this.#grid = new Grid({
      rows: (key) => this.#matrix.get(key),
      openRow: (row) => createDetail(app, row),
      onSort: (column) => this.#sort(column),
      onSettled: () => {
        this.#arrange();
        app.problemLine.paint();
      },
    });
    this.#build(root);
    this.#matrix.on("changed", (keys) => this.#onRowsChanged(keys));
    this.#matrix.on("nodes", () => {
      this.#paintHead();
      this.#grid.render();
    });
    app.nodes.on("changed", () => this.#paintHead());
    app.headlines.on("changed", () => this.#painted && !this.holdsLayout && this.#paintSummary());
    this.#san.on("changed", () => this.#paintPartFilter());
    app.conflicts.on("changed", () => this.#linkConflicts());
    if (app.conflicts.value) this.#linkConflicts();
    if (this.#matrix.loaded) requestAnimationFrame(() => this.#onRowsChanged(null)); // the Configuration panel has already loaded the matrix
    this.#matrix.load();
  }

  /** Whether the problem line must not appear or disappear, because it would move the grid under the pointer. */
  get holdsLayout() {
    return this.#grid.pointerActive;
  }

  show(parameters) {
    this.#visible = true;
    this.#app.setLinkParameters("multipath", {});
    this.#query = parseQuery(parameters);
    this.search.value = this.#query.text;
    this.#syncControls();
    this.#arrange({ resort: true });
    this.#paintHead();
  }

  hide() {
    this.#visible = false;
    clearTimeout(this.#debounceTimer);
    this.#san.setNeeded(this, false);
  }

  shown() {
    this.#grid.render();
  }

  // -- layout ----------------------------------------------------------------------------------------------------------

  #build(root) {
    root.classList.add("multipath");
    this.summary = h("p", { class: "muted", role: "status" }, loadingNote());
    this.chips = h("div", { class: "chips", role: "group", "aria-label": t("multipath.states") });
    syncChildren(this.chips, CHIPS, (state) => state, (state) => {
      const chip = button("", () => this.#toggleState(state), { class: "chip none", "data-state": state, "aria-pressed": "false" });
      chip.append(stateIcon(state), h("span", {}, state === LAST_PATH ? t("multipath.last-path") : stateLabel(state)), h("strong"));
      return chip;
    });
    this.search = h("input", { type: "search", class: "search", placeholder: t("multipath.search"), "aria-label": t("multipath.search"), autocomplete: "off", spellcheck: "false" });
    this.search.addEventListener("input", () => {
      clearTimeout(this.#debounceTimer);
      this.#debounceTimer = setTimeout(() => this.#setQuery({ text: this.search.value }), DEBOUNCE_MS);
    });
    this.lunSearch = new LunSearch(this.#app, this.search, () => this.#arrange({ resort: true }), { pastGuests: true });
    this.storage = createSelect(t("multipath.storage"), (value) => this.#setQuery({ storage: value }));
    this.array = createSelect(t("multipath.array"), (value) => this.#setQuery({ array: value }));
    this.reset = button(t("multipath.reset"), () => this.#setQuery({ states: new Set(), storage: "", array: "", part: "", text: "" }), { class: "quiet", hidden: true });
    this.resort = button(t("multipath.resort"), () => this.#arrange({ resort: true }), { class: "small", title: t("multipath.resort-why"), hidden: true });
    this.partFilter = new PartFilter(this.#app, () => this.#arrange({ resort: true }));
    this.empty = h("p", { class: "empty muted", hidden: true }, h("span"), " ", h("a", { href: this.#app.address("configuration", { part: "luns" }) }, t("multipath.none-add")));
    root.append(
      h("div", { class: "panel-head" }, h("h1", {}, t("multipath.title")), this.summary),
      this.chips,
      h("div", { class: "row-of-controls", role: "search", "aria-label": t("multipath.filters") }, this.search, this.storage, this.array, this.partFilter.element, this.reset, this.resort),
      this.lunSearch.element, this.empty, nodePager(this.#grid), this.#grid.element);
  }

  #syncControls() {
    for (const chip of this.chips.children) attr(chip, "aria-pressed", this.#query.states.has(chip.dataset.state) ? "true" : "false");
    if (document.activeElement !== this.search) this.search.value = this.#query.text;
    this.lunSearch.follow();
    this.#paintPartFilter();
    this.#updateFilterChoices();
    this.reset.hidden = !hasFilters(this.#query);
  }

  #updateFilterChoices() {
    const rows = [...this.#matrix.values()];
    setChoices(this.storage, t("multipath.any-storage"), rows.flatMap((row) => row.storages), this.#query.storage);
    setChoices(this.array, t("multipath.any-array"), rows.map((row) => row.array).filter(Boolean), this.#query.array);
  }

  // -- filters and sorting ---------------------------------------------------------------------------------------------

  #setQuery(change) {
    this.#query = { ...this.#query, ...change };
    this.#app.setParameters(formatQuery(this.#query));
    this.#syncControls();
    this.#arrange({ resort: true });
    this.#paintHead();
  }

  #toggleState(state) {
    const states = new Set(this.#query.states);
    if (!states.delete(state)) states.add(state);
    this.#setQuery({ states });
  }

  /** Cycle the sort order of a column: ascending, descending, then the default order by state. */
  #sort(column) {
    const { sort, descending } = this.#query;
    if (sort !== column) this.#setQuery({ sort: column, descending: false });
    else this.#setQuery(descending ? { sort: "state", descending: false } : { descending: true });
  }

  // -- updates ---------------------------------------------------------------------------------------------------------

  #onRowsChanged(keys) {
    const start = performance.now();
    const metadataChanged = keys === null || [...keys].some((key) => this.#matrix.get(key)?.fingerprint !== this.#fingerprints.get(key));
    if (metadataChanged) this.#ranks = null;
    this.#paintHead();
    this.#arrange();
    this.#grid.update(keys);
    if (metadataChanged) this.#updateFilterChoices();
    this.#recordTiming(start);
  }

  #arrange({ resort = false } = {}) {
    const rows = [...this.#matrix.values()];
    const frozen = !resort && this.#grid.pointerActive;
    this.#paintChips(rows, frozen);
    if (frozen) return;
    if (this.#ranks === null) {
      this.#ranks = nameRanks(rows);
      this.#fingerprints = new Map(rows.map((row) => [row.key, row.fingerprint]));
    }
    const matches = rowFilter(this.#query, { matchesWwid: this.lunSearch.matchesWwid, usesPart: this.partFilter.matches });
    const pinned = resort ? new Set() : this.#grid.pinnedKeys;
    const shown = rows.filter((row) => matches(row) || pinned.has(row.key)).sort(rowComparator(this.#query, this.#ranks)).map(({ key }) => key);
    let order = shown;
    let stale = false;
    if (!resort && this.#grid.busy) {
      // A LUN that is down does not keep its position. It moves to its sorted position like a new row.
      const down = new Set(rows.filter(isDown).map(({ key }) => key));
      ({ order, stale } = stableOrder(this.#grid.order.filter((key) => !down.has(key)), shown));
    }
    if (resort || order.length !== this.#grid.order.length || order.some((key, index) => key !== this.#grid.order[index])) this.#grid.setOrder(order);
    this.resort.hidden = !stale;
    this.#shownRows = shown.length;
    this.#paintSummary();
  }

  /** Update the state chips. While `frozen`, no chip appears or disappears, because that could move the grid. */
  #paintChips(rows, frozen) {
    const counts = countStates(rows.filter(rowFilter(this.#query, { anyState: true, matchesWwid: this.lunSearch.matchesWwid, usesPart: this.partFilter.matches })));
    for (const chip of this.chips.children) {
      const count = counts.get(chip.dataset.state);
      text(chip.lastElementChild, formatNumber(count));
      if (!frozen) chip.classList.toggle("none", count === 0);
    }
  }

  #paintSummary() {
    if (!this.#matrix.loaded) return;
    const rows = [...this.#matrix.values()];
    const shown = this.#shownRows;
    // The row of a subsystem stands for all its namespaces, which the Overview counts as LUNs.
    const subsystems = rows.filter(({ kind }) => kind === "nvme.subsystem").length;
    const luns = subsystems ? this.#app.headlines.total("luns") : rows.length;
    const parts = [t("multipath.summary", { n: luns, nodes: this.#matrix.nodes.size })];
    if (subsystems) parts.push(t("multipath.subsystems", { n: subsystems }));
    const flagged = rows.filter(({ flags }) => flags.length).length;
    if (flagged) parts.push(t("multipath.flagged", { n: flagged }));
    if (shown !== rows.length) parts.push(t("multipath.shown", { shown, n: rows.length }));
    text(this.summary, parts.join(" · "));
    this.empty.hidden = shown > 0;
    this.#grid.element.hidden = shown === 0;
    const [message, add] = this.empty.children;
    text(message, rows.length ? t("multipath.none-fits") : t("multipath.none"));
    add.hidden = rows.length > 0;
  }

  #paintHead() {
    const inMaintenance = new Set((this.#app.nodes.value?.nodes ?? []).filter(({ maintenance }) => maintenance).map(({ node }) => node));
    this.#tallies.follow(this.#matrix);
    this.#grid.setHead(nodeColumns(this.#tallies, this.#matrix.nodes, inMaintenance), this.#query.sort, this.#query.descending);
  }

  /** Link the rows of LUNs that have a configuration conflict to the Conflicts panel. */
  #linkConflicts() {
    const keys = this.#app.conflicts.value.conflicts.map(({ key }) => key).filter((key) => key.startsWith(WWID));
    this.#grid.setConflicts(new Map(keys.map((key) => [`multipath.map ${key.slice(WWID.length)}`, this.#app.address("conflicts", { key })])));
  }

  /** Update the filter by part. It needs the SAN only while it is set. */
  #paintPartFilter() {
    if (!this.#visible) return;
    this.#san.setNeeded(this, this.#query.part !== "");
    this.partFilter.follow(this.#query.part, this.#san.value);
  }

  /** Record performance marks: when an update became visible, and how long its frame took. */
  #recordTiming(start) {
    const detail = this.#matrix.version;
    const first = !this.#painted && this.#matrix.loaded;
    this.#painted ||= first;
    const { port1, port2 } = new MessageChannel();
    // A message posted during a frame is delivered after that frame.
    port1.onmessage = () => {
      port1.close();
      performance.mark("matrix-painted", { detail });
      performance.measure("matrix-update", { start, end: performance.now(), detail });
      if (first) performance.mark("matrix-first-paint", { detail });
    };
    port2.postMessage(null);
  }
}

/** Create the content of an expanded row. It is filled in when its module has loaded. */
function createDetail(app, first) {
  const element = h("div");
  let row = first;
  let detail = null;
  app.detailModule().then(({ Detail }) => {
    if (row === null) return;
    detail = new Detail(app, row);
    element.append(detail.element);
  }, () => element.append(h("p", { class: "detail fault", role: "alert" }, t("shell.panel-failed"), button(t("shell.reload"), () => location.reload()))));
  return {
    element,
    update(newRow) {
      row = newRow;
      detail?.update(newRow);
    },
    close() {
      row = null;
      detail?.close();
    },
  };
}

function createSelect(label, changed) {
  const element = h("select", { id: uniqueId("select"), "aria-label": label });
  element.addEventListener("change", () => changed(element.value));
  return element;
}

/** Update a filter's choices: all existing values, plus the value in the URL. */
function setChoices(element, anyLabel, values, chosen) {
  const choices = [...new Set(chosen ? [...values, chosen] : values)].sort(compare);
  const fingerprint = JSON.stringify([choices, chosen]);
  if (element.dataset.fingerprint === fingerprint) return;
  element.dataset.fingerprint = fingerprint;
  element.replaceChildren(h("option", { value: "" }, anyLabel), ...choices.map((value) => h("option", { value }, value)));
  element.value = chosen;
  element.hidden = choices.length === 0;
}
