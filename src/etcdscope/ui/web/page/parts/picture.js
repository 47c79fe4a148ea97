// An incident over time: the chart of its cause, and below it when each member served clients.
/** @import { IncidentLine, NotificationObject, PictureObject, ServiceObject, ServicePeriodObject } from "etcdscope/api" */
import { path } from "../lib/api.js";
import { now } from "../lib/clock.js";
import { html, names } from "../lib/dom.js";
import { clock, elapsed, short, unix, when, zone } from "../lib/format.js";
import { useLoad } from "../lib/load.js";
import { widthOfNames } from "../lib/plot.js";
import { ticks } from "../lib/ticks.js";
import { CauseChart, LEFT } from "./chart.js";
import { useWidth } from "./lanes.js";

const SERVES = { well: "serves", badly: "slow or failing", "reads only": "refuses writes", "not at all": "does not serve", unknown: "unknown" };
const NARROW = 560;
const HEIGHTS = { narrow: 120, compact: 160, large: 280 };
const NAME_LETTERS = 8;
// Pixels of a letter in a label, of the space around a label, and of a row of labels.
const LETTER = 6.8;
const MARGIN = 12;
const ROW = 17;

/** @typedef {{ kind: string, at: number, text: string }} Mark */
/** @typedef {(at: number) => number} Scale Pixels from the left end of the time axis. */

/**
 * @param {string} cluster
 * @param {string} id Of the incident.
 * @param {{ every: () => number, again: unknown }} when
 * @returns {{ data: PictureObject | null, loading: boolean }}
 */
export const usePicture = (cluster, id, when) => useLoad(path(["clusters", cluster, "pictures", id]), when);

/**
 * Seconds between two requests for an open incident. A long one is costly to read, and changes little.
 * @param {IncidentLine | undefined} incident
 */
export function reloadSeconds(incident) {
  const age = incident ? now() - unix(incident.since) : 0;
  return age < 1800 ? 5 : age < 86_400 ? 60 : 600;
}

/** @param {{ picture: PictureObject, incident: IncidentLine, sent?: NotificationObject[], compact?: boolean }} props */
export function Picture({ picture, incident, sent = [], compact }) {
  const [ref, whole] = useWidth();
  const { chart, culprit, service, from, to } = picture;
  const right = chart ? widthOfNames([...chart.range.lines, ...(culprit && !compact ? culprit.range.lines : [])]) : 0;
  const width = whole - LEFT - right;
  /** @type {Scale} */
  const x = (at) => ((Math.min(Math.max(at, from), to) - from) / (to - from)) * width;
  const marks = placed(marksOf(incident, sent).filter((mark) => mark.at <= to), x, width + right);
  const rows = 1 + Math.max(0, ...marks.map((mark) => mark.row));
  const [began, ended] = [x(unix(incident.since)), x(incident.until ? unix(incident.until) : to)];
  const height = HEIGHTS[whole < NARROW ? "narrow" : compact ? "compact" : "large"];
  const axis = { left: `${LEFT}px`, width: `${width}px` };
  return html`<figure class=${names("picture", !chart && "is-strip", compact && "is-compact")} ref=${ref} hidden=${!chart && !service.length}>
    <figcaption><b>${chart?.title ?? "When each member served clients"}</b><span class="faint"> times in ${zone(to)}</span></figcaption>
    ${width > 0 && html`<div class="picture-in" style=${{ paddingTop: `${rows * ROW + 2}px` }}>
      <i class=${`picture-shade is-${incident.severity}`} style=${{ left: `${LEFT + began}px`, width: `${ended - began}px`, top: `${rows * ROW}px` }}></i>
      ${chart && html`<${CauseChart} chart=${chart} from=${from} to=${to} right=${right} height=${height} />`}
      ${chart && culprit && !compact && html`<div data-culprit><b>${culprit.title}</b>
        <${CauseChart} chart=${culprit} from=${from} to=${to} right=${right} height=${HEIGHTS.narrow} /></div>`}
      <div class="picture-marks tnum" style=${axis}>
        ${marks.map((mark) => html`<div key=${mark.kind} data-moment=${mark.kind} class=${names("picture-mark", mark.before && "is-before")} style=${{ left: `${x(mark.at)}px`, top: `${mark.row * ROW}px` }}><span>${mark.text}</span></div>`)}
      </div>
      <ul class="service">${service.map((member) => html`<${Member} key=${member.member} member=${member} x=${x} axis=${axis} />`)}</ul>
      <div class="picture-times tnum" aria-hidden="true" style=${axis}>
        ${ticks(from, to, width).map((tick) => html`<span key=${tick.at} style=${{ left: `${x(tick.at)}px` }}>${tick.text}</span>`)}
      </div>
    </div>`}
    <${Legend} service=${service} />
  </figure>`;
}

