// The data from the agent. Views render again only if their part of it changes.
import { useEffect, useState } from "./dom.js";
import { when } from "./format.js";

// Milliseconds in which changes are rendered together.
const TOGETHER_MS = 40;
// Maximum closed incidents and elections per cluster; the agent has all.
const MOST_KEPT = 200;
// Seconds within which all members learn the result of an election.
const SAME_ELECTION_SECONDS = 10;

export const state = {
  /** waiting, live, lost or denied; `since` when it became so. */
  link: { state: "waiting", since: Date.now() / 1000, why: "" },
  agent: null,
  /** The caption of the demo's tour: `{title, text, step, steps}`. */
  tour: null,
  /** key → Summary, with live numbers of its members. */
  clusters: new Map(),
  /** key → Map of id → incident as in `watch --json`. */
  incidents: new Map(),
  /** key → elections since the page was opened: `{at, id, kind, say}`. */
  marks: new Map(),
  /** Increases after a reconnect or restart of the agent, when all loaded data may be stale. */
  epoch: 0,
  loaded: false,
  error: null,
};

const listeners = new Set();
let timer = 0;

export function changed() {
  timer ||= setTimeout(() => {
    timer = 0;
    for (const listener of [...listeners]) listener();
  }, TOGETHER_MS);
}

function subscribe(listener) {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** A part of the state: `select(state, key)` must return a new object only if it changed. */
export function useStore(select, key) {
  const [, redraw] = useState(0);
  const seen = select(state, key);
  useEffect(() => {
    let last = seen;
    const update = () => {
      const next = select(state, key);
      if (!Object.is(next, last)) redraw((count) => count + 1);
      last = next;
    };
    update(); // it may have changed between the rendering and this effect
    return subscribe(update);
  }, [select, key]);
  return seen;
}

export function setLink(word, why = "") {
  if (state.link.state === word && state.link.why === why) return;
  state.link = { state: word, why, since: state.link.state === word ? state.link.since : Date.now() / 1000 };
  if (word === "lost" || word === "denied") state.clusters = new Map([...state.clusters].map(([key, one]) => [key, outdated(one)]));
  changed();
}

/** A cluster of which only an earlier state is known. It stays so until the agent sends another. */
export function outdated(cluster) {
  if (cluster.stale) return cluster;
  const headline = `No data${cluster.judged_at ? ` since ${when(cluster.judged_at)}` : ""}. Before: ${cluster.headline}`;
  return { ...cluster, stale: true, level: "unknown", headline, headline_incident: null, margin: null, traffic: null, vital_signs: unknownSigns(cluster) };
}

export function unknownSigns(cluster) {
  return cluster.vital_signs?.map(({ name }) => ({ name, state: "unknown", reason: "no current data" }));
}

/** `renewed`: other loaded data may be stale too. */
export function setClusters(list, renewed) {
  state.clusters = new Map(list.map((summary) => [summary.key, summary]));
  state.loaded = true;
  state.error = null;
  if (renewed) state.epoch += 1;
  changed();
}

export function setTour(tour) {
  state.tour = tour;
  changed();
}

export function setError(error) {
  state.error = error;
  changed();
}

/** Updates a cluster, and records an election if the term increased. */
export function takeCluster(summary) {
  const key = summary.key;
  const before = state.clusters.get(key);
  const next = { ...before, ...summary, stale: false };
  // The former leader may hear of a new term before the others name its successor.
  const noted = state.marks.get(key)?.find((one) => one.id === `term-${next.term}`);
  const corrected = noted && next.leader && next.leader !== before?.leader && next.judged_at - noted.at < SAME_ELECTION_SECONDS;
  if ((before?.term && next.term > before.term) || corrected) {
    const leads = next.members?.find((member) => member.id === next.leader)?.name;
    note(key, {
      id: `term-${next.term}`,
      at: next.judged_at ?? Date.now() / 1000,
      end: null,
      kind: "election",
      severity: "info",
      say: leads ? `${leads} was elected leader in term ${next.term}` : `election in term ${next.term}`,
    });
  }
  state.clusters = new Map(state.clusters).set(key, next);
  changed();
}

function note(key, mark) {
  const marks = [...(state.marks.get(key) ?? []).filter((one) => one.id !== mark.id), mark];
  state.marks = new Map(state.marks).set(key, marks.slice(-MOST_KEPT));
}

export function takeIncident(key, incident) {
  const kept = new Map(state.incidents.get(key));
  kept.delete(incident.incident);
  kept.set(incident.incident, incident);
  state.incidents = new Map(state.incidents).set(key, trimmed(kept));
  changed();
}

/** Replaces the open incidents of a cluster. */
export function setIncidents(key, list) {
  const kept = new Map([...(state.incidents.get(key) ?? [])].filter(([, one]) => one.event === "closed"));
  for (const one of list) {
    kept.delete(one.incident);
    kept.set(one.incident, one);
  }
  state.incidents = new Map(state.incidents).set(key, trimmed(kept));
  changed();
}

function trimmed(kept) {
  const over = [...kept.values()].filter((one) => one.event === "closed");
  for (const one of over.slice(0, Math.max(0, over.length - MOST_KEPT))) kept.delete(one.incident);
  return kept;
}
