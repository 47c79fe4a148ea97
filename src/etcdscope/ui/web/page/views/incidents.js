// All incidents of a cluster, past ones included.
import { html, useMemo } from "../lib/dom.js";
import { path } from "../lib/api.js";
import { now } from "../lib/clock.js";
import { useCluster } from "../lib/cluster.js";
import { plural, unix } from "../lib/format.js";
import { useLoad } from "../lib/load.js";
import { useStore } from "../lib/store.js";
import { days, fits, IncidentFilter } from "../parts/incident_filter.js";
import { IncidentList, ordered } from "../parts/incidents.js";
import { Empty, Failed, Loading } from "../parts/states.js";

const BACK_SECONDS = 30 * 86_400;
const incidentsOf = (state, key) => state.incidents.get(key);

export function View({ params, query }) {
  const at = Number(query.at) || null;
  return html`<${at ? Past : Present} cluster=${params.cluster} query=${query} at=${at} />`;
}

function Present({ cluster: key, query }) {
  const from = useMemo(() => Math.floor(now() - BACK_SECONDS), [key]);
  const live = useStore(incidentsOf, key);
  const { data, error } = useLoad(path(["clusters", key, "incidents"], { from }), { again: live?.size ?? 0 });
  const all = useMemo(() => joined(data?.incidents ?? [], live), [data, live]);
  return html`<${List} cluster=${key} query=${query} all=${data && all} error=${error} period="in the last 30 days" />`;
}

/** The incidents that had ended by that time, and those that were open, as they were reported then. */
function Past({ cluster: key, query, at }) {
  const { data, error } = useLoad(path(["clusters", key, "incidents"], { from: Math.max(Math.floor(at - BACK_SECONDS), 0), to: at }));
  const then = useCluster(key, at);
  const reported = (one) => then.incidents.find((open) => open.incident === one.incident) ?? { ...one, until: null, event: "opened" };
  const all = data && !then.loading && ordered(data.incidents.map((one) => (one.until && unix(one.until) <= at ? one : reported(one))));
  return html`<${List} cluster=${key} query=${query} all=${all} error=${error} at=${at} period="in the 30 days before this time" />`;
}

function List({ cluster: key, query, all, error, at, period }) {
  const shown = all ? all.filter((one) => fits(one, query)) : [];
  return html`<div class="wrap incidents">
    <h1 class="title">Incidents${all && html`<span class="faint tnum"> ${plural(shown.length, period, period)}</span>`}</h1>
    <${IncidentFilter} query=${query} placeholder="Filter by cause, member or text" />
    ${error ? html`<${Failed} error=${error} />` : !all && html`<${Loading} rows=${7} what="Loading the incidents" />`}
    ${all && !shown.length && html`<${Empty} title=${all.length ? "No matching incident." : "No incidents."} level=${all.length ? undefined : "ok"}>${all.length ? "Change the filter." : `The history contains no incident of this cluster ${period}.`}<//>`}
    ${days(shown).map(([name, list]) => html`<section key=${name} class="day"><h2>${name}</h2><${IncidentList} incidents=${list} cluster=${key} at=${at} label=${`Incidents: ${name}`} /></section>`)}
  </div>`;
}

function joined(loaded, live) {
  const found = new Map(loaded.map((one) => [one.incident, one]));
  for (const [id, one] of live ?? []) {
    const known = found.get(id);
    if (!known || unix(one.at) >= unix(known.at)) found.set(id, one);
  }
  return ordered([...found.values()]);
}
