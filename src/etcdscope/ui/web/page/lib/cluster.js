// The state of one cluster, live or at a past time.
/** @import { ClusterView, IncidentLine, LiveObject } from "etcdscope/api" */
/** @import { Loaded } from "./loader.js" */
import { path } from "./api.js";
import { useLayoutEffect, useMemo } from "./dom.js";
import { useLoad } from "./load.js";
import { outdated, setIncidents, unknownSigns, useStore } from "./store.js";

// Seconds between two requests for links, forecasts and load tests, which the event stream lacks.
const WHOLE_SECONDS = 10;

/** @type {(state: { clusters: Map<string, LiveObject> }, key: string) => LiveObject | undefined} */
const summaryOf = (state, key) => state.clusters.get(key);
/** @type {(state: { incidents: Map<string, Map<string, IncidentLine>> }, key: string) => Map<string, IncidentLine> | undefined} */
const incidentsOf = (state, key) => state.incidents.get(key);
/** @type {(state: { link: { state: string } }) => boolean} */
const isLostOf = (state) => state.link.state === "lost";

/**
 * Live, `incidents` includes those that closed while the page was open.
 * @param {string} key
 * @param {number | null} at
 * @returns {{ cluster: ClusterView | null, incidents: IncidentLine[], error: Error | null, loading: boolean }}
 */
export function useCluster(key, at) {
  const summary = useStore(summaryOf, key);
  const streamed = useStore(incidentsOf, key);
  const isLost = useStore(isLostOf);
  const live = { every: WHOLE_SECONDS, again: `${summary?.leader} ${summary?.term} ${summary?.level} ${summary?.margin}` };
  /** @type {Loaded<ClusterView>} */
  const { data, error, loading, stale } = useLoad(at ? path(["clusters", key, "at"], { time: at }) : path(["clusters", key]), at ? {} : live);
  useLayoutEffect(() => {
    if (data && !at) setIncidents(key, [...data.incidents, ...data.planned.map((one) => ({ ...one, planned: true }))], data.judged_at);
  }, [data]);

  const cluster = useMemo(() => {
    if (!data || at) return data;
    const newest = merged(data, summary);
    if (isLost || (stale && newest === data)) return outdated(newest);
    // A summary without vital signs has changed the verdict, and they are being loaded again.
    return summary?.vital_signs || newest.level === data.level ? newest : { ...newest, vital_signs: unknownSigns(newest) };
  }, [data, summary, isLost, stale]);
  const incidents = useMemo(() => (at ? [...(data?.incidents ?? []), ...(data?.planned ?? [])] : [...(streamed?.values() ?? [])]), [at, at ? data : streamed]);
  return { cluster, incidents, error, loading };
}

/**
 * The cluster with the newer numbers from the event stream.
 * @param {ClusterView} whole
 * @param {LiveObject | undefined} summary
 */
function merged(whole, summary) {
  if (!summary || (summary.judged_at ?? 0) < (whole.judged_at ?? 0)) return whole;
  const fresh = new Map((summary.members ?? []).map((member) => [member.id, member]));
  const known = new Map(whole.members.map((member) => [member.id, member]));
  const ids = new Set([...fresh.keys(), ...known.keys()]); // the agent sorts them by name
  const members = [...ids].map((id) => ({ ...known.get(id), ...fresh.get(id) }));
  return { ...whole, ...summary, members, incidents: whole.incidents, blind_spots: whole.blind_spots };
}
