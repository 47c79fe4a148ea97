// A period that somebody asks about: `?period=FROM-TO` in the URL, in unix seconds.
import { now } from "./clock.js";
import { useEffect } from "./dom.js";
import { ask } from "./route.js";
import { typedTime } from "./typed_time.js";

/** @typedef {[number, number]} Period */

const IN_URL = /^(\d+(?:\.\d+)?)-(\d+(?:\.\d+)?)$/;
// The two times of "14:05 to 14:20" or "2026-12-31 14:05-14:20 UTC".
const WITH_WORD = /^(.+?)\s*(?:to|until|–)\s*(.+)$/i;
const WITH_HYPHEN = /^(.*?:\d\d(?:\s?(?:Z|UTC))?|.+ ago)\s*-\s*(.+)$/i;
const ZONE = /(?:Z|UTC|[+-]\d\d:?\d\d)$/i;
const TIME_OF_DAY = /(\d+):(\d\d)(?::(\d\d))?/;
const DAY = 86_400;
// "23:50 to 00:10" passes midnight. If that makes a period longer than this, its times are swapped.
const LONGEST_NIGHT = DAY / 2;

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
 * Returns null unless the text is two times in order, of which the first is past.
 * @param {string} text
 * @param {number} present
 * @returns {Period | null}
 */
export function typedPeriod(text, present) {
  const [from, to] = typedEdges(text, present) ?? [];
  return from && to && to > from ? [Math.floor(from), Math.ceil(to)] : null;
}

/**
 * Returns whether the text is two times, of which the second is not the later one.
 * @param {string} text
 * @param {number} present
 */
export function isReversed(text, present) {
  const [from, to] = typedEdges(text, present) ?? [];
  return Boolean(from && to && to <= from);
}

/**
 * @param {string} text
 * @param {number} present
 * @returns {Period | null}
 */
function typedEdges(text, present) {
  const [, first, last] = text.trim().match(WITH_WORD) ?? text.trim().match(WITH_HYPHEN) ?? [];
  if (!first || !last) return null;
  const [zone = ""] = first.match(ZONE) ?? last.match(ZONE) ?? [];
  const zoned = (/** @type {string} */ time) => (time.includes(":") && !ZONE.test(time) ? time + zone : time);
  const from = typedTime(zoned(first), present);
  if (!from) return null;
  // A time of day is the next one after the start, also if that has not come yet.
  const isTimeOfDay = /^\d+:/.test(last);
  const to = /^now$/i.test(last) ? present : typedTime(zoned(last), isTimeOfDay ? from + DAY : present);
  if (!to) return null;
  const isSwapped = isTimeOfDay && secondOfDay(last) <= secondOfDay(first) && to - from > LONGEST_NIGHT;
  return [from, isSwapped ? to - DAY : to];
}

/** @param {string} time */
function secondOfDay(time) {
  const [, hours = 0, minutes = 0, seconds = 0] = time.match(TIME_OF_DAY) ?? [];
  return Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds);
}
