// The search for clusters, members, incidents, charts, times, causes and views.
import { html, names, useEffect, useMemo, useRef, useState } from "../lib/dom.js";
import { path } from "../lib/api.js";
import { when } from "../lib/format.js";
import { useLoad } from "../lib/load.js";
import { explain, explainLines } from "../lib/pasted.js";
import { go, link } from "../lib/route.js";
import { timeOf } from "../lib/span.js";
import { state, useStore } from "../lib/store.js";
import { MOST_CHARACTERS, timeQuery, useTypedTime } from "../lib/typed_time.js";
import { Dialog } from "./dialog.js";
import { byLevel, Level, Mark } from "./sign.js";

const MOST_SHOWN = 40;
const RELOAD_SECONDS = 5;
const clustersOf = (state) => state.clusters;

export function Palette({ route, onClose }) {
  const [text, setText] = useState("");
  const [at, setAt] = useState(0);
  const known = useLoad("catalogue").data?.causes;
  const list = useRef(null);
  // Charts and times are of the cluster that is open, else of the worst one.
  const cluster = route.parts[0] === "c" ? route.parts[1] : [...state.clusters.values()].sort(byLevel)[0]?.key;
  const charts = useLoad(cluster ? path(["clusters", cluster, "charts"]) : null).data?.charts;
  const incidents = useLoad("incidents?state=open", { every: RELOAD_SECONDS });
  const clusters = useStore(clustersOf);
  const all = useMemo(() => [...everything(route, incidents.data?.incidents, known), ...chartsOf(cluster, charts, route)], [known, charts, incidents.data, clusters.size]);
  const found = useMemo(() => filtered(all, text), [all, text]);
  const mayBeTime = cluster && text.length <= MOST_CHARACTERS && (/\d/.test(text) || !found.length) ? text.trim() : "";
  const time = useTypedTime(mayBeTime);
  const hits = useMemo(() => [...timeHit(time.data, cluster), ...found], [found, time.data]);
  const waiting = incidents.loading || Boolean(mayBeTime && time.loading);
  // Enter without a result waits for the agent's.
  const [entered, setEntered] = useState(false);
  useEffect(() => {
    if (entered && (hits.length || !waiting)) open(hits[0]);
  }, [entered, hits, waiting]);
  useEffect(() => list.current?.querySelector(".is-at")?.scrollIntoView({ block: "nearest" }), [at, hits]);

  const open = (hit) => {
    onClose();
    if (hit) go(hit.to);
    else if (text.trim()) explain(text);
  };
  const keys = {
    ArrowDown: () => setAt(Math.min(at + 1, hits.length - 1)),
    ArrowUp: () => setAt(Math.max(at - 1, 0)),
    Enter: () => (hits[at] ? open(hits[at]) : setEntered(true)),
  };
  const pressed = (event) => {
    if (!keys[event.key]) return;
    event.preventDefault();
    keys[event.key]();
  };
  return html`<${Dialog} label="Search" kind="palette" onClose=${onClose}>
    <input class="palette-in" type="text" role="combobox" aria-expanded="true" aria-controls="hits" aria-label="Search"
      aria-activedescendant=${hits[at] ? `hit-${at}` : undefined} autocomplete="off" spellcheck=${false} autofocus
      placeholder="Cluster, incident, chart, cause, 14:05, or paste a log" value=${text} onPaste=${(event) => explainLines(event) && onClose()} onKeyDown=${pressed}
      onInput=${(event) => { setText(event.target.value); setAt(0); setEntered(false); }} />
    <ul id="hits" class="hits" role="listbox" aria-label="Results" ref=${list}>
      ${hits.map((hit, i) => html`<li key=${hit.kind + hit.to} id=${`hit-${i}`} role="option" aria-selected=${i === at} class=${names("hit", i === at && "is-at")}
        onMouseMove=${() => i !== at && setAt(i)} onClick=${() => open(hit)}>
        <span class="hit-sign">${hit.level ? html`<${Level} level=${hit.level} quiet />` : hit.mark !== undefined && html`<${Mark} mark=${hit.mark} />`}</span>
        <span class="hit-name">${hit.name}</span><span class="hit-say">${hit.say}</span><span class="hit-kind">${hit.kind}</span>
      </li>`)}
    </ul>
    ${!hits.length && html`<p class="faint none" role="status">${waiting ? "Waiting for the agent." : "No results. Press Enter to have it explained."}</p>`}
    ${incidents.error && html`<p class="faint none" role="status">Incidents may be missing. ${incidents.error.message}</p>`}
  <//>`;
}

