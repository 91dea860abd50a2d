// Prefetches the matrix while the rest of the page is still loading. For that reason, this module has no imports.

const TIMEOUT_MS = 10_000;
/** An older prefetched response is discarded, because much may have changed since. */
const MAX_AGE_MS = 5000;

let pending = location.pathname === "/" && /^(#\/?(multipath.*)?)?$/.test(location.hash) ? prefetch() : null;

async function prefetch() {
  try {
    const response = await fetch("/v1/matrix?brief=true", { cache: "no-store", signal: AbortSignal.timeout(TIMEOUT_MS) });
    return response.ok ? { matrix: await response.json(), at: Date.now() } : null;
  } catch {
    return null; // the regular loader retries and reports the error
  }
}

/** Return a promise of the prefetched matrix, only once. The result is null if there is none or it was already used. */
export function takePrefetchedMatrix() {
  const result = pending && unlessExpired(pending);
  pending = null;
  return result;
}

async function unlessExpired(request) {
  const result = await request;
  return result !== null && Math.abs(Date.now() - result.at) <= MAX_AGE_MS ? result.matrix : null;
}
