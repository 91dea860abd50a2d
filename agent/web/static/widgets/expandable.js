// The base of a list item that expands. Its live view is created when it first expands, and is active only while it can be seen.

import { attr } from "../dom.js";

/**
 * A subclass sets the elements `opener` and `detail`. It implements `createLiveView()`, which returns an object with `active` and
 * `close()`, and `onOpen()`.
 */
export class Expandable {
  #liveView = null;
  #active = true;

  get open() {
    return !this.detail.hidden;
  }

  set open(open) {
    if (open === this.open) return;
    this.detail.hidden = !open;
    attr(this.opener, "aria-expanded", open ? "true" : "false");
    if (open) {
      this.#liveView ??= this.createLiveView();
      this.onOpen();
    }
    this.#syncActive();
  }

  /** Whether the panel is visible. */
  get active() {
    return this.#active;
  }

  set active(active) {
    this.#active = active;
    this.#syncActive();
  }

  #syncActive() {
    if (this.#liveView !== null) this.#liveView.active = this.open && this.#active;
  }

  close() {
    this.#liveView?.close();
  }
}
