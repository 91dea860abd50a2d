// The table of the running guests, the worst first. It has only the first rows, so that thousands of guests cost no more than a hundred.

import { get } from "../api.js";
import { attr, button, fill, h, isolated, stateIcon, syncChildren, text } from "../dom.js";
import { loadingNote } from "../freshness.js";
import { createLoader } from "../loaders.js";
import { stateLabel } from "../multipath/cells.js";
import { guestLabel } from "../multipath/guests.js";
import { compare, formatNumber, t } from "../strings.js";
import { LunSearch } from "../widgets/lun_search.js";
import { RovingTabindex } from "../widgets/roving_tabindex.js";
import { abbreviated, gapItems, guestKey, stateRank, stateView } from "./parts.js";

const PAGE_ROWS = 100;
const MAX_LUNS_SHOWN = 3;
const MAX_NODES_SHOWN = 4;
const COLUMNS = ["guest", "state", "node", "luns", "healthy-on"];

export class GuestList {
  #app;
  /** The URL parameters: the search text `q`, and the `state`. */
  #query = { q: "", state: "" };
  /** The sorted guests, or null before the first response. */
  #guests = null;
  #gaps = [];
  #limit = PAGE_ROWS;
  #tabindex;
  #lastLink = null;

  constructor(app) {
    this.#app = app;
    this.summary = h("p", { class: "muted", role: "status", hidden: true }, loadingNote());
    this.search = h("input", { type: "search", class: "search", placeholder: t("guests.search"), "aria-label": t("guests.search"), autocomplete: "off", spellcheck: "false" });
    this.search.addEventListener("input", () => this.#setQuery({ q: this.search.value.trim() }));
    this.lunSearch = new LunSearch(app, this.search, () => this.#paint());
    this.states = h("div", { class: "guest-states", role: "group", "aria-label": t("guests.by-state") });
    this.controls = h("div", { class: "row-of-controls", role: "search", "aria-label": t("nav.guests"), hidden: true }, this.search, this.states);
    this.gaps = h("details", { class: "guest-gaps", hidden: true }, h("summary"), h("ul"));
    this.body = h("tbody", { on: { click: ({ target }) => (this.#lastLink = target.closest("a")) } });
    this.table = h("div", { class: "card guest-table", hidden: true }, h("table", { class: "plain", "aria-label": t("guests.table") },
      h("thead", {}, h("tr", {}, COLUMNS.map((name) => h("th", { scope: "col" }, t(`guests.column.${name}`))))), this.body));
    this.#tabindex = new RovingTabindex(this.body, "tr");
    this.empty = h("p", { class: "card guest-empty muted", hidden: true });
    this.more = button("", () => this.#showMore(), { hidden: true });
    this.element = h("div", { class: "guest-list", hidden: true }, this.controls, this.gaps, this.table, this.empty, this.more);
    this.load = createLoader(() => this.#fetch(), app.showError, () => !this.element.hidden);
    app.live.on("state", () => this.#paint());
  }

  /** The address of the list with its filters. */
  get address() {
    return this.#app.address("guests", this.#query);
  }

  show({ q = "", state = "" }) {
    this.element.hidden = this.summary.hidden = false;
    this.search.value = q;
    this.lunSearch.follow();
    this.#query = { q, state };
    this.#paint();
    this.load();
  }

  hide() {
    this.element.hidden = this.summary.hidden = true;
  }

  focus() {
    (this.#lastLink?.isConnected ? this.#lastLink : this.search).focus({ preventScroll: true });
  }

  #setQuery(change) {
    this.#query = { ...this.#query, ...change };
    this.#limit = PAGE_ROWS;
    this.#app.setParameters(this.#query);
    this.#paint();
  }

  #showMore() {
    const firstNew = this.#limit;
    this.#limit += PAGE_ROWS;
    this.#paint();
    this.body.rows[firstNew]?.querySelector("a")?.focus();
  }

  async #fetch() {
    const { guests, gaps } = await get("/v1/guests");
    this.#guests = guests.sort((a, b) => stateRank(a.state) - stateRank(b.state)); // stable, so the agent's order by ID remains
    this.#gaps = gaps;
    this.#paint();
  }

  #paint() {
    if (this.#guests === null) return;
    const [guests, { q, state }] = [this.#guests, this.#query];
    const words = q.toLowerCase().split(/\s+/).filter(Boolean);
    const named = guests.filter((guest) => matches(guest, words));
    // The agent's search also finds the other guests on the LUNs of a named guest.
    const found = named.length > 0 ? named : guests.filter((guest) => this.lunSearch.matchesGuest(guest));
    const matching = found.filter((guest) => !state || guest.state === state);
    const counts = t("guests.summary", { n: guests.length, nodes: t("san.count.node", { n: new Set(guests.map(({ node }) => node)).size }) });
    text(this.summary, [guests.length > 0 && counts, matching.length < guests.length && t("guests.matching", { n: matching.length })].filter(Boolean).join(" · "));
    this.controls.hidden = guests.length === 0;
    this.#paintStates();
    this.#paintGaps();
    this.table.hidden = matching.length === 0;
    const isLive = this.#app.live.state === "live";
    syncChildren(this.body, matching.slice(0, this.#limit), ({ id, name, node }) => JSON.stringify([id, name, node]), (guest) => this.#createRow(guest),
      (row, guest) => paintRow(row, guest, isLive));
    this.#tabindex.updateTabStop();
    this.empty.hidden = matching.length > 0;
    text(this.empty, t(guests.length ? "shared.no-guest-matches" : "shared.no-guest"));
    const omitted = matching.length - this.#limit;
    this.more.hidden = omitted <= 0;
    text(this.more, t("guests.more", { n: Math.min(omitted, PAGE_ROWS), total: omitted }));
  }

  /** Paint a button for each state that occurs. The selected one stays, so that the filter can be removed. */
  #paintStates() {
    const byState = Map.groupBy(this.#guests, ({ state }) => state);
    if (this.#query.state && !byState.has(this.#query.state)) byState.set(this.#query.state, []);
    const toggle = (state) => this.#setQuery({ state: state === this.#query.state ? "" : state });
    syncChildren(this.states, [...byState], ([state]) => state,
      ([state]) => button([stateIcon(state), h("strong"), " ", stateLabel(state)], () => toggle(state), { "data-state": state }),
      (control, [state, own]) => {
        text(control.querySelector("strong"), formatNumber(own.length));
        attr(control, "aria-pressed", String(state === this.#query.state));
      });
  }

  #paintGaps() {
    const [summary, list] = this.gaps.children;
    const nodes = [...new Set(this.#gaps.map(({ node }) => node))].sort(compare);
    this.gaps.hidden = nodes.length === 0;
    text(summary, t("guests.gaps", { nodes: abbreviated(nodes, MAX_NODES_SHOWN) }));
    syncChildren(list, gapItems(this.#gaps), (item) => item.textContent, (item) => item);
  }

  #createRow(guest) {
    const [key, label] = [guestKey(guest), isolated(guestLabel(guest))];
    const name = key === null ? label : h("a", { href: this.#app.address("guests", { guest: key, node: guest.node }) }, label);
    return h("tr", {}, h("th", { scope: "row" }, name), h("td"), COLUMNS.slice(2).map((column) => h("td", { "data-column": t(`guests.column.${column}`) }, isolated(""))));
  }
}

function matches(guest, words) {
  if (!words.length) return true;
  const haystack = [guestLabel(guest), guest.node, ...guest.lun_names, ...guest.luns].join(" ").toLowerCase();
  const isNumber = (word) => /^\d+$/.test(word); // a short number occurs in most WWIDs
  return words.every((word) => (isNumber(word) && word.length < 8 ? guestLabel(guest).includes(word) : haystack.includes(word)));
}

function paintRow(row, guest, isLive) {
  const [, state, node, luns, targets] = row.cells;
  if (row.dataset.state !== guest.state) fill(state, stateView(guest.state));
  attr(row, "data-state", guest.state);
  text(node.firstElementChild, guest.current ? guest.node : t("multipath.last-known", { what: guest.node }));
  text(luns.firstElementChild, abbreviated(guest.lun_names, MAX_LUNS_SHOWN) + (guest.complete ? "" : `, ${t("guests.luns-others")}`));
  // An outdated list could send a guest to a broken node.
  text(targets.firstElementChild, isLive ? abbreviated(guest.healthy_on, MAX_NODES_SHOWN) || t("guests.healthy-on-none") : t("state.unknown"));
}
