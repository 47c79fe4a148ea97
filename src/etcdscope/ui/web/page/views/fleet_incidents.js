// The incidents of all clusters.
import { html, useMemo, useRef } from "../lib/dom.js";
import { path } from "../lib/api.js";
import { now } from "../lib/clock.js";
import { useLoad } from "../lib/load.js";
import { ask } from "../lib/route.js";
import { useStore } from "../lib/store.js";
import { days, fits, IncidentFilter } from "../parts/incident_filter.js";
import { endingOf, IncidentList, isOver } from "../parts/incidents.js";
import { Empty, Failed, Loading } from "../parts/states.js";

const RELOAD_SECONDS = 5;
const ENDINGS = ["resolved", "closed", "merged"];
const SPANS = { 1: "24 hours", 7: "7 days", 30: "30 days" };
const clustersOf = (state) => state.clusters;
const idOf = (one) => `${one.key} ${one.incident}`;

export function View({ query }) {
  const span = Object.hasOwn(SPANS, query.days) ? query.days : "1";
  const from = useMemo(() => Math.floor(now() - span * 86_400), [span]);
  const clusters = useStore(clustersOf);
  const open = useLoad("incidents?state=open", { every: RELOAD_SECONDS });
  // Reading the history of every cluster is expensive, so it waits until an incident has closed.
  const closed = useLoad(path(["incidents"], { state: "closed", from }), { again: useClosings(open.data) });

  if (open.error) return html`<div class="wrap"><${Failed} error=${open.error} /></div>`;
  if (!open.data) return html`<div class="wrap"><${Loading} rows=${7} what="Loading the incidents" /></div>`;
  const all = [...new Map([...open.data.incidents, ...(closed.data?.incidents ?? [])].map((one) => [idOf(one), one])).values()];
  const shown = all.filter((one) => fits(one, query, searchable(one, clusters)));
  const endings = shown.filter(isOver).map(endingOf);
  const ended = ENDINGS.filter((word) => word === "resolved" || endings.includes(word)).map((word) => `, ${endings.filter((one) => one === word).length} ${word}`);
  const failures = new Set([open, closed].flatMap(({ data, error }) => (error ? [error.message] : data?.failures ?? [])));
  return html`<div class="wrap incidents">
    <h1 class="title">Incidents of all clusters<span class="faint tnum"> ${shown.length - endings.length} open${closed.data && ended.join("")}</span></h1>
    <${IncidentFilter} query=${query} placeholder="Filter by cluster, label, cause or text">
      <label class="group">Last
        <select value=${span} onChange=${(event) => ask({ days: event.target.value }, true)}>
          ${Object.entries(SPANS).map(([value, name]) => html`<option key=${value} value=${value}>${name}</option>`)}
        </select></label>
    <//>
    ${[...failures].map((failure) => html`<p key=${failure} class="failure" role="alert">This list is incomplete. ${failure}</p>`)}
    ${(open.data.truncated || closed.data?.truncated) && html`<p class="faint">There are more incidents than this list can show. Each cluster lists its own.</p>`}
    ${!shown.length && !failures.size && !closed.loading && html`<${Empty} title=${all.length ? "No matching incident." : "No incidents."}>${all.length ? "Change the filter." : `None is open, and none closed in the last ${SPANS[span]}.`}<//>`}
    ${days(shown).map(([name, list]) => html`<section key=${name} class="day"><h2>${name}</h2><${IncidentList} incidents=${list} label=${`Incidents: ${name}`} /></section>`)}
    ${closed.loading && html`<${Loading} what="Loading the closed incidents" />`}
  </div>`;
}

/** A counter that increases when an incident leaves the list of the open ones. */
function useClosings(open) {
  const seen = useRef({ ids: new Set(), count: 0 });
  return useMemo(() => {
    const ids = new Set(open?.incidents.map(idOf));
    const left = [...seen.current.ids].some((id) => !ids.has(id));
    seen.current = { ids, count: seen.current.count + Number(left) };
    return seen.current.count;
  }, [open]);
}

function searchable(incident, clusters) {
  if (incident.of_agent) return "agent";
  const labels = Object.entries(clusters.get(incident.key)?.labels ?? {});
  return [incident.key, ...labels.map((pair) => pair.join("="))].join(" ");
}
