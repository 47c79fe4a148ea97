// Keeps one answer of the agent up to date. Everything that the web UI reads is loaded by this class.
import { ApiError } from "./api.js";
import { now } from "./clock.js";
import { setStale } from "./store.js";

// An answer is stale if the next one is this late.
const LATE_SECONDS = 10;
// The same for an answer that became due while the tab was hidden.
const LATE_AFTER_HIDDEN_SECONDS = 1;
// A connection can die without a sign. The agent's own timeouts are shorter than this one.
const TIMEOUT_SECONDS = 120;
// The waits before a failed request is sent again.
const RETRY_SECONDS = [2, 5, 10, 30];

/**
 * Exactly one of `data`, `error` and `loading` is set. If a later request fails or is late, `data` stays and is `stale`.
 * @template T
 * @typedef {{ data: T | null, error: ApiError | null, loading: boolean, stale: boolean }} Loaded
 */

/**
 * @template T
 * @typedef {object} Source
 * @property {(signal: AbortSignal) => Promise<T>} send
 * @property {number | ((found: Loaded<T>) => number)} [every] Seconds from an answer to the next request; 0 for none.
 * @property {boolean} [costly] The request is not repeated after an error that the agent has sent.
 */

/** @type {Loaded<never>} */
export const LOADING = { data: null, error: null, loading: true, stale: false };

/** @type {Set<Loader<any>>} */
const loaders = new Set();

/** @template T */
export class Loader {
  /** @type {Loaded<T>} */
  found = LOADING;
  /** When the data arrived, and why it has not been replaced. */
  since = 0;
  why = "";
  #source;
  #onChange;
  /** @type {AbortController | null} */
  #request = null;
  #wanted = false;
  #failures = 0;
  #next = 0;
  #late = 0;

  /**
   * Sends the first request.
   * @param {() => Source<T>} source
   * @param {(found: Loaded<T>) => void} onChange
   */
  constructor(source, onChange) {
    this.#source = source;
    this.#onChange = onChange;
    loaders.add(this);
    this.reload();
  }

  get busy() {
    return Boolean(this.#request);
  }

  /** Sends the request again. One that is under way is finished first, so that a slow agent's answers arrive. */
  reload(lateSeconds = LATE_SECONDS) {
    this.#wanted = true;
    if (!this.#request) this.#send(lateSeconds);
  }

  /** Gives up a request that was under way before the last `reload`, and sends it again. */
  restart() {
    if (this.#request && !this.#wanted) return;
    this.#cancel();
    this.reload();
  }

  /** Sends a request that became due while the tab was hidden. */
  resume() {
    if (this.#wanted) this.reload(LATE_AFTER_HIDDEN_SECONDS);
  }

  stop() {
    this.#cancel();
    loaders.delete(this);
    if (this.found.stale) reportStale();
  }

  /** @param {string} why */
  outdate(why) {
    if (!this.found.data) return;
    this.why = why;
    this.#publish({ ...this.found, stale: true });
  }

  #cancel() {
    clearTimeout(this.#next);
    clearTimeout(this.#late);
    this.#request?.abort();
    this.#request = null;
  }

  /** @param {number} lateSeconds */
  async #send(lateSeconds) {
    this.#cancel();
    const request = (this.#request = new AbortController());
    this.#wanted = false;
    this.#late = setTimeout(() => this.outdate("The agent is slow to answer."), lateSeconds * 1000);
    const timeout = setTimeout(() => request.abort(), TIMEOUT_SECONDS * 1000);
    const [outcome] = await Promise.allSettled([this.#source().send(request.signal)]);
    clearTimeout(timeout);
    if (this.#request !== request) return;
    clearTimeout(this.#late);
    this.#request = null;
    const seconds = outcome.status === "fulfilled" ? this.#take(outcome.value) : this.#fail(outcome.reason);
    if (this.#request || !loaders.has(this)) return; // by the listener
    if (this.#wanted) this.reload();
    else if (seconds) this.#next = setTimeout(() => this.#due(), seconds * 1000);
  }

  #due() {
    this.#wanted = true;
    if (document.visibilityState === "visible") this.reload();
  }

  /**
   * Returns the seconds until the next request.
   * @param {T} data
   */
  #take(data) {
    this.#failures = 0;
    this.since = now();
    this.#publish({ data, error: null, loading: false, stale: false });
    return this.#interval();
  }

  /**
   * Returns the seconds until the next request.
   * @param {Error} thrown
   */
  #fail(thrown) {
    const error = thrown instanceof ApiError ? thrown : new ApiError(0, thrown.name === "AbortError" ? "No response from the agent." : thrown.message);
    // A refusal, such as "Unknown cluster", is an answer, and replaces the earlier one.
    const isRefusal = error.status >= 400 && error.status < 500;
    if (this.found.data && !isRefusal) this.outdate(error.message);
    else this.#publish({ data: null, error, loading: false, stale: false });
    if (isRefusal || (error.status && this.#source().costly)) return this.#interval();
    return RETRY_SECONDS[Math.min(this.#failures++, RETRY_SECONDS.length - 1)];
  }

  #interval() {
    const { every = 0 } = this.#source();
    return typeof every === "function" ? every(this.found) : every;
  }

  /** @param {Loaded<T>} found */
  #publish(found) {
    const wasStale = this.found.stale;
    this.found = found;
    if (wasStale || found.stale) reportStale();
    this.#onChange(found);
  }
}

/** Gives the banner the oldest of the stale answers. */
function reportStale() {
  const [oldest] = [...loaders].filter((one) => one.found.stale).sort((a, b) => a.since - b.since);
  setStale(oldest ? { since: oldest.since, why: oldest.why } : null);
}

export function outdateAll() {
  for (const loader of [...loaders]) loader.outdate("It is being loaded again.");
}

export function reloadAll() {
  for (const loader of [...loaders]) loader.reload();
}

/** For an agent that has restarted, and so will never answer the requests that its former process received. */
export function restartAll() {
  for (const loader of [...loaders]) loader.restart();
}

addEventListener("visibilitychange", () => {
  if (document.visibilityState === "visible") for (const loader of [...loaders]) loader.resume();
});
