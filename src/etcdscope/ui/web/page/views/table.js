// All views: URL, title, module.

/** `path`: parts with a colon are parameters. `tab`, `fleetTab`: title of the cluster's or the fleet's tab.
 * `past`: the view can show a past time. */
export const VIEWS = [
  { path: "", title: "Fleet", load: () => import("./fleet.js") },
  { path: "fleet", title: "Fleet", fleetTab: "Clusters", load: () => import("./fleet.js") },
  { path: "incidents", title: "Incidents", fleetTab: "Incidents", load: () => import("./fleet_incidents.js") },
  { path: "receivers", title: "Receivers", fleetTab: "Receivers", load: () => import("./receivers.js") },
  { path: "c/:cluster", title: "Cluster", tab: "Overview", past: true, load: () => import("./cluster.js") },
  { path: "c/:cluster/incidents", title: "Incidents", tab: "Incidents", past: true, load: () => import("./incidents.js") },
  { path: "c/:cluster/incident/:incident", title: "Incident", load: () => import("./incident.js") },
  { path: "c/:cluster/member/:member", title: "Member", past: true, load: () => import("./member.js") },
  { path: "c/:cluster/availability", title: "Availability", tab: "Availability", load: () => import("./availability.js") },
  { path: "c/:cluster/load", title: "Load", tab: "Load", past: true, load: () => import("./load.js") },
  { path: "c/:cluster/registry", title: "Registry", tab: "Registry", past: true, load: () => import("./registry.js") },
  { path: "c/:cluster/audit", title: "Audit", tab: "Audit", load: () => import("./audit.js") },
  { path: "catalogue", title: "Catalogue", load: () => import("./catalogue.js") },
  { path: "catalogue/:entry", title: "Catalogue", load: () => import("./catalogue.js") },
  { path: "silences", title: "Silences", load: () => import("./silences.js") },
  { path: "explain", title: "Explain", load: () => import("./explain.js") },
  { path: "benchmarks", title: "Benchmarks", load: () => import("./benchmarks.js") },
];

const split = VIEWS.map((view) => ({ view, parts: view.path.split("/").filter(Boolean) }));

/** The view of a URL and its parameters, or null. */
export function find(parts) {
  for (const { view, parts: pattern } of split) {
    if (pattern.length !== parts.length) continue;
    const params = {};
    const fits = pattern.every((part, i) => {
      if (part.startsWith(":")) params[part.slice(1)] = parts[i];
      return part.startsWith(":") || part === parts[i];
    });
    if (fits) return { view, params };
  }
  return null;
}
