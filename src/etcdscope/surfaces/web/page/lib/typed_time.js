// Reads a time that somebody typed.

const AGO = /^-?(\d+(?:\.\d+)?) ?(s|m|min|h|d)(?: ago)?$/i;
const SECONDS = { s: 1, m: 60, min: 60, h: 3600, d: 86_400 };
const CLOCK = /^(?:(\d{4})-(\d\d)-(\d\d)[ T])?([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d)(?:\.\d+)?)?\s?(Z|UTC|[+-](?:0\d|1[0-4]):?[0-5]\d)?$/i;
// A minus begins an offset only in ISO 8601's form with a T, since 09:00-10:00 is a period.
const ISO = /\dT\d/i;

export const EXAMPLES = "14:05, 14:05 UTC, 2026-12-31 14:05:30 or 5m ago";

/** Unix seconds, or null if the text is no past time. A time without a date is the latest such time. */
export function typedTime(text, now) {
  const ago = text.trim().match(AGO);
  const at = ago ? now - ago[1] * SECONDS[ago[2].toLowerCase()] : clockTime(text.trim().match(CLOCK), now);
  return at > 0 && at <= now ? at : null;
}

function clockTime(match, now) {
  if (!match) return null;
  const [, year, month, day, hours, minutes, seconds = 0, utc] = match;
  if (utc?.startsWith("-") && !ISO.test(match[0])) return null;
  const offset = offsetSeconds(utc);
  const time = new Date((now + offset) * 1000);
  const call = (name, ...values) => time[utc ? name.replace(/^(get|set)/, "$1UTC") : name](...values);
  if (year) call("setFullYear", year, month - 1, day);
  if (year && call("getMonth") !== month - 1) return null; // such as February 30
  call("setHours", hours, minutes, seconds, 0);
  if (!year && time / 1000 - offset > now) call("setDate", call("getDate") - 1);
  return time / 1000 - offset;
}

function offsetSeconds(zone = "") {
  const [, sign, hours, minutes] = zone.match(/^([+-])(\d\d):?(\d\d)$/) ?? [];
  return sign ? (sign === "-" ? -1 : 1) * (hours * 3600 + minutes * 60) : 0;
}
