// The agent's silences: loading, creating and expiring them.
import { ask, path } from "./api.js";
import { useLoad } from "./load.js";

const RELOAD_SECONDS = 5;

/** `{data, error}` of all silences. A change of `version` loads them at once. */
export function useSilences(wanted = true, version = 0) {
  return useLoad(wanted ? "silences" : null, { every: RELOAD_SECONDS, again: version });
}

/** The silence that holds an incident back for the longest time, if any does. */
export function silenceOf(data, cluster, id) {
  const holds = (one) => one.cluster === cluster && one.incident === id && !one.passes.length;
  return data?.silences.findLast((silence) => silence.incidents.some(holds));
}

/** The matcher, if one is needed, that lets an incident through once it is more severe. */
const upTo = (severity) => ({ info: ['severity="info"'], warning: ['severity!="critical"'] })[severity] ?? [];

/** Matchers that select an incident. A cluster without a configured name is known by its id. */
export function matchersOf(cluster, incident) {
  const named = cluster !== "default" && /^[\w.-]+$/.test(cluster);
  const labels = { ...(named ? { cluster } : { cluster_id: incident.cluster }), cause: incident.cause, member: incident.subject.member };
  const matchers = Object.entries(labels).filter(([, value]) => value).map(([name, value]) => `${name}=${JSON.stringify(value)}`);
  return [...matchers, ...upTo(incident.severity)].join(", ");
}

/** Matchers that select one cause in several clusters. */
export function matchersOfAll(clusters, cause) {
  const named = clusters.every((one) => /^[\w.-]+$/.test(one.key));
  const values = clusters.map((one) => (named ? one.key : one.cluster_id)).filter(Boolean);
  const matchers = `${named ? "cluster" : "cluster_id"}=~"${values.join("|").replaceAll(".", "[.]")}", cause="${cause}"`;
  return [matchers, ...upTo(clusters.some((one) => one.level === "critical") ? "critical" : "warning")].join(", ");
}

/** `secret`: the write token, if it is not the token of the page. */
export async function createSilence(silence, secret) {
  const headers = { "Content-Type": "application/json" };
  return (await ask("silences", { method: "POST", headers, body: JSON.stringify(silence), secret })).json();
}

export async function expireSilence(id, secret) {
  return (await ask(path(["silences", id]), { method: "DELETE", secret })).json();
}
