// The month and the time zone of a view about availability, which are in its URL.

const NBSP = "\u00a0";

export const BROWSER_ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone ?? "UTC";

/**
 * The query for the API. Without a month, the agent takes the present one.
 * @param {Record<string, string | undefined>} query
 */
export const monthQuery = (query) => ({ month: query.month, timezone: query.zone ?? BROWSER_ZONE });

/**
 * Returns 2027-01 for 2026-12 and 1.
 * @param {string} month
 * @param {number} by
 */
export function shifted(month, by) {
  const [year, number] = month.split("-").map(Number);
  return new Date(Date.UTC(year, number - 1 + by)).toISOString().slice(0, 7);
}

/**
 * Returns "December 2026" for 2026-12.
 * @param {string} month
 */
export const monthName = (month) => new Date(`${month}-01T00:00Z`).toLocaleDateString("en-GB", { month: "long", year: "numeric", timeZone: "UTC" });

/**
 * Returns "9 Dec 03:12".
 * @param {number} at
 * @param {string} timeZone
 */
export function dayAndTime(at, timeZone) {
  const time = new Date(at * 1000);
  const day = time.toLocaleDateString("en-GB", { day: "numeric", month: "short", timeZone });
  return `${day} ${time.toLocaleTimeString("en-GB", { hour: "2-digit", minute: "2-digit", timeZone })}`;
}

/**
 * Keeps each number of a sentence on one line with its unit.
 * @param {string} text
 */
export const unbroken = (text) => text.replace(/(\d) (?=\d|%|(?:ms|s|min|h|d)\b)/g, `$1${NBSP}`);

/**
 * A measured time as the agent's sentences have it: 14 s, 2 min 31 s, 1 h 5 min.
 * @param {number} seconds
 */
export function length(seconds) {
  const whole = Math.max(Math.round(seconds), 1);
  if (whole < 120) return `${whole}${NBSP}s`;
  if (whole < 3600) return inTwoUnits(whole, 60, "min", "s");
  if (whole < 2 * 86_400) return inTwoUnits(Math.round(whole / 60), 60, "h", "min");
  return inTwoUnits(Math.round(whole / 3600), 24, "d", "h");
}

/**
 * @param {number} amount in the small unit
 * @param {number} factor
 * @param {string} large
 * @param {string} small
 */
function inTwoUnits(amount, factor, large, small) {
  const rest = amount % factor;
  return `${Math.floor(amount / factor)}${NBSP}${large}${rest ? ` ${rest}${NBSP}${small}` : ""}`;
}
