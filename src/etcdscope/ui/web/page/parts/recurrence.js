// The fields of a recurring silence, and its windows in words.
/** @import { RecurrenceObject } from "etcdscope/api" */
import { html } from "../lib/dom.js";
import { when } from "../lib/format.js";

export const LOCAL_ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;
const ZONES = ["UTC", ...Intl.supportedValuesOf("timeZone")];

/** @param {{ bound: (name: string) => object }} props */
export function RecurrenceFields({ bound }) {
  return html`<label class="is-wide">Every<input type="text" required maxlength="100" spellcheck=${false} placeholder="Sun 22:00-06:00" ...${bound("every")} /></label>
    <label>Time zone<input type="text" required maxlength="100" spellcheck=${false} list="zones" ...${bound("timezone")} /></label>
    <datalist id="zones">${ZONES.map((zone) => html`<option key=${zone} value=${zone} />`)}</datalist>`;
}

/** @param {RecurrenceObject} recurrence */
export function recurrenceText({ every, timezone, until }) {
  return `Every ${every} (${timezone})${until ? ` until ${when(until)}` : ""}`;
}
