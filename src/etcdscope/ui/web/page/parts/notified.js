// Which receivers were notified of an incident.
import { html } from "../lib/dom.js";
import { path } from "../lib/api.js";
import { plural, when } from "../lib/format.js";
import { useLoad } from "../lib/load.js";
import { link } from "../lib/route.js";
import { Level } from "./sign.js";

const RELOAD_SECONDS = 5;

export function useNotifications(cluster, id) {
  return useLoad(path(["notifications"], { cluster, incident: id }), { every: RELOAD_SECONDS });
}

/** `notifications`: the result of `useNotifications`. */
export function Notified({ cluster, incident, notifications }) {
  const { data, error, loading } = notifications;
  if (loading) return null;
  const rows = error ? [] : data.notifications;
  const withheld = error ? [] : (data.withheld ?? []);
  return html`<section aria-labelledby="h-notified"><h2 id="h-notified">Who was notified</h2>
    ${rows.length > 0 && html`<ul class="deliveries">${rows.map((one) => html`<${Row} key=${one.receiver} notification=${one} />`)}</ul>`}
    ${withheld.length > 0 && html`<ul class="deliveries">${withheld.map((one) => html`<${Withheld} key=${one.receiver} cluster=${cluster} why=${one} />`)}</ul>`}
    ${error && html`<p class="failure">${error.message}</p>`}
    ${!error && !rows.length && !withheld.length && html`<p class="faint">The agent has no record of a notification.${incident.severity === "info" && " People are not notified of notes."}${incident.cause === "cluster-unobserved" && " Clusters that are unobserved for the same reason share one."}</p>`}
    <p><a class="button" href="#/receivers">All receivers</a></p>
  </section>`;
}

function Row({ notification: one }) {
  const facts = [
    one.notified_at ? `Notified at ${when(one.notified_at)}${one.in_summary ? ", in a summary" : ""}` : "Not notified",
    one.resolved_at && `resolved at ${when(one.resolved_at)}`,
    one.pending > 0 && `${plural(one.pending, "message")} waiting`,
    one.dropped > 0 && `${plural(one.dropped, "message")} dropped`,
  ];
  return html`<li>
    <${Level} level=${levelOf(one)} quiet />
    <b>${one.receiver}</b>
    <div><p class="tnum">${facts.filter(Boolean).join(" · ")}</p>${one.error && html`<p class="failure">${one.error}</p>`}</div>
  </li>`;
}

function Withheld({ cluster, why }) {
  return html`<li>
    <${Level} level="unknown" quiet />
    <b>${why.receiver ?? "All receivers"}</b>
    <div><p>${why.reported_in ? "No message of its own." : "Not notified."} ${why.reason}</p>
      ${why.reported_in && html`<p><a href=${link(["c", cluster, "incident", why.reported_in])}>Open that incident</a></p>`}</div>
  </li>`;
}

function levelOf(one) {
  if (one.error) return "critical";
  if (one.dropped) return "warning";
  return one.notified_at ? "ok" : "unknown";
}
