// LUN search for the search fields of all panels. The agent resolves the text to LUNs, guests and parts of the SAN.

import { get } from "../api.js";
import { button, h, isolated, syncChildren, text } from "../dom.js";
import { createLoader } from "../loaders.js";
import { guestLabel } from "../multipath/guests.js";
import { partTitle } from "../san/model.js";
import { t } from "../strings.js";
import { copyButton } from "./copy_button.js";

const DEBOUNCE_MS = 200;
const MAX_SUGGESTIONS = 4;
const MAX_QUERY_LENGTH = 256;

// Selecting a name or a WWID inside a button, for example to copy it, must not activate the button.
addEventListener("click", (event) => {
  const words = event.detail > 0 && event.target.closest?.("button .words");
  if (words && !getSelection().isCollapsed && words.contains(getSelection().anchorNode)) event.stopPropagation();
}, true);

export class LunSearch {
  /** For the agent's `lun` filters: the name or the WWID of the one LUN that the text names or matches, or "". */
  lun = "";
  #app;
  #input;
  #onChange;
  #node;
  #offerAll;
  #pastGuests;
  #text = "";
  #matches = new Set();
  #guests = [];
  #timer = 0;
  #load;
  #unsubscribers;

  /**
   * `onChange` is called when the set of matching LUNs changes. `node` restricts device and port matches to that node. With `all`, any LUN
   * can be selected, including a removed one. With `pastGuests`, a text that may be a stopped guest links to the incidents.
   */
  constructor(app, input, onChange, { node = "", all = false, pastGuests = false } = {}) {
    this.#app = app;
    this.#input = input;
    this.#onChange = onChange;
    this.#node = node;
    this.#offerAll = all;
    this.#pastGuests = pastGuests;
    this.list = h("ul", { "aria-label": t("search.hits") });
    this.subjects = h("ul", { class: "subjects" });
    this.more = h("p", { class: "muted" });
    this.element = h("div", { class: "hits", hidden: true }, this.subjects, this.list, this.more);
    // Keep the focus in the field. On blur, the field would apply its incomplete text and move the clicked suggestion away.
    this.element.addEventListener("mousedown", (event) => event.target.closest("button, .subjects a") && event.preventDefault());
    const isNeeded = () => this.#text !== "" && input.isConnected && input.closest("[hidden]") === null;
    this.#load = createLoader(() => this.#search(), app.showError, isNeeded);
    input.title = t("search.what");
    input.addEventListener("input", () => this.follow());
    this.#unsubscribers = ["edit", "late-edit", "node", "resumed"].map((kind) => app.live.on(kind, () => this.#text && this.#scheduleSearch()));
  }

