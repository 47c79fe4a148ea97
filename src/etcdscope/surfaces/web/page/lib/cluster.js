// The state of one cluster, live or at a past time.
import { get, path } from "./api.js";
import { useEffect, useMemo, useState } from "./dom.js";
import { outdated, setIncidents, unknownSigns, useStore } from "./store.js";

// Seconds between two requests for links, forecasts and promises, which the event stream lacks.
const WHOLE_SECONDS = 10;
const SCRUB_MS = 80;

const summaryOf = (state, key) => state.clusters.get(key);
const incidentsOf = (state, key) => state.incidents.get(key);
const linkOf = (state) => state.link.state;
const epochOf = (state) => state.epoch;
const NONE = new Map();

/** `{cluster, incidents, error}`. Live, `incidents` includes those that closed while the page was open. */
export function useCluster(key, at) {
  const now = useLive(key, !at);
  const then = useMoment(key, at);
  if (!at) return now;
  const cluster = then.cluster;
  return { cluster, incidents: cluster ? [...cluster.incidents, ...cluster.planned] : [], error: then.error, loading: then.loading };
}

function useLive(key, on) {
  const summary = useStore(summaryOf, key);
  const incidents = useStore(incidentsOf, key) ?? NONE;
  const epoch = useStore(epochOf);
  const link = useStore(linkOf);
  const [whole, set] = useState({ key: "", data: null, error: null });

  useEffect(() => {
    if (!on || link === "denied") return undefined;
    const abort = new AbortController();
    const load = async () => {
      try {
        const data = await get(path(["clusters", key]), abort.signal);
        set({ key, data, error: null });
        setIncidents(key, [...data.incidents, ...data.planned.map((one) => ({ ...one, planned: true }))]);
      } catch (error) {
        if (error.name !== "AbortError") set((old) => ({ key, data: old.key === key ? old.data : null, error }));
      }
    };
    load();
    const timer = setInterval(() => document.visibilityState === "visible" && load(), WHOLE_SECONDS * 1000);
    return () => {
      abort.abort();
      clearInterval(timer);
    };
  }, [key, on, epoch, link === "live", summary?.leader, summary?.term, summary?.level, summary?.margin]);

  const data = whole.key === key ? whole.data : null;
  const cluster = useMemo(() => {
    const newest = merged(data, summary);
    if (!newest) return null;
    if (link === "lost") return outdated(newest);
    // A summary without vital signs has changed the verdict, and they are being loaded again.
    return summary?.vital_signs || newest.level === data.level ? newest : { ...newest, vital_signs: unknownSigns(newest) };
  }, [data, summary, link]);
  const list = useMemo(() => [...incidents.values()], [incidents]);
  return { cluster, incidents: list, error: whole.error, loading: !cluster && !whole.error };
}

/** The cluster with the newer numbers from the event stream. */
function merged(whole, summary) {
  if (!whole) return null;
  if (!summary || summary.judged_at < whole.judged_at) return whole;
  const fresh = new Map((summary.members ?? []).map((member) => [member.id, member]));
  const known = new Map(whole.members.map((member) => [member.id, member]));
  const ids = new Set([...fresh.keys(), ...known.keys()]); // the agent sorts them by name
  const members = [...ids].map((id) => ({ ...known.get(id), ...fresh.get(id) }));
  return { ...whole, ...summary, members, incidents: whole.incidents, blind_spots: whole.blind_spots };
}

/** The cluster at a past time. While the slider moves, the previous state stays visible. */
function useMoment(key, at) {
  const [found, set] = useState({ cluster: null, error: null, at: null });
  useEffect(() => {
    if (!at) return undefined;
    const abort = new AbortController();
    const timer = setTimeout(() => {
      get(path(["clusters", key, "at"], { time: at }), abort.signal).then(
        (cluster) => set({ cluster, error: null, at }),
        (error) => error.name !== "AbortError" && set({ cluster: null, error, at }),
      );
    }, SCRUB_MS);
    return () => {
      clearTimeout(timer);
      abort.abort();
    };
  }, [key, at]);
  return { ...found, loading: !found.cluster && !found.error };
}

