// Loaders: serialized reads from the agent that are retried until they succeed.
//
// Views get their data through loaders, so the page knows which data is out of date.

import { Problem, traceRequest } from "./api.js";
import { t } from "./strings.js";

const FIRST_RETRY_MS = 500;
const MAX_RETRY_MS = 5000;
/** How long a loader may keep failing before the page warns that its data may be stale. */
const GRACE_MS = 2000;
/** How long a single attempt may take before the page shows that warning, although the attempt may still succeed. */
const SLOW_LOAD_MS = 3000;
/** Client errors that a retry can fix: the user may log in again, or the agent may be less busy. */
const TRANSIENT_STATUSES = new Set([401, 408, 429]);
/** Errors that deny access, for example from a proxy. They do not answer the request, so data that was loaded before gets old. */
const DENIED_STATUSES = new Set([403, 421]);

/** Return whether the agent rejected the request itself, so that a retry would not help. */
const isRejection = ({ status }) => status >= 400 && status < 500 && !TRANSIENT_STATUSES.has(status);

/** Registry of the loaders that are running or whose last attempt failed. */
class LoaderRegistry {
  #failing = new Set();
  #running = new Set();
  /** Called when a loader is no longer lagging. */
  changed = () => {};
  /** Called with a loader's earlier rejection when that rejection no longer applies. */
  recovered = () => {};
  /** Whether retries are pointless for now: the page is hidden, the agent is unreachable, or there is no session. */
  isPaused = () => document.hidden;

  /** Whether any loader is running. */
  get busy() {
    return this.#running.size > 0;
  }

  /**
   * Return `{since, error}` for each lagging loader. `since` is the time of its last success, or null. `error` has a `message`, a `hint`
   * and a `path`.
   */
  lagging() {
    const now = Date.now();
    const failing = [...this.#failing].filter(({ failingSince }) => now - failingSince >= GRACE_MS);
    const slow = [...this.#running].filter((loader) => !this.#failing.has(loader) && now - loader.startedAt >= SLOW_LOAD_MS);
    return [...failing, ...slow].filter((loader) => loader.isNeeded())
      .map(({ readAt, error, path }) => ({ since: readAt, error: error ?? { message: t("stale.reading"), hint: "", path } }));
  }

  /** Retry the failing loaders now. */
  retry() {
    for (const loader of this.#failing) if (!this.#running.has(loader) && loader.isNeeded()) loader.reload();
  }

  setRunning(loader, running) {
    if (running) this.#running.add(loader);
    else this.#running.delete(loader);
  }

  setFailing(loader, failing) {
    if (failing) this.#failing.add(loader);
    else if (this.#failing.delete(loader)) this.changed();
  }
}

export const loaders = new LoaderRegistry();

class Loader {
  isNeeded;
  /** The current failure, if any: a Problem, or an object of the same shape. */
  error = null;
  /** When the first attempt in the current series of failures started. */
  failingSince = 0;
  /** When the last attempt started. */
  startedAt = 0;
  readAt = null;
  /** The requested path, if known. */
  path = "";
  #load;
  #onRejected;
  #rejection = null;
  /** The last exception from the page's own code. It recurs on every attempt but is reported only once. */
  #reported = null;
  #running = null;
  #rerun = false;
  #timer = 0;
  #delayMs = FIRST_RETRY_MS;

  constructor(load, onRejected, isNeeded) {
    this.#load = load;
    this.#onRejected = onRejected;
    this.isNeeded = isNeeded;
  }

  reload() {
    if (this.#running) {
      this.#rerun = true;
      return this.#running;
    }
    this.#running = this.#run();
    return this.#running;
  }

  async #run() {
    try {
      do {
        this.#rerun = false;
        await this.#attempt();
      } while (this.#rerun);
    } finally {
      this.#running = null;
    }
  }

  async #attempt() {
    clearTimeout(this.#timer);
    this.startedAt = Date.now();
    loaders.setRunning(this, true);
    let error = null;
    try {
      const { result, path } = traceRequest(this.#load);
      if (path) this.path = path;
      await result;
      this.readAt = new Date();
    } catch (thrown) {
      error = thrown;
    }
    loaders.setRunning(this, false);
    const lostAccess = this.readAt !== null && DENIED_STATUSES.has(error?.status);
    if (error === null || (error instanceof Problem && isRejection(error) && !lostAccess)) this.#handleResponse(error);
    else this.#handleFailure(error);
    if (Date.now() - this.startedAt >= SLOW_LOAD_MS) loaders.changed();
  }

  /** Handle a missing response, or an exception while processing one. The displayed data is now stale. */
  #handleFailure(error) {
    if (this.error === null) this.failingSince = this.startedAt;
    if (error instanceof Problem) {
      this.error = error;
    } else {
      if (String(error) !== this.#reported) reportError(error);
      this.#reported = String(error);
      this.error = { message: t("stale.fault"), hint: t("stale.fault-hint"), path: this.path };
      this.#delayMs = MAX_RETRY_MS;
    }
    loaders.setFailing(this, true);
    this.#scheduleRetry();
  }

  /** Handle a definite response: a success (null) or a rejection. */
  #handleResponse(rejection) {
    this.#clearFailure();
    if (this.#rejection !== null && this.#rejection.message !== rejection?.message) loaders.recovered(this.#rejection);
    this.#rejection = rejection;
    if (rejection === null) return;
    try {
      this.#onRejected(rejection);
    } catch (unexpected) {
      reportError(unexpected);
    }
  }

  #scheduleRetry() {
    this.#timer = setTimeout(() => {
      if (!this.isNeeded()) this.#clearFailure();
      else if (loaders.isPaused()) this.#scheduleRetry();
      else this.reload();
    }, this.#delayMs);
    this.#delayMs = Math.min(2 * this.#delayMs, MAX_RETRY_MS);
  }

  #clearFailure() {
    this.error = null;
    this.#reported = null;
    this.#delayMs = FIRST_RETRY_MS;
    loaders.setFailing(this, false);
  }
}

/**
 * Return a function that runs `load`, never concurrently. A call during a run schedules one more run.
 *
 * If the agent does not respond or `load` throws an exception of its own, `load` is retried with exponential backoff for as long as
 * `isNeeded()` is true. The page shows a warning while a loader is failing or slow. A request that the agent rejects is passed to
 * `onRejected`.
 */
export function createLoader(load, onRejected = () => {}, isNeeded = () => true) {
  const loader = new Loader(load, onRejected, isNeeded);
  return () => loader.reload();
}

/** Return a throttled version of `callback` that runs at most once per interval. Calls within an interval are merged into the next run. */
export function throttle(callback, milliseconds) {
  let lastRunAt = -Infinity;
  let timer = 0;
  return function throttled() {
    clearTimeout(timer);
    timer = setTimeout(() => {
      lastRunAt = performance.now();
      callback();
    }, Math.max(0, lastRunAt + milliseconds - performance.now()));
  };
}
