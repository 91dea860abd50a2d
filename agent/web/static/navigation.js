// The tabs in the header, and the row below it that lists the panels of the current tab if it has several.

import { attr, h, text } from "./dom.js";
import { t } from "./strings.js";

/** The panels of each tab. A tab opens its first panel. */
const TABS = {
  overview: ["overview"],
  guests: ["guests"],
  multipath: ["multipath"],
  san: ["san"],
  nodes: ["nodes"],
  audit: ["audit"],
  incidents: ["incidents", "events"],
  configuration: ["configuration"],
  changes: ["history", "conflicts", "tasks"],
};

const createLink = (panel, name = panel) => h("a", { href: `#/${panel}` }, t(`nav.${name}`));
const createList = (links) => h("ul", {}, links.map((link) => h("li", {}, link)));

export class Navigation {
  #subnav;
  /** Each tab as `{name, panels, link, list}`. `list` has the links of its panels, or is null if it has only one. */
  #tabs = [];
  #links = new Map();
  #badges = new Map();

  constructor(nav, subnav) {
    this.#subnav = subnav;
    for (const [name, panels] of Object.entries(TABS)) {
      const link = createLink(panels[0], name);
      for (const panel of panels) this.#links.set(panel, panels.length > 1 ? createLink(panel) : link);
      this.#tabs.push({ name, panels, link, list: panels.length > 1 ? createList(panels.map((panel) => this.#links.get(panel))) : null });
    }
    nav.append(createList(this.#tabs.map(({ link }) => link)));
  }

  /** Mark a panel and its tab as the current ones. */
  show(panel) {
    const current = this.#tabOf(panel);
    for (const tab of this.#tabs) attr(tab.link, "aria-current", tab === current ? "true" : null);
    for (const [name, link] of this.#links) attr(link, "aria-current", name === panel ? "page" : null);
    this.#subnav.hidden = current.list === null;
    if (current.list?.isConnected) return; // inserting it again would take the focus from its link
    this.#subnav.replaceChildren(...(current.list ? [current.list] : []));
    attr(this.#subnav, "aria-label", t(`nav.${current.name}`));
  }

  /** Set the address that a panel's link opens. */
  setAddress(panel, address) {
    attr(this.#links.get(panel), "href", address);
  }

  /** Set the badge of a panel, with a description for screen readers. Its tab shows the badges of all its panels. "" removes it. */
  setBadge(panel, label, description) {
    if (label) this.#badges.set(panel, { label, description });
    else this.#badges.delete(panel);
    const { panels, link } = this.#tabOf(panel);
    const badgesOf = (names) => names.map((name) => this.#badges.get(name)).filter(Boolean);
    paintBadge(this.#links.get(panel), badgesOf([panel]));
    paintBadge(link, badgesOf(panels));
  }

  #tabOf(panel) {
    return this.#tabs.find(({ panels }) => panels.includes(panel));
  }
}

function paintBadge(link, badges) {
  let element = link.querySelector(".nav-badge");
  if (badges.length === 0) {
    element?.remove();
    return;
  }
  if (!element) link.append((element = h("span", { class: "nav-badge" }, h("span", { "aria-hidden": "true" }), h("span", { class: "visually-hidden" }))));
  text(element.firstElementChild, badges.map(({ label }) => label).join(" · "));
  text(element.lastElementChild, badges.map(({ description }) => `, ${description}`).join(""));
}
