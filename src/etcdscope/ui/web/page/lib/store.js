// The data from the agent. Views render again only if their part of it changes.
import { useEffect, useState } from "./dom.js";
import { unix, when } from "./format.js";

// Milliseconds in which changes are rendered together.
const TOGETHER_MS = 40;
// Maximum closed incidents and elections per cluster; the agent has all.
const MOST_KEPT = 200;
// Seconds within which all members learn the result of an election.
const SAME_ELECTION_SECONDS = 10;
// The time of an event is rounded to this.
const ROUNDING_SECONDS = 0.001;

export const state = {
  /** waiting, live, lost or denied; `since` when it became so, or when a lost agent was last heard. */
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
  /** The oldest answer that could not be renewed: `{since, why}`. */
  stale: null,
  loaded: false,
  error: null,
};

const listeners = new Set();
let timer = 0;

function changed() {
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

let heardAt = Date.now() / 1000;

/** A silent agent counts as lost only some time after this. */
export function heard() {
  heardAt = Date.now() / 1000;
}

export function setLink(word, why = "") {
  if (state.link.state === word && state.link.why === why) return;
  const since = word === "lost" ? heardAt : Date.now() / 1000;
  state.link = { state: word, why, since: state.link.state === word ? state.link.since : since };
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

/** A slow agent's list can be older than the events that arrived meanwhile. */
export function setClusters(list) {
  const newest = (summary, known) => (known && !known.stale && known.judged_at > summary.judged_at ? { ...summary, ...known } : summary);
  state.clusters = new Map(list.map((summary) => [summary.key, newest(summary, state.clusters.get(summary.key))]));
  state.loaded = true;
  state.error = null;
  changed();
}

export function setAgent(agent) {
  state.agent = agent;
  changed();
}

/** Forgets the events of an agent that has restarted. It may now watch other clusters under these keys. */
export function forgetEvents() {
  state.incidents = new Map();
  state.marks = new Map();
  changed();
}

export function setStale(stale) {
  state.stale = stale;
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

/** Replaces the open incidents of a cluster by those of the time `at`. Later events stay. */
export function setIncidents(key, list, at) {
  const isLater = (one) => one?.key && unix(one.at) > at + ROUNDING_SECONDS; // only events have a key
  const kept = new Map([...(state.incidents.get(key) ?? [])].filter(([, one]) => one.event === "closed" || isLater(one)));
  for (const one of list.filter(({ incident }) => !isLater(kept.get(incident)))) {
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