  /** Search for the field's current value. Call this after setting the value from code. */
  follow() {
    const query = this.#input.value.trim().slice(0, MAX_QUERY_LENGTH);
    if (query === this.#text) return;
    this.#text = query;
    this.#guests = [];
    this.#show([]);
    this.#scheduleSearch();
  }

  /** Whether the search text matches this LUN. */
  matchesWwid = (wwid) => this.#matches.has(wwid);

  /** Whether the search text matches this guest or, if it matches no guest, one of its LUNs. */
  matchesGuest(guest) {
    if (this.#guests.length === 0) return guest.luns.some(this.matchesWwid);
    return this.#guests.some(({ id, name, node }) => id === guest.id && name === guest.name && node === guest.node);
  }

  close() {
    clearTimeout(this.#timer);
    for (const unsubscribe of this.#unsubscribers) unsubscribe();
  }

  #scheduleSearch() {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(this.#load, DEBOUNCE_MS);
  }

  async #search() {
    const query = this.#text;
    if (!query) return;
    const { luns, guests = [], parts = [] } = await get(`/v1/search?${new URLSearchParams({ q: `${query} ${this.#node}`.trim() })}`);
    if (query !== this.#text) return;
    this.#guests = guests;
    const subjects = [...guests.map((guest) => this.#guestHit(guest)), ...parts.map((part) => this.#partHit(part))];
    // The agent finds only running guests, and a guest's number is often part of some WWID.
    const mayBeGuest = subjects.length === 0 && (luns.length === 0 || /^\d{3,9}$/.test(query));
    if (this.#pastGuests && mayBeGuest) subjects.push({ links: [[t("search.past-guest", { text: query }), this.#incidentsOf("guest", query)]] });
    this.#show(luns, subjects);
  }

  #incidentsOf(by, q) {
    return this.#app.address("incidents", { range: "week", by, q });
  }

  #guestHit(guest) {
    const place = `${t("search.on", { nodes: guest.node })}, ${t("san.count.lun", { n: guest.luns.length })}`;
    const links = [[t("search.incidents"), this.#incidentsOf("guest", guest.id ?? guest.name)]];
    return { title: guestLabel(guest), note: guest.current ? place : t("multipath.last-known", { what: place }), links };
  }

  #partHit(part) {
    const links = [[t("san.cause.show"), this.#app.address("san", { part: part.id })], [t("search.incidents"), this.#incidentsOf("part", part.id)]];
    return { title: partTitle(part), note: t("san.count.lun", { n: part.luns.length }), links };
  }

  /** Show the LUNs that were found, and the guests and parts as `{title, note, links}`. */
  #show(hits, subjects = []) {
    const word = this.#text.toLowerCase();
    const isObvious = (hit) => hit.configured && ["name", "wwid"].includes(hit.by) && hit.text.toLowerCase().includes(word);
    const isSelected = (hit) => [hit.wwid, `wwid/${hit.wwid}`, hit.alias].includes(this.#text);
    const suggestions = hits.filter((hit) => !(this.#offerAll ? isSelected(hit) : isObvious(hit) || ["guest", "part"].includes(hit.by)));
    syncChildren(this.subjects, subjects.slice(0, MAX_SUGGESTIONS), (subject) => JSON.stringify(subject), ({ title, note, links }) =>
      h("li", {}, title && h("strong", {}, isolated(title)), note && isolated(note, { class: "muted" }), links.map(([label, href]) => h("a", { href }, label))));
    syncChildren(this.list, suggestions.slice(0, MAX_SUGGESTIONS), (hit) => JSON.stringify(hit), (hit) => this.#suggestionItem(hit));
    const more = subjects.slice(MAX_SUGGESTIONS).length + suggestions.slice(MAX_SUGGESTIONS).length;
    text(this.more, more ? t("search.more", { n: more }) : "");
    this.element.hidden = subjects.length + suggestions.length === 0;
    const before = this.#matches;
    this.#matches = new Set(hits.filter(({ by }) => by !== "near").map(({ wwid }) => wwid));
    const name = hits.flatMap(({ alias, wwid }) => [alias, wwid]).find((name) => name?.toLowerCase() === word);
    const lunBefore = this.lun;
    this.lun = name ?? (this.#matches.size === 1 ? [...this.#matches][0] : "");
    if (this.lun !== lunBefore || before.size !== this.#matches.size || ![...before].every(this.matchesWwid)) this.#onChange();
  }

  #suggestionItem({ wwid, alias, configured, by, text: matchedText, label, nodes }) {
    const removed = by === "former" && !configured;
    const code = h("code", {}, wwid);
    const name = alias ?? (removed || by === "near" ? matchedText : t("search.take"));
    const explanation = [t(removed ? "search.removed" : `search.by.${by}`, { text: label ?? matchedText }), nodes.length > 0 && t("search.on", { nodes: nodes.join(", ") })];
    const href = this.#app.address("history", { key: `wwid/${wwid}` });
    return h("li", {},
      removed && !this.#offerAll ? h("a", { href }, isolated(name)) : button(isolated(name), () => this.#select(wwid), { class: "small" }),
      isolated(explanation.filter(Boolean).join(" "), { class: "muted" }), code,
      copyButton(wwid, code),
      !configured && !removed && h("span", { class: "muted" }, t("multipath.not-configured")));
  }

  /** Enter a WWID into the field as if the user had typed it. */
  #select(wwid) {
    this.#input.value = wwid;
    this.#input.focus();
    for (const kind of ["input", "change"]) this.#input.dispatchEvent(new Event(kind));
  }
}
