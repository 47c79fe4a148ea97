// A period that somebody asks about: `?period=FROM-TO` in the URL, in unix seconds.
import { now } from "./clock.js";
import { useEffect } from "./dom.js";
import { ask } from "./route.js";
import { typedTime } from "./typed_time.js";

/** @typedef {[number, number]} Period */

const IN_URL = /^(\d+(?:\.\d+)?)-(\d+(?:\.\d+)?)$/;
// The two times of "14:05 to 14:20" or "2026-12-31 14:05-14:20 UTC".
const TYPED = /^(.*?:\d\d(?:\s?(?:Z|UTC))?|.+ ago)\s*(?:to|until|-|–)\s*(.+)$/i;
const IS_UTC = /(?:Z|UTC)$/i;
const DAY = 86_400;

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
    if (period && !query.at) showPeriod(period, now(), true);
  }, [query.period, query.at]);
  return period;
}

/**
 * Selects the middle of the part that has passed.
 * @param {Period} period
 * @param {number} present
 */
export function showPeriod([from, to], present, replace = false) {
  const at = Math.floor(Math.min((from + Math.min(to, present)) / 2, present));
  ask({ period: `${from}-${to}`, at, from: from < present ? from : null, to: from < present ? to : null }, replace);
}

/**
 * Returns null unless the text is two times, of which the first is past.
 * @param {string} text
 * @param {number} present
 * @returns {Period | null}
 */
export function typedPeriod(text, present) {
  const [, first, last] = text.trim().match(TYPED) ?? [];
  if (!first || !last) return null;
  const inUtc = IS_UTC.test(first) || IS_UTC.test(last);
  const zoned = (/** @type {string} */ time) => (inUtc && time.includes(":") && !IS_UTC.test(time) ? `${time} UTC` : time);
  const from = typedTime(zoned(first), present);
  if (!from) return null;
  // A time of day is the next one after the start, also if that has not come yet.
  const to = /^now$/i.test(last) ? present : typedTime(zoned(last), /^\d+:/.test(last) ? from + DAY : present);
  return to && to > from ? [Math.floor(from), Math.ceil(to)] : null;
}
