// The page's copy of the health matrix: brief rows by key, updated incrementally with the changes since the loaded version.

import { get } from "../api.js";
import { Store } from "../live.js";
import { createLoader, throttle } from "../loaders.js";
import { MATRIX_PATH, takePrefetched } from "../prefetch.js";
import { onLastPath, pathsLeft } from "./cells.js";

const MAX_MARKS = 100;
/** The first change is loaded immediately. Changes that follow within this interval are loaded together. */
const THROTTLE_MS = 300;
const KINDS = new Set(["multipath.map", "nvme.subsystem"]);
const NONE = Object.freeze([]);

/** Decode a cell. `usable` and `expected` may be null. `last` is the last known state of a cell that is now unknown. */
function parseCell({ 0: state, 1: usable, 2: expected, 3: reasons = NONE, 4: last = null, 5: flags = NONE }) {
  // A failed path that was never learned is not in `expected`, and a brief cell has no total. "1/1" would deny the failure.
  const omitsFailedPath = usable >= expected && reasons.includes("path-failed");
  return { state, usable, expected: omitsFailedPath ? null : expected, reasons, last, flags };
}

/**
 * Decode a row's cells and their aggregates. This is one pass without temporary arrays, because the first paint waits for tens of thousands
 * of cells.
 */
function parseCells(briefs, otherProblems = NONE) {
  // Use a Map, because a node name can equal a property of Object.prototype.
  const result = { cells: new Map(), lastPath: false, fewest: Infinity, flags: otherProblems };
  for (const node in briefs) {
    const cell = parseCell(briefs[node]);
    result.cells.set(node, cell);
    result.lastPath ||= onLastPath(cell);
    result.fewest = Math.min(result.fewest, pathsLeft(cell));
    // The flags of an unreachable node are only last known values, so they do not count for the row.
    if (cell.last === null && cell.flags.length) result.flags = [...new Set([...result.flags, ...cell.flags])];
  }
  return result;
}

function parseRow(brief) {
  const array = [brief.vendor, brief.product].filter(Boolean).join(" ");
  const storages = [...new Set(brief.storages ?? [])];
  return {
    // All metadata of the row, so that one comparison detects any change.
    fingerprint: JSON.stringify([brief.alias, array, brief.size_bytes, brief.configured, storages]),
    key: `${brief.kind} ${brief.id}`,
    kind: brief.kind,
    id: brief.id,
    alias: brief.alias ?? "",
    name: brief.alias || brief.id,
    array,
    size: brief.size_bytes ?? null,
    configured: brief.configured !== false,
    storages,
    expected: brief.expected_nodes ?? [],
    state: brief.state,
    since: brief.since,
    sinceBefore: brief.since_before === true,
    ...parseCells(brief.cells, brief.other_problems),
  };
}

let marks = 0;

/** Record the first performance mark of an update. A page can stay open for weeks, so all marks are cleared periodically. */
function markReceived(version) {
  marks = (marks + 1) % MAX_MARKS;
  if (marks === 0) {
    performance.clearMarks();
    performance.clearMeasures();
  }
  performance.mark("matrix-received", { detail: version });
}

/** The rows by key. Emits `changed` like any store, `nodes` when the nodes or their freshness change, and `loaded` after the first response. */
export class Matrix extends Store {
  version = null;
  loaded = false;
  /** The freshness of each node's report, as `{state, age_seconds}` by name. */
  nodes = new Map();
  #live;

  constructor(live, onError) {
    super();
    this.#live = live;
    this.load = createLoader(() => this.#load(), onError);
    const throttledLoad = throttle(() => live.matrixVersion !== this.version && this.load(), THROTTLE_MS);
    // The stream announces the version whenever it connects, including after a lost connection.
    live.on("matrix", ({ version }) => version !== this.version && throttledLoad());
  }

  async #load() {
    const since = this.version === null ? "" : `&changed_since=${this.version}`;
    const prefetched = takePrefetched(MATRIX_PATH);
    const response = (prefetched && (await prefetched)) ?? (await get(MATRIX_PATH + since));
    markReceived(response.version);
    const rows = response.resources.filter((brief) => KINDS.has(brief.kind)).map(parseRow);
    if (since === "" || response.whole) {
      this.replace(rows.map((row) => [row.key, row]));
    } else {
      for (const row of rows) this.set(row.key, row);
      for (const { kind, id } of response.gone) this.delete(`${kind} ${id}`);
    }
    this.version = response.version;
    this.#setNodes(new Map(Object.entries(response.reporters)));
    if (!this.loaded) {
      this.loaded = true;
      this.emit("loaded");
      // A version that was announced before this store subscribed is not announced again.
      const announced = this.#live.matrixVersion ?? response.version;
      if (announced !== response.version) this.load();
    }
  }

  #setNodes(nodes) {
    const fingerprint = (all) => JSON.stringify([...all].map(([name, { state }]) => [name, state]));
    const changed = fingerprint(nodes) !== fingerprint(this.nodes);
    this.nodes = nodes;
    if (changed) this.emit("nodes");
  }
}