function everything(route, open = [], causes = []) {
  const found = [];
  const current = route.parts[0] === "c" ? route.parts[1] : null;
  const worst = [...state.clusters].sort(([, a], [, b]) => byLevel(a, b));
  for (const [key, cluster] of worst) {
    // While one cluster is open, the page gets no news of the others.
    const verdict = !current || key === current ? { say: cluster.headline, level: cluster.level } : {};
    const labels = Object.entries(cluster.labels ?? {}).map((pair) => pair.join("=")).join(" ");
    found.push({ kind: "cluster", name: cluster.name ?? key, say: labels, ...verdict, also: labels, to: link(["c", key]) });
    const incidents = [...open.filter((one) => one.key === key), ...(state.incidents.get(key)?.values() ?? [])];
    for (const one of new Map(incidents.map((each) => [each.incident, each])).values()) {
      const level = one.event === "closed" ? "over" : one.severity;
      found.push({ kind: "incident", name: one.cause, say: state.clusters.size > 1 ? `${key}: ${one.summary}` : one.summary, also: labels, level, to: link(["c", key, "incident", one.incident]) });
    }
    if (state.clusters.size > 12 && key !== current) continue; // too many similar names
    for (const member of cluster.members ?? []) {
      found.push({ kind: "member", name: member.name, say: `${member.role}, ${cluster.name ?? key}`, mark: member.mark, to: link(["c", key, "member", member.id]) });
    }
  }
  const months = current ? link(["c", current, "availability"]) : link(["fleet"], { sort: "availability" });
  found.push({ kind: "view", name: "Availability", say: "uptime by month, outages, upgrades, target (SLO)", to: months });
  if (current) found.push({ kind: "view", name: "Load", say: `who writes to ${current}, and what changed`, to: link(["c", current, "load"]) });
  if (current) found.push({ kind: "view", name: "Registry", say: `key space of ${current}`, to: link(["c", current, "registry"]) });
  found.push({ kind: "view", name: "Fleet", say: "all clusters", to: "#/fleet" });
  found.push({ kind: "view", name: "Catalogue", say: "all causes", to: "#/catalogue" });
  found.push({ kind: "view", name: "All incidents", say: "of every cluster", to: "#/incidents" });
  found.push({ kind: "view", name: "Receivers", say: "whether notifications arrive", to: "#/receivers" });
  found.push({ kind: "view", name: "Silences", say: "hold notifications back", to: "#/silences" });
  found.push({ kind: "view", name: "Explain", say: "paste a log or an error", to: "#/explain" });
  found.push({ kind: "view", name: "Benchmarks", say: "benchmark results", to: "#/benchmarks" });
  for (const one of causes) found.push({ kind: "cause", name: one.id, say: one.summary, to: link(["catalogue", one.id]) });
  return found;
}

function chartsOf(cluster, charts = [], route) {
  const to = (chart) => link(["c", cluster], { ...timeOf(route.query), chart: chart.id });
  return charts.map((chart) => ({ kind: "chart", name: chart.title, say: `${chart.family}${chart.unit === "s" ? ", latency" : ""} · ${cluster}`, to: to(chart) }));
}

function timeHit(typed, cluster) {
  if (!typed) return [];
  const name = typed.until ? `${when(typed.at)} to ${when(typed.until)}` : when(typed.at);
  return [{ kind: "time", name, say: `${cluster} at that time`, to: link(["c", cluster], timeQuery(typed)) }];
}

function filtered(all, text) {
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  if (!words.length) return all.slice(0, MOST_SHOWN);
  const scored = [];
  for (const hit of all) {
    const name = hit.name.toLowerCase();
    const rest = `${name} ${hit.say ?? ""} ${hit.also ?? ""} ${hit.kind}`.toLowerCase();
    if (!words.every((word) => rest.includes(word))) continue;
    scored.push([name.startsWith(words[0]) ? 0 : name.includes(words[0]) ? 1 : 2, hit]);
  }
  return scored.sort((a, b) => a[0] - b[0]).slice(0, MOST_SHOWN).map(([, hit]) => hit);
}
