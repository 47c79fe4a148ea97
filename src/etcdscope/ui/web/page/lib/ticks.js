// Ticks and labels of a time axis.
import { clock, day, minute } from "./format.js";

const STEPS = [5, 10, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200, 86_400, 172_800, 604_800];
const ROOM = 66; // pixels a label needs

export function ticks(from, to, width) {
  const most = Math.max(2, Math.floor(width / ROOM));
  const step = STEPS.find((one) => (to - from) / one <= most) ?? STEPS.at(-1);
  const zone = new Date(from * 1000).getTimezoneOffset() * 60;
  const found = [];
  for (let at = Math.ceil((from - zone) / step) * step + zone; at < to; at += step) {
    const left = ((at - from) / (to - from)) * width;
    if (left > 24 && left < width - 24) found.push({ at, text: called(at, step) });
  }
  return found.length > 1 || width < ROOM + 48 ? found : nearEnds(from, to, width);
}

/** Two ticks for an axis that has no room for two round times. */
function nearEnds(from, to, width) {
  const inset = ((to - from) * 24) / width;
  const span = to - from - 2 * inset;
  return [from + inset, to - inset].map((at) => ({ at, text: called(at, span < 600 ? 1 : span) }));
}

function called(at, step) {
  if (step >= 86_400 || (step >= 3600 && minute(at) === "00:00")) return day(at).slice(5);
  return step < 60 ? clock(at) : minute(at);
}
