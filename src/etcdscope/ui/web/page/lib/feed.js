// Updates the store from the agent's event stream, and loads everything again after a reconnect.
/** @import { ClustersObject, HelloObject, IncidentLine } from "etcdscope/api" */
/** @import { ApiError } from "./api.js" */
/** @import { Loaded } from "./loader.js" */
import { get, path } from "./api.js";
import { reloadPage } from "./drafts.js";
import { Loader, outdateAll, reloadAll, restartAll } from "./loader.js";
import { scripts } from "./scripts.js";
import { forgetEvents, heard, setAgent, setClusters, setError, setLink, setTour, state, takeCluster, takeIncident } from "./store.js";
import { follow } from "./stream.js";

// A browser allows six connections per host over all tabs. A hidden tab closes its stream and polls
// instead, to update its title.
const HIDDEN_MS = 30_000;
const ASK_MS = 30_000;

/** @type {{ last: string, stopped: boolean, stop: () => void, hurry: () => void } | null} */
let stream = null;
/** @type {Loader<ClustersObject> | null} */
let clusters = null;
let wanted = ""; // the cluster with live details; empty: a summary of all clusters
let wasLost = false;
let hidden = 0;
let asking = 0;

export function start() {
  stream?.stop();
  setLink("waiting");
  open();
}

function open() {
  const where = path(["events"], wanted ? { cluster: wanted } : {});
  const event = (/** @type {string} */ name, /** @type {unknown} */ data) => HANDLERS[name]?.(data);
  stream = /** @type {any} */ (follow(where, { open: opened, heard, lost, event }, stream?.last));
}

/**
 * Streams the details of one cluster, or a summary of all.
 * @param {string} key
 */
export function focus(key) {
  if (key === wanted) return;
  wanted = key;
  if (!stream || state.link.state === "denied") return;
  stream.stop();
  open();
}

/** Reconnects and loads everything again, at once. */
export function retry() {
  if (state.link.state === "denied") return start();
  stream?.hurry();
  return reloadAll();
}

function opened() {
  const before = state.link.state;
  setLink("live");
  if (wasLost && scripts.missing) reloadPage();
  wasLost = false;
  // Events that were sent before the stream began are missing.
  if (before !== "live") reloadAll();
  else if (!wanted) clusters?.reload();
  clusters ??= new Loader(() => ({ send: (signal) => get("clusters", signal) }), takeClusters);
}

/** @param {ApiError} error */
function lost(error) {
  if (error.status === 401) {
    stream?.stop();
    setLink("denied", error.message);
  } else if (error.status === 404 && wanted) focus(""); // unknown cluster; the view reports it
  else {
    setLink("lost", error.message);
    wasLost = true;
    outdateAll();
  }
}

/** @param {Loaded<ClustersObject>} found */
function takeClusters({ data, error, stale }) {
  const polls = stream?.stopped && state.link.state !== "denied"; // a hidden tab
  if (polls && data && !stale) heard();
  if (polls) setLink(data && !stale ? "waiting" : "lost");
  if (error) setError(error);
  else if (data && !stale && state.link.state !== "lost") setClusters(data.clusters);
}

/** @type {Record<string, ((data: any) => void) | undefined>} */
const HANDLERS = {
  /** @param {HelloObject} hello */
  hello(hello) {
    const agent = /** @type {HelloObject | null} */ (state.agent);
    if (agent && agent.version !== hello.version) reloadPage(); // its scripts differ from ours
    if (agent && agent.started_at !== hello.started_at) {
      forgetEvents();
      restartAll();
    }
    setAgent(hello);
  },
  cluster: takeCluster,
  incident: (/** @type {IncidentLine & { key: string }} */ incident) => takeIncident(incident.key, incident),
  tour: setTour,
  reset: reloadAll,
};

addEventListener("visibilitychange", () => {
  clearTimeout(hidden);
  clearInterval(asking);
  if (document.visibilityState === "hidden") hidden = setTimeout(rest, HIDDEN_MS);
  else if (stream?.stopped && state.link.state !== "denied") start();
});

function rest() {
  stream?.stop();
  asking = setInterval(() => clusters?.reload(), ASK_MS);
}
