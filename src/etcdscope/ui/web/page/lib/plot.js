// Draws limits, gaps, names and marked times on a chart.
import { short, value } from "./format.js";
import { palette } from "./palette.js";

const FONT = '11px system-ui, -apple-system, "Segoe UI", sans-serif';
const NAME_ROOM = 13; // pixels between two names
const NAME_LETTERS = 12;

/** Draws the limit line and tints the area above it. */
export function drawLimit(u, limit) {
  if (!limit) return;
  const { ctx, bbox } = u;
  const y = u.valToPos(limit.value, "y", true);
  if (!(y > bbox.top && y < bbox.top + bbox.height)) return;
  ctx.save();
  ctx.fillStyle = palette().tint;
  ctx.fillRect(bbox.left, bbox.top, bbox.width, y - bbox.top);
  ctx.restore();
  drawDashes(u, y);
}

/** Draws the threshold of a detector with its value. The fault may be above or below it. */
export function drawThreshold(u, limit, unit) {
  if (!limit) return;
  const { ctx, bbox } = u;
  const y = u.valToPos(limit.value, "y", true);
  drawDashes(u, y);
  ctx.save();
  ctx.font = FONT.replace("11px", `${12 * devicePixelRatio}px`);
  ctx.fillStyle = palette().limit;
  ctx.textAlign = "left";
  ctx.textBaseline = "bottom";
  ctx.fillText(`threshold ${value(limit.value, unit)}`, bbox.left + 4 * devicePixelRatio, y - 3 * devicePixelRatio);
  ctx.restore();
}

function drawDashes({ ctx, bbox }, y) {
  ctx.save();
  ctx.strokeStyle = palette().limit;
  ctx.lineWidth = devicePixelRatio;
  ctx.setLineDash([5 * devicePixelRatio, 3 * devicePixelRatio]);
  ctx.beginPath();
  ctx.moveTo(bbox.left, Math.round(y) + 0.5);
  ctx.lineTo(bbox.left + bbox.width, Math.round(y) + 0.5);
  ctx.stroke();
  ctx.restore();
}

const has = (line, i) => line.values[i] !== null && line.values[i] !== undefined;

/** A steady cluster is scraped every 15 s, and a value may fall into the next slot of 5 s. */
const STEADY_SPACE = 21;

/** The maximum seconds between two values without a gap; some signals are polled twice a minute. */
export function patience(at, lines, step) {
  const spaces = [];
  for (const line of lines) {
    let last = -1;
    for (let i = 0; i < at.length; i++) {
      if (!has(line, i)) continue;
      if (last >= 0) spaces.push(at[i] - at[last]);
      last = i;
    }
  }
  spaces.sort((a, b) => a - b);
  return Math.max(STEADY_SPACE, 2.5 * Math.max(step, spaces[Math.floor(spaces.length / 2)] ?? step));
}

/** The parts of [begin, end] without any value for more than `most` seconds. */
export function gaps(at, lines, most, [begin, end]) {
  const found = [];
  let last = begin; 
  for (let i = 0; i < at.length; i++) {
    if (!lines.some((line) => has(line, i))) continue;
    if (at[i] - last > most) found.push([last, at[i]]);
    last = Math.max(last, at[i]);
  }
  if (end - last > most * 1.6) found.push([last, end]);
  return found;
}

export function drawGaps(u, stretches) {
  const { ctx, bbox } = u;
  for (const [from, to] of stretches) {
    const left = Math.max(u.valToPos(from, "x", true), bbox.left);
    const right = Math.min(u.valToPos(to, "x", true), bbox.left + bbox.width);
    if (right - left < 2) continue;
    ctx.save();
    ctx.beginPath();
    ctx.rect(left, bbox.top, right - left, bbox.height);
    ctx.clip();
    ctx.strokeStyle = palette().line;
    ctx.lineWidth = devicePixelRatio;
    ctx.beginPath();
    for (let x = left - bbox.height; x < right; x += 6 * devicePixelRatio) {
      ctx.moveTo(x, bbox.top + bbox.height);
      ctx.lineTo(x + bbox.height, bbox.top);
    }
    ctx.stroke();
    ctx.restore();
  }
}

/** The pixels that the names need to the right of a chart. */
export function widthOfNames(lines) {
  return Math.max(46, ...lines.map((line) => 5 + 6 * Math.min(line.name.length, NAME_LETTERS)));
}

/** Draws the names at the right end of the lines, without overlaps. */
export function drawNames(u, lines) {
  const { ctx, bbox } = u;
  const scale = devicePixelRatio;
  const ends = [];
  const named = new Set(); // a member may have several lines, and its replacement the same name
  for (const line of lines) {
    const i = lastSeen(u, line.values);
    if (i < 0 || named.has(line.name)) continue;
    named.add(line.name);
    const y = u.valToPos(line.values[i], "y", true);
    ends.push({ line, y: Math.min(Math.max(y, bbox.top + 5 * scale), bbox.top + bbox.height - 5 * scale) });
  }
  apart(ends, bbox, NAME_ROOM * scale);
  ctx.save();
  ctx.font = FONT.replace("11px", `${11 * scale}px`);
  ctx.textBaseline = "middle";
  ctx.textAlign = "left";
  for (const { line, y } of ends) {
    ctx.fillStyle = palette().members[line.mark % 7];
    ctx.fillText(short(line.name, NAME_LETTERS), bbox.left + bbox.width + 5 * scale, y, (widthOfNames(lines) - 5) * scale);
  }
  ctx.restore();
}

/** The newest visible value. */
function lastSeen(u, values) {
  const { max } = u.scales.x;
  for (let i = values.length - 1; i >= 0; i--) {
    if (u.data[0][i] <= max && values[i] !== null && values[i] !== undefined) return i;
  }
  return -1;
}

/** Moves overlapping names apart, within the chart. */
export function apart(ends, box, room) {
  ends.sort((a, b) => a.y - b.y);
  for (let i = 1; i < ends.length; i++) ends[i].y = Math.max(ends[i].y, ends[i - 1].y + room);
  let floor = box.top + box.height;
  for (let i = ends.length - 1; i >= 0; i--) {
    ends[i].y = Math.min(ends[i].y, floor);
    floor = ends[i].y - room;
  }
}

/** Draws vertical lines at the selected times and at events. */
export function drawMoments(u, selected, events = []) {
  const { ctx, bbox } = u;
  const line = (at, colour, dash) => {
    const x = Math.round(u.valToPos(at, "x", true)) + 0.5;
    if (x < bbox.left || x > bbox.left + bbox.width) return;
    ctx.strokeStyle = colour;
    ctx.setLineDash(dash);
    ctx.beginPath();
    ctx.moveTo(x, bbox.top);
    ctx.lineTo(x, bbox.top + bbox.height);
    ctx.stroke();
  };
  ctx.save();
  ctx.lineWidth = 1.5 * devicePixelRatio;
  for (const at of events) line(at, palette().axis, [2 * devicePixelRatio, 3 * devicePixelRatio]);
  for (const at of selected) line(at, palette().past, []);
  ctx.restore();
}

/** The y scale: from zero; includes the limit once half of it is reached, or `always`. */
export function heights(limit, always = false) {
  return (u, min, max) => {
    const top = max > 0 ? max : (always && limit?.value) || 1;
    const low = min < 0 ? min : 0;
    if (limit && (always || top > limit.value * 0.5)) return [low, Math.max(top, limit.value) * 1.12];
    return [low, top * 1.12];
  };
}
