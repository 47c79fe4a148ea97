// A list of incidents, with links.
import { html, memo } from "../lib/dom.js";
import { elapsed, plural, subject, unix, when } from "../lib/format.js";
import { link } from "../lib/route.js";
import { silenceOf, useSilences } from "../lib/silences.js";
import { prose } from "./prose.js";
import { Level } from "./sign.js";

const byUrgency = (a, b) => a.urgency - b.urgency || b.confidence - a.confidence;

/** Open ones first, by urgency, then closed ones; the newest first. */
export function ordered(incidents) {
  return [...incidents].sort(
    (a, b) => isOver(a) - isOver(b) || (isOver(a) ? 0 : byUrgency(a, b)) || unix(b.since) - unix(a.since),
  );
}

export const isOver = (incident) => Boolean(incident.until) || incident.event === "closed";

/** Only a recovery resolves an incident. A person, a timeout or a new threshold closes it. */
export const endingOf = (incident) => (incident.merged_into ? "merged" : (incident.ended_by ?? "recovery") === "recovery" ? "resolved" : "closed");

/** An accepted incident needs no attention, so it looks like a note. */
export const levelOf = (incident) => (incident.accepted ? "info" : incident.severity);

const IncidentRow = memo(({ incident, cluster, at, silenced, owner }) => {
  const over = isOver(incident);
  const ending = endingOf(incident);
  const since = unix(incident.since);
  return html`<li class=${over ? `inc is-over was-${incident.severity}` : `inc is-${levelOf(incident)}`}>
    <a class="row-link inc-link" href=${link(["c", cluster, "incident", incident.incident], { at })} data-incident=${incident.incident}>
      <${Level} level=${over ? "over" : levelOf(incident)} />
      <span class="tnum inc-at">${when(since)}</span>
      <span class="inc-say">${owner && html`<b class="inc-owner">${owner}</b> `}${prose(incident.summary)}</span>
      <span class="inc-cause">${incident.cause}<span class="faint"> · ${subject(incident.subject)}</span></span>
      <span class="inc-state tnum">${over ? `${incident.severity === "info" ? ending : `was ${incident.severity}, ${ending}`} after ${elapsed(incident.over_after_seconds ?? incident.seconds ?? unix(incident.until) - since)}` : incident.accepted ? `${incident.severity}, accepted` : silenced ? "open, silenced" : "open"}${incident.effects?.length ? html`<span class="faint"> · ${plural(incident.effects.length, "effect")}</span>` : ""}</span>
    </a>
  </li>`;
});

/** Without `cluster`, each incident has the `key` of its own, which its row shows. */
export const IncidentList = memo(({ incidents, cluster, at, label }) => {
  const { data } = useSilences(!at && !incidents.every(isOver));
  const silenced = (incident) => !at && Boolean(silenceOf(data, cluster ?? incident.key, incident.incident));
  return html`<ul class="incs" aria-label=${label}>
    ${incidents.map((incident) => html`<${IncidentRow} key=${`${cluster ?? incident.key} ${incident.incident}`} incident=${incident} cluster=${cluster ?? incident.key} owner=${incident.of_agent ? "agent" : !cluster && incident.key} at=${at} silenced=${silenced(incident)} />`)}
  </ul>`;
});
