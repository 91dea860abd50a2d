// The one search behind the fields of all panels: the agent says which LUNs a text means, and each of them can be taken with a click.

import { get } from "./api.js";
import { copyButton } from "./copy.js";
import { button, h, keyed, named, text } from "./dom.js";
import { serially } from "./loaders.js";
import { t } from "./strings.js";

const TYPING_MS = 200;
const SHOWN = 4;
const LONGEST = 256;

// Who marks a name or a WWID in a button, to seek it elsewhere, does not press that button.
addEventListener("click", (event) => {
  const words = event.detail > 0 && event.target.closest?.("button .words");
  if (words && !getSelection().isCollapsed && words.contains(getSelection().anchorNode)) event.stopPropagation();
}, true);

export class Finder {
  #app;
  #input;
  #changed;
  #node;
  #all;
  #text = "";
  #found = new Set();
  #timer = 0;
  #load;
  #ends;

  /** `changed` is called when other LUNs are meant. `node`: whose devices and ports count. `all`: any LUN can be taken, a removed one too. */
  constructor(app, input, changed, { node = "", all = false } = {}) {
    this.#app = app;
    this.#input = input;
    this.#changed = changed;
    this.#node = node;
    this.#all = all;
    this.list = h("ul", { "aria-label": t("search.hits") });
    this.more = h("p", { class: "muted" });
    this.element = h("div", { class: "hits", hidden: true }, this.list, this.more);
    // A field that is left acts on what was half typed, and what is clicked would move away.
    this.list.addEventListener("mousedown", (event) => event.target.closest("button") && event.preventDefault());
    const wanted = () => this.#text !== "" && input.isConnected && input.closest("[hidden]") === null;
    this.#load = serially(() => this.#read(), app.failed, wanted);
    input.title = t("search.what");
    input.addEventListener("input", () => this.follow());
    this.#ends = ["edit", "late-edit", "node", "resumed"].map((kind) => app.live.on(kind, () => this.#text && this.#soon()));
  }

  /** Seek what stands in the field: for whoever writes into it. */
  follow() {
    const sought = this.#input.value.trim().slice(0, LONGEST);
    if (sought === this.#text) return;
    this.#text = sought;
    this.#show([]);
    this.#soon();
  }

  /** Whether the text means this LUN. */
  means = (wwid) => this.#found.has(wwid);

  close() {
    clearTimeout(this.#timer);
    for (const end of this.#ends) end();
  }

  #soon() {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(this.#load, TYPING_MS);
  }

  async #read() {
    const sought = this.#text;
    if (!sought) return;
    const { luns } = await get(`/v1/search?${new URLSearchParams({ q: `${sought} ${this.#node}`.trim() })}`);
    if (sought === this.#text) this.#show(luns);
  }

  #show(hits) {
    const word = this.#text.toLowerCase();
    const plain = (hit) => hit.configured && ["name", "wwid"].includes(hit.by) && hit.text.toLowerCase().includes(word);
    const taken = (hit) => [hit.wwid, `wwid/${hit.wwid}`, hit.alias].includes(this.#text);
    const offered = hits.filter((hit) => !(this.#all ? taken(hit) : plain(hit)));
    keyed(this.list, offered.slice(0, SHOWN), (hit) => JSON.stringify(hit), (hit) => this.#line(hit));
    text(this.more, offered.length > SHOWN ? t("search.more", { n: offered.length - SHOWN }) : "");
    this.element.hidden = offered.length === 0;
    const before = this.#found;
    this.#found = new Set(hits.filter(({ by }) => by !== "near").map(({ wwid }) => wwid));
    if (before.size !== this.#found.size || ![...before].every(this.means)) this.#changed();
  }

  #line({ wwid, alias, configured, by, text: said, nodes }) {
    const removed = by === "former" && !configured;
    const code = h("code", {}, wwid);
    const name = alias ?? (removed || by === "near" ? said : t("search.take"));
    const why = [t(removed ? "search.removed" : `search.by.${by}`, { text: said }), nodes.length > 0 && t("search.on", { nodes: nodes.join(", ") })];
    const href = this.#app.address("history", { key: `wwid/${wwid}` });
    return h("li", {},
      removed && !this.#all ? h("a", { href }, named(name)) : button(named(name), () => this.#take(wwid), { class: "small" }),
      named(why.filter(Boolean).join(" "), { class: "muted" }), code,
      copyButton(wwid, code),
      !configured && !removed && h("span", { class: "muted" }, t("multipath.not-configured")));
  }

  /** As if it had been typed. */
  #take(wwid) {
    this.#input.value = wwid;
    this.#input.focus();
    for (const kind of ["input", "change"]) this.#input.dispatchEvent(new Event(kind));
  }
}