/**
 * The start, the end and the first message.
 * @param {IncidentLine} incident
 * @param {NotificationObject[]} sent
 * @returns {Mark[]}
 */
function marksOf(incident, sent) {
  const messages = sent.flatMap((one) => (one.notified_at ? [one.notified_at] : []));
  /** @type {[string, number | null][]} */
  const times = [
    ["began", unix(incident.since)],
    ["closed", incident.until ? unix(incident.until) : null],
    ["notified", messages.length ? Math.min(...messages) : null],
  ];
  return times.flatMap(([kind, at]) => (at ? [{ kind, at, text: `${kind} ${clock(at)}` }] : []));
}

/**
 * Gives each label a row, and a side of its line, where it covers no other.
 * @param {Mark[]} marks
 * @param {Scale} x
 * @param {number} room
 */
function placed(marks, x, room) {
  /** @type {(Mark & { row: number, before: boolean, left: number, right: number })[]} */
  const done = [];
  for (const mark of marks) {
    const wide = LETTER * mark.text.length;
    const sides = mark.kind === "began" ? [true, false] : [false, true];
    const places = marks.flatMap((_, row) =>
      sides.map((before) => {
        const left = x(mark.at) - (before ? wide : 0);
        return { ...mark, row, before, left, right: left + wide };
      }),
    );
    const fitting = places.filter((place) => place.left >= -LEFT && place.right <= room);
    const free = fitting.find((place) => done.every((other) => other.row !== place.row || other.right <= place.left || place.right <= other.left));
    done.push(free ?? places[places.length - 1]);
  }
  return done;
}

/** @param {{ member: ServiceObject, x: Scale, axis: object }} props */
function Member({ member, x, axis }) {
  return html`<li>
    <span class="service-name" title=${member.name}>${short(member.name, NAME_LETTERS)}</span>
    <div class="service-bar" style=${axis} role="img" aria-label=${member.periods.map(described).join("; ")}>
      ${member.periods.map((period) => {
        const width = Math.max(x(period.end) - x(period.begin), 1);
        const label = labelsOf(period).find((text) => LETTER * text.length + MARGIN < width);
        return html`<span key=${period.begin} class=${classOf(period.serves)} title=${described(period)} style=${{ left: `${x(period.begin)}px`, width: `${width}px` }}>${label}</span>`;
      })}
    </div>
  </li>`;
}

/**
 * What may stand in a bar, the longest first.
 * @param {ServicePeriodObject} period
 */
function labelsOf({ serves, condition }) {
  if (serves === "well") return [];
  return condition ? [`${condition}: ${SERVES[serves]}`, condition] : [SERVES[serves]];
}

/** @param {ServicePeriodObject} period */
function described(period) {
  return `${labelsOf(period)[0] ?? SERVES.well}, from ${when(period.begin)} for ${elapsed(period.end - period.begin)}`;
}

/** @param {string} serves */
const classOf = (serves) => `serves is-${serves.replaceAll(" ", "-")}`;

/** @param {{ service: ServiceObject[] }} props */
function Legend({ service }) {
  const shown = Object.entries(SERVES).filter(([serves]) => service.some((member) => member.periods.some((period) => period.serves === serves)));
  if (!shown.length) return null;
  return html`<p class="picture-legend">Service to clients:${shown.map(([serves, text]) => html`<span key=${serves}><i class=${classOf(serves)}></i>${text}</span>`)}</p>`;
}
