// Updates the store from the agent's event stream.
import { get, path } from "./api.js";
import { changed, setClusters, setError, setLink, setTour, state, takeCluster, takeIncident } from "./store.js";
import { follow } from "./stream.js";

// A browser allows six connections per host over all tabs. A hidden tab closes its stream and polls
// instead, to update its title.
const HIDDEN_MS = 30_000;
const ASK_MS = 30_000;

let stream = null;
let wanted = ""; // the cluster with live details; empty: a summary of all clusters
let hidden = 0;
let asking = 0;

export function start() {
  stop();
  setLink("waiting");
  open();
}

function open() {
  const where = path(["events"], wanted ? { cluster: wanted } : {});
  stream = follow(where, { open: opened, lost, event: (name, data) => HANDLERS[name]?.(data) }, stream?.last);
}

function stop() {
  stream?.stop();
}

/** Streams the details of one cluster, or a summary of all. */
export function focus(key) {
  if (key === wanted) return;
  wanted = key;
  if (!stream || state.link.state === "denied") return;
  stop();
  open();
}

/** Reconnects immediately. */
export const retry = () => (state.link.state === "denied" ? start() : stream?.hurry());

function opened() {
  const again = state.link.state !== "live";
  setLink("live");
  if (again || !wanted) load(again);
}

function lost(error) {
  if (error.status === 401) {
    stop();
    setLink("denied", error.message);
  } else if (error.status === 404 && wanted) focus(""); // unknown cluster; the view reports it
  else setLink("lost", error.message);
}

async function load(renewed) {
  try {
    setClusters((await get("clusters")).clusters, renewed);
  } catch (error) {
    setError(error);
    if (stream.stopped && state.link.state !== "denied") setLink("lost", error.message); // a hidden tab
  }
}

const HANDLERS = {
  hello(agent) {
    const restarted = state.agent && state.agent.started_at !== agent.started_at;
    state.agent = agent;
    if (restarted) load(true);
    changed();
  },
  cluster: takeCluster,
  incident: (incident) => takeIncident(incident.key, incident),
  tour: setTour,
  reset: () => load(true),
};

addEventListener("visibilitychange", () => {
  clearTimeout(hidden);
  clearInterval(asking);
  if (document.visibilityState === "hidden") hidden = setTimeout(rest, HIDDEN_MS);
  else if (stream?.stopped && state.link.state !== "denied") {
    setLink("waiting");
    open();
  }
});

function rest() {
  stop();
  asking = setInterval(load, ASK_MS);
}
