// Selects the month and the time zone of a view about availability.
import { html } from "../lib/dom.js";
import { BROWSER_ZONE, monthName, shifted } from "../lib/months.js";
import { ask } from "../lib/route.js";

/** @param {"month" | "zone"} name */
const choose = (name) => (/** @type {{ target: HTMLSelectElement }} */ event) => ask({ [name]: event.target.value });

/** @param {{ month: string, first: string, last: string, zone: string }} props */
export function MonthPicker({ month, first, last, zone }) {
  const months = new Set([month]);
  for (let one = last; one >= first; one = shifted(one, -1)) months.add(one);
  const zones = [...new Set([BROWSER_ZONE, "UTC", zone])];
  return html`<div class="month-picker">
    <button type="button" class="icon" aria-label="Previous month" disabled=${month <= first} onClick=${() => ask({ month: shifted(month, -1) })}>◂</button>
    <select aria-label="Month" value=${month} onChange=${choose("month")}>
      ${[...months].sort().reverse().map((one) => html`<option key=${one} value=${one}>${monthName(one)}</option>`)}
    </select>
    <button type="button" class="icon" aria-label="Next month" disabled=${month >= last} onClick=${() => ask({ month: shifted(month, 1) })}>▸</button>
    <select aria-label="Time zone" value=${zone} onChange=${choose("zone")}>
      ${zones.map((one) => html`<option key=${one} value=${one}>${one}</option>`)}
    </select>
  </div>`;
}
