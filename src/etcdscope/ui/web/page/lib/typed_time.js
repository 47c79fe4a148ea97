// A time or period that somebody has typed. The agent reads it, with the code that the commands use.
/** @import { TypedTime } from "etcdscope/api" */
/** @import { Loaded } from "./loader.js" */
import { path } from "./api.js";
import { useLoad } from "./load.js";
import { BROWSER_ZONE } from "./months.js";

export const MOST_CHARACTERS = 200;

/**
 * @param {string} text Nothing is asked if it is empty.
 * @returns {Loaded<TypedTime>}
 */
export function useTypedTime(text) {
  return useLoad(text ? path(["time"], { text, timezone: BROWSER_ZONE, utc_offset: -new Date().getTimezoneOffset() }) : null);
}

/**
 * The parameters of the URL that shows it.
 * @param {TypedTime} typed
 */
export function timeQuery({ at, until, now }) {
  const period = until && `${Math.floor(at)}-${Math.ceil(until)}`;
  return { at: period || at === now ? null : Math.round(at * 10) / 10, period, from: null, to: null };
}
