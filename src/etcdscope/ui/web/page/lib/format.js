// Formats numbers and times, in the same way as in the terminal.

const NBSP = "\u00a0";
const SPANS = [
  [0.00095, 1e-3, 1, "ms"],
  [0.9995, 1e-3, 0, "ms"],
  [9.95, 1, 1, "s"],
  [119.5, 1, 0, "s"],
  [7170, 60, 0, "min"],
  [48 * 3600, 3600, 1, "h"],
  [Infinity, 86400, 0, "d"],
];
// A shorter time would be rounded to 0.0 ms.
const LEAST_SECONDS = 0.00005;
const SIZES = [
  [2 ** 40, "TiB"],
  [2 ** 30, "GiB"],
  [2 ** 20, "MiB"],
  [2 ** 10, "KiB"],
];

export const known = (value) => value !== null && value !== undefined && !Number.isNaN(value);

/** A duration: 0.4 ms, 412 ms, 1.4 s, 38 s, 9 min, 3.5 h, 12 d. */
export function duration(seconds) {
  if (!Number.isFinite(seconds)) return "forever";
  if (seconds === 0) return `0${NBSP}ms`;
  if (seconds > 0 && seconds < LEAST_SECONDS) return `<${NBSP}0.1${NBSP}ms`;
  const [, worth, digits, unit] = SPANS.find(([below]) => Math.abs(seconds) < below) ?? SPANS[6];
  return `${(seconds / worth).toFixed(digits)}${NBSP}${unit}`;
}

/** How long something lasted, in whole seconds or longer units. */
export function elapsed(seconds) {
  return seconds < 119.5 ? `${Math.max(0, seconds).toFixed(0)}${NBSP}s` : duration(seconds);
}

/** A latency in milliseconds, with one decimal below ten. */
export function millis(seconds) {
  if (seconds >= 0.9995 || seconds < LEAST_SECONDS) return duration(seconds);
  return `${(seconds * 1000).toFixed(seconds < 0.00995 ? 1 : 0)}${NBSP}ms`;
}

/** Bytes in binary units, like etcd's own limits. */
export function size(octets) {
  for (const [worth, unit] of SIZES) {
    if (Math.abs(octets) >= (worth * 1023.5) / 1024) {
      const number = octets / worth;
      const digits = number.toFixed(Math.abs(number) < 9.95 ? 1 : 0);
      return `${worth >= 2 ** 30 ? digits : digits.replace(/\.0$/, "")}${NBSP}${unit}`;
    }
  }
  return `${octets.toFixed(0)}${NBSP}B`;
}

/** A number with separated thousands. */
export function count(number) {
  if (!Number.isFinite(number)) return "infinite";
  if (!Number.isInteger(number) && Math.abs(number) < 999.5) return String(Number(number.toPrecision(3)));
  return String(Math.round(number)).replace(/\B(?=(\d{3})+$)/g, "\u202f");
}

export function share(ratio) {
  const percent = 100 * ratio;
  return percent > 0 && percent < 0.5 ? `<${NBSP}1${NBSP}%` : `${percent.toFixed(0)}${NBSP}%`;
}

export function rate(number) {
  if (number > 0 && number < 0.95) return `${Number(number.toPrecision(2))}/s`;
  return `${count(Number(number.toFixed(number < 9.95 ? 1 : 0)))}/s`;
}

const FORMATS = { s: millis, B: size, "B/s": (number) => `${size(number)}/s`, ratio: share, "1/s": rate, "": count, count, "unix s": moment };

/** A measured value with its unit. */
export function value(number, unit = "") {
  if (!known(number)) return "unknown";
  if (typeof number === "string") return number || "none";
  const format = FORMATS[unit];
  return format ? format(number) : `${count(number)}${NBSP}${unit}`;
}

const two = (number) => String(number).padStart(2, "0");

/** Unix seconds of a number or an ISO-8601 text. */
export function unix(time) {
  return typeof time === "string" ? Date.parse(time) / 1000 : time;
}

export function clock(at) {
  const time = new Date(unix(at) * 1000);
  return `${two(time.getHours())}:${two(time.getMinutes())}:${two(time.getSeconds())}`;
}

export const minute = (at) => clock(at).slice(0, 5);

export function day(at) {
  const time = new Date(unix(at) * 1000);
  return `${time.getFullYear()}-${two(time.getMonth() + 1)}-${two(time.getDate())}`;
}

// Other languages have names that the agent cannot read back, such as MEZ.
const ZONE = new Intl.DateTimeFormat("en-US", { timeZoneName: "short" });

/** The name of the browser's time zone at that time, such as UTC or GMT+2. */
export function zone(at) {
  const time = new Date(unix(at) * 1000);
  return Number.isNaN(time.getTime()) ? "" : ZONE.formatToParts(time).find((part) => part.type === "timeZoneName").value;
}

export function moment(at) {
  return `${day(at)} ${minute(at)}${NBSP}${zone(at)}`;
}

/** The time of day and its zone, with the date if it is not today. */
export function when(at, now = Date.now() / 1000) {
  return `${day(at) === day(now) ? "" : `${day(at)} `}${clock(at)}${NBSP}${zone(at)}`;
}

export function ago(seconds) {
  return seconds < 1 ? "just now" : `${duration(seconds)} ago`;
}

/** The confidence as text. */
export function certainty(confidence) {
  if (confidence >= 0.9) return "almost certain";
  return confidence >= 0.7 ? "likely" : "one of several possible causes";
}

/** Shortens a name but keeps its end, since names of members often start alike. */
export function short(name, most) {
  if (name.length <= most) return name;
  const tail = Math.ceil((most - 1) * 0.65);
  return `${name.slice(0, most - 1 - tail)}…${name.slice(-tail)}`;
}

export function plural(number, one, more = `${one}s`) {
  return `${count(number)} ${number === 1 ? one : more}`;
}

/** The name of a subject. */
export function subject(about) {
  if (!about) return "";
  const { kind } = about;
  if (kind === "cluster") return "the cluster";
  if (kind === "self") return "etcdscope";
  if (kind === "link") return `${about.from} → ${about.to}`;
  if (kind === "member" || kind === "endpoint") return about[kind] ?? "";
  return `${kind} ${about[kind] ?? ""}`.trim();
}
