// A period that somebody asks about: `?period=FROM-TO` in the URL, in unix seconds.
import { now } from "./clock.js";
import { useEffect } from "./dom.js";
import { ask } from "./route.js";

/** @typedef {[number, number]} Period */

const IN_URL = /^(\d+(?:\.\d+)?)-(\d+(?:\.\d+)?)$/;

/**
 * The period of a URL. A link needs to give nothing else: the selected time and the range follow.
 * @param {Record<string, string | undefined>} query
 * @returns {Period | null}
 */
export function usePeriod(query) {
  const [, from = 0, to = 0] = (query.period?.match(IN_URL) ?? []).map(Number);
  /** @type {Period | null} */
  const period = from > 0 && to > from ? [from, to] : null;
  useEffect(() => {
    if (period && !query.at) showPeriod(period, now());
  }, [query.period, query.at]);
  return period;
}

/**
 * Selects the middle of the part that has passed.
 * @param {Period} period
 * @param {number} present
 */
function showPeriod([from, to], present) {
  const at = Math.floor(Math.min((from + Math.min(to, present)) / 2, present));
  ask({ period: `${from}-${to}`, at, from: from < present ? from : null, to: from < present ? to : null }, true);
}
