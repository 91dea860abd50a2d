// The Guests panel: the running guests that use a LUN, or with the URL parameter `guest`, the page of one guest.

import { h } from "../dom.js";
import { GuestList } from "../guests/list.js";
import { GuestPage } from "../guests/page.js";
import { throttle } from "../loaders.js";
import { t } from "../strings.js";

/** The agent checks every guest against every node, so a storm of events must not become a storm of requests. */
const THROTTLE_MS = 2000;
/** No event announces that a guest has started or stopped. */
const POLL_MS = 10_000;

export function mount(root, app) {
  return new Guests(root, app);
}

class Guests {
  #root;
  /** The list or the page, or null while the panel is hidden. */
  #current = null;
  #listScrollTop = 0;

  constructor(root, app) {
    this.#root = root;
    root.classList.add("guest-panel");
    this.list = new GuestList(app);
    this.page = new GuestPage(app);
    root.append(h("div", { class: "panel-head" }, h("h1", {}, t("nav.guests")), this.list.summary, this.page.back), this.list.element, this.page.element);
    const refresh = throttle(() => app.live.connected && !document.hidden && this.#current?.load(), THROTTLE_MS);
    for (const kind of ["matrix", "event", "gap", "resumed"]) app.live.on(kind, refresh);
    setInterval(refresh, POLL_MS);
  }

  show(parameters) {
    const [before, next] = [this.#current, parameters.guest ? this.page : this.list];
    if (before === this.list) this.#listScrollTop = this.#root.scrollTop;
    if (before !== next) before?.hide();
    this.#current = next;
    next.show(parameters);
    if (next === this.page) this.page.back.href = this.list.address;
    if (before === null || before === next) return;
    // The link that was followed is now hidden, so the focus needs a new place.
    this.#root.scrollTop = next === this.list ? this.#listScrollTop : 0;
    next.focus();
  }

  hide() {
    this.#current?.hide();
    this.#current = null;
  }
}
