// Prefetches the data and the modules of the first panel while the rest of the page is still loading, so this module imports only the key.

import { sessionKeyHeader } from "./session_key.js";

export const HEADLINES_PATH = "/v1/status/headlines";
export const MATRIX_PATH = "/v1/matrix?brief=true";
const TIMEOUT_MS = 10_000;
/** An older prefetched response is discarded, because much may have changed since. */
const MAX_AGE_MS = 5000;

/** The modules that each panel needs beyond those of `index.html`. Requesting them together saves a round trip for each level of imports. */
const OVERVIEW_MODULES = [
  "panels/overview.js", "overview/problems.js", "overview/summary.js",
];
const MULTIPATH_MODULES = [
  "panels/multipath.js", "multipath/cells.js", "multipath/columns.js", "multipath/grid.js", "multipath/matrix.js",
  "multipath/node_pager.js", "multipath/part_filter.js", "multipath/query.js", "widgets/lun_search.js",
  "multipath/input/cursor.js", "multipath/input/pointer.js", "multipath/row_offsets.js", "multipath/row_view.js",
];

const pending = new Map();

if (/^(#\/?(overview.*)?)?$/.test(location.hash)) start(HEADLINES_PATH, OVERVIEW_MODULES);
else if (/^#\/?multipath/.test(location.hash)) start(MATRIX_PATH, MULTIPATH_MODULES);

function start(path, modules) {
  pending.set(path, prefetch(path));
  for (const name of modules) document.head.append(Object.assign(document.createElement("link"), { rel: "modulepreload", href: `/static/${name}` }));
}

async function prefetch(path) {
  try {
    const response = await fetch(path, { cache: "no-store", headers: sessionKeyHeader(), signal: AbortSignal.timeout(TIMEOUT_MS) });
    return response.ok ? { body: await response.json(), at: Date.now() } : null;
  } catch {
    return null; // the regular loader retries and reports the error
  }
}

/** Return a promise of the prefetched response, only once. The result is null if there is none or it was already used. */
export function takePrefetched(path) {
  const request = pending.get(path);
  pending.delete(path);
  return request ? unlessExpired(request) : null;
}

async function unlessExpired(request) {
  const result = await request;
  return result !== null && Math.abs(Date.now() - result.at) <= MAX_AGE_MS ? result.body : null;
}
