// Filters a list of incidents, and divides it into days.
import { html } from "../lib/dom.js";
import { now } from "../lib/clock.js";
import { day } from "../lib/format.js";
import { ask } from "../lib/route.js";
import { isOver } from "./incidents.js";

const STATES = [["all", "all"], ["open", "open"], ["closed", "resolved"]];

export function IncidentFilter({ query, placeholder, children }) {
  const which = query.state ?? "all";
  return html`<div class="fleet-tools" role="search">
    <label class="filter"><span class="unseen">Filter</span><input type="search" value=${query.q ?? ""} placeholder=${placeholder} onInput=${(event) => ask({ q: event.target.value }, true)} spellcheck=${false} autocomplete="off" /></label>
    <div class="spans" role="group" aria-label="Which">${STATES.map(([name, text]) => html`<button type="button" key=${name} class=${name === which ? "span is-here" : "span"} aria-pressed=${name === which} onClick=${() => ask({ state: name === "all" ? null : name }, true)}>${text}</button>`)}</div>
    <label class="check"><input type="checkbox" checked=${query.info !== "no"} onChange=${(event) => ask({ info: event.target.checked ? null : "no" }, true)} />include info</label>
    ${children}
  </div>`;
}

/** `more`: further text that the filter searches. */
export function fits(one, { state: which, q: text = "", info }, more = "") {
  if (which === "open" && isOver(one)) return false;
  if (which === "closed" && !isOver(one)) return false;
  if (info === "no" && one.severity === "info") return false;
  const fields = `${more} ${one.cause} ${one.summary} ${one.severity} ${Object.values(one.subject ?? {}).join(" ")}`.toLowerCase();
  return text.toLowerCase().split(/\s+/).every((word) => fields.includes(word));
}

/** Open ones first, then by day. */
export function days(list) {
  const found = new Map();
  for (const one of list) {
    const name = isOver(one) ? (day(one.since) === day(now()) ? "Earlier today" : day(one.since)) : "Open";
    found.set(name, [...(found.get(name) ?? []), one]);
  }
  return [...found];
}
