// The user's unsaved configuration changes: the base document as loaded, plus pending sections. Nothing is written until the user saves.

import { Emitter } from "../live.js";
import { rebaseChanges, sameSection, threeWay } from "./merge.js";

export const DEFAULTS = "defaults";
export const WWID = "wwid/";
export const STORAGE = "storage/";

/** Convert a `/v1/config` response to a map from key to options. A storage's type becomes one of its options. */
export function parseDocument({ sections }) {
  return new Map(sections.map(({ type, id, options }) => {
    if (type === DEFAULTS) return [DEFAULTS, options];
    return type === "wwid" ? [WWID + id, options] : [STORAGE + id, { type, ...options }];
  }));
}

/** A draft of the configuration sections. Emits `changed` after every modification. */
export class Draft extends Emitter {
  base = new Map();
  digest = null;
  #pending = new Map();

  /** Whether there are pending changes. */
  get dirty() {
    return this.#pending.size > 0;
  }

  /** The keys with pending changes. */
  get touched() {
    return [...this.#pending.keys()];
  }

  /** Return a section with pending changes applied, or null if it is absent or removed. */
  get(key) {
    return (this.#pending.has(key) ? this.#pending.get(key) : this.base.get(key)) ?? null;
  }

  /** Return `added`, `removed`, `changed`, or "" for an unchanged section. */
  status(key) {
    if (!this.#pending.has(key)) return "";
    if (this.#pending.get(key) === null) return "removed";
    return this.base.has(key) ? "changed" : "added";
  }

  /** Return whether the draft removes a LUN from the allow-list but keeps its section. */
  unlists(key) {
    return key.startsWith(WWID) && this.status(key) === "changed" && this.base.get(key).disable === undefined && this.get(key).disable !== undefined;
  }

  /** Return all keys with this prefix, including those pending removal. */
  keys(prefix) {
    return [...new Set([...this.base.keys(), ...this.#pending.keys()])].filter((key) => key.startsWith(prefix));
  }

  /** Return the base document with `pending` applied. */
  document(pending = this.#pending) {
    const result = new Map(this.base);
    for (const [key, options] of pending) {
      if (options === null) result.delete(key);
      else result.set(key, options);
    }
    return result;
  }

  /** Set one option. "" removes it. */
  set(key, option, value) {
    const options = { ...this.get(key) };
    if (value === "") delete options[option];
    else options[option] = value;
    this.put(key, options);
  }

  /** Replace a section. null removes it. */
  put(key, options) {
    const before = this.base.get(key) ?? null;
    // An empty defaults section is equivalent to none.
    const isEmptyDefaults = key === DEFAULTS && options !== null && Object.keys(options).length === 0;
    const section = isEmptyDefaults ? null : options;
    if (sameSection(before, section)) this.#pending.delete(key);
    else this.#pending.set(key, section);
    this.emit("changed", key);
  }

  /** Discard the pending change of a section. */
  revert(key) {
    if (this.#pending.delete(key)) this.emit("changed", key);
  }

  /** Discard all pending changes. */
  clear() {
    this.#pending.clear();
    this.emit("changed", null);
  }

  /** Switch to a new base document, with the given or the current pending changes. */
  rebase(document, digest, pending = this.#pending) {
    this.base = document;
    this.digest = digest;
    this.#pending = new Map([...pending].filter(([key, options]) => !sameSection(document.get(key) ?? null, options)));
    this.emit("changed", null);
  }

  /** Return a copy of the pending changes. */
  snapshot() {
    return new Map(this.#pending);
  }

  /** Rebase onto a document that contains the `sent` changes. Anything that the user changed or undid after sending stays pending. */
  markSaved(sent, document, digest) {
    const rows = threeWay(this.document(sent), this.document(), document);
    this.rebase(document, digest, rebaseChanges(rows, document, new Set(rows.map(({ id }) => id))));
  }

  /** Return whether a document contains all `sent` changes and nothing that conflicts with the user's later changes. */
  isSavedIn(sent, document) {
    const kinds = (base, mine) => threeWay(base, mine, document).map(({ kind }) => kind);
    const saved = this.document(sent);
    return !kinds(this.base, saved).some((kind) => kind === "mine" || kind === "clash") && !kinds(saved, this.document()).includes("clash");
  }

  /** Return the pending changes in the format of an edit request. */
  changes(pending = this.#pending) {
    return [...pending].map(([key, options]) => {
      if (options === null) return { key, remove: true };
      const before = this.base.get(key) ?? {};
      return {
        key,
        new: !this.base.has(key),
        set: Object.fromEntries(Object.entries(options).filter(([option, value]) => before[option] !== value)),
        delete: Object.keys(before).filter((option) => !(option in options)),
      };
    });
  }
}
