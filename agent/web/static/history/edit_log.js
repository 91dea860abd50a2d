// The edits that have been loaded for the History panel, newest first.

import { get, segment } from "../api.js";

const PAGE_SIZE = 50;
/** The most edits that one request returns, and so the most that a search covers. */
const MAX_ENTRIES = 1000;

const includesEdit = (entries, id) => entries.some(({ edit }) => edit === id);

function without(entries, others) {
  const ids = new Set(others.map(({ edit }) => edit));
  return entries.filter(({ edit }) => !ids.has(edit));
}

export class EditLog {
  entries = [];
  /** The edit that the URL refers to, or null. It is loaded even if it is older than the others. */
  linked = null;
  /** An edit that is older than all other entries, but is listed first because the URL has referred to it. */
  pinned = null;
  #key = "";
  #nextCursor = null;
  #onLinked;

  /** `onLinked(edit)` gets the full ID of a linked edit that had to be requested separately. */
  constructor(onLinked) {
    this.#onLinked = onLinked;
  }

  /** The key of the configuration whose edits are listed, or "" for all edits. */
  get key() {
    return this.#key;
  }

  set key(key) {
    if (key === this.#key) return;
    this.#key = key;
    this.entries = [];
    this.#nextCursor = null;
  }

  get hasOlder() {
    return this.#nextCursor !== null;
  }

  /** Load the newest edits, and as many as possible `forSearch`. Return false if the key has changed meanwhile. */
  async loadNewest({ forSearch }) {
    const limit = forSearch ? MAX_ENTRIES : Math.min(MAX_ENTRIES, Math.max(PAGE_SIZE, this.entries.length));
    const page = await this.#page({ limit });
    if (page === null) return false;
    await this.#addLinked(page.edits);
    this.#merge(page);
    return true;
  }

  /** Append the next page, unless the key changes meanwhile. */
  async loadOlder() {
    const page = await this.#page({ limit: PAGE_SIZE, cursor: this.#nextCursor });
    if (page === null) return;
    this.entries = [...this.entries, ...without(page.edits, this.entries)];
    this.#nextCursor = page.next;
  }

  /** Return a page of edits, or null if it belongs to an earlier key. */
  async #page(query) {
    const key = this.#key;
    const page = await get(`/v1/history?${new URLSearchParams({ ...query, ...(key && { key }) })}`);
    return key === this.#key ? page : null;
  }

  async #addLinked(edits) {
    const { linked } = this;
    if (linked === null || includesEdit(edits, linked)) return;
    const entry = await get(`/v1/history/${segment(linked)}`); // the URL may have a short form of the ID
    this.#onLinked(entry.edit);
    if (includesEdit(edits, entry.edit) || linked !== this.linked) return;
    edits.unshift(entry);
    this.pinned = entry.edit;
  }

  /** Replace the newest edits. Older pages that were already loaded stay below them. */
  #merge({ edits, next }) {
    const last = edits.at(-1)?.edit;
    const index = this.entries.findIndex(({ edit }) => edit === last);
    const older = next === null || index < 0 ? [] : without(this.entries.slice(index + 1), edits);
    if (!older.length) this.#nextCursor = next;
    this.entries = [...edits, ...older];
  }
}
