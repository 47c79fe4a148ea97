// All clusters, the worst first, one row each.
import { html, memo, useMemo, useState } from "../lib/dom.js";
import { day, elapsed, known, millis, plural, short, size, when } from "../lib/format.js";
import { ask, link } from "../lib/route.js";
import { matchersOfAll, silenceOf, useSilences } from "../lib/silences.js";
import { useStore } from "../lib/store.js";
import { Age } from "../parts/age.js";
import { AuditCell } from "../parts/audit_cell.js";
import { Bar } from "../parts/bar.js";
import { RowFacts } from "../parts/cluster_facts.js";
import { Cause } from "../parts/evidence.js";
import { FleetMonthTools, RowAvailability, useFleetMonths } from "../parts/fleet_availability.js";
import { Announced } from "../parts/headline.js";
import { toneOf } from "../parts/high_values.js";
import { Pips } from "../parts/pips.js";
import { prose } from "../parts/prose.js";
import { byLevel, Level, worstLevel } from "../parts/sign.js";
import { Spark } from "../parts/spark.js";
import { Empty, Failed, Loading } from "../parts/states.js";

const clustersOf = (state) => state.clusters;
const loadedOf = (state) => state.loaded;
const errorOf = (state) => state.error;

// Of the latency, two seconds each: an older value is not shown as the present one.
const RECENT_SLOTS = 8;

const type = (event) => ask({ q: event.target.value }, true);

export function View({ query }) {
  const clusters = useStore(clustersOf);
  const loaded = useStore(loadedOf);
  const error = useStore(errorOf);
  const text = query.q ?? "";
  const all = [...clusters.values()];
  const labels = useMemo(() => labelled(all), [clusters]);
  const shown = sorted(all.filter((one) => fits(one, text)));
  const byDays = query.sort === "days";
  if (byDays) shown.sort(byTimeLeft);
  const months = useFleetMonths(query);
  if (months) shown.sort(months.order);
  const { data: silences } = useSilences(all.some((one) => one.headline_incident));
  const silence = (one) => one.headline_incident && silenceOf(silences, one.key, one.headline_incident.id);
  const groups = grouped(shown, query.group);

  if (!loaded && error) return html`<div class="wrap"><${Failed} error=${error} /></div>`;
  if (!loaded) return html`<div class="wrap fleet"><h1 class="unseen">Fleet</h1><${Loading} rows=${8} what="Loading the clusters" /></div>`;
  if (!all.length) return html`<div class="wrap"><${Empty} title="This agent monitors no clusters.">Start it with <code>etcdscope serve --endpoints</code>, or list several clusters in a file for <code>--config</code>.<//></div>`;
  const longest = Math.max(...all.map((one) => (one.name ?? one.key).length));
  return html`<div class="wrap fleet" style=${{ "--longest-name": `${1.15 * longest + 1}ch` }}>
    <${Summary} all=${all} />
    <div class="fleet-tools" role="search">
      <label class="filter"><span class="unseen">Filter</span><input type="search" value=${text} onInput=${type} placeholder="Filter by name, label, version or verdict" spellcheck=${false} autocomplete="off" /></label>
      ${labels.length > 0 && html`<label class="group">Group by
        <select value=${query.group ?? ""} onChange=${(event) => ask({ group: event.target.value }, true)}>
          <option value="">nothing</option>${labels.map((name) => html`<option key=${name} value=${name}>${name}</option>`)}
        </select></label>`}
      <label class="group">Sort by
        <select value=${byDays || months ? query.sort : ""} onChange=${(event) => ask({ sort: event.target.value }, true)}>
          <option value="">state</option>${(byDays || all.some((one) => one.quota_full)) && html`<option value="days">days left</option>`}
          <option value="availability">availability</option><option value="allowance">allowance left</option>
        </select></label>
      ${months && html`<${FleetMonthTools} months=${months} />`}
      <span class="faint tnum" role="status">${shown.length === all.length ? plural(all.length, "cluster") : `${shown.length} of ${all.length}`}</span>
    </div>
    <div class="row fleet-heads" aria-hidden="true"><span></span><span>cluster</span><span>verdict</span><span>quorum</span><span class="wide">leader</span><span>quota usage</span><span class="wide">read latency</span><span>audit</span><span class="last">${months ? "availability" : "version, backup"}</span></div>
    ${!shown.length && html`<${Empty} title="No matching cluster.">Change the filter “${text}”.<//>`}
    ${groups.map(([name, list]) => html`<section key=${name} class="fleet-group" aria-label=${name || "Clusters"}>
      ${name && html`<h2>${name}<span class="faint tnum"> ${list.length}</span></h2>`}
      <ul class="rows">${(byDays || months ? list.map((one) => [one]) : byCause(list)).map((same) => same.length > 1
        ? html`<${Together} key=${`cause ${same[0].headline_incident.cause}`} clusters=${same} silence=${silence} />`
        : html`<${Row} key=${same[0].key} cluster=${same[0]} silenced=${Boolean(silence(same[0]))} months=${months?.byKey} />`)}</ul>
    </section>`)}
  </div>`;
}

/** When the quota is full, in unix seconds. */
function fullAt({ quota_full: full, headline_incident: incident }) {
  if (incident?.cause === "quota-exhausted") return 0;
  return full ? full.likely : Number.MAX_VALUE;
}

const byTimeLeft = (a, b) => fullAt(a) - fullAt(b);

const sorted = (list) => list.sort((a, b) => byLevel(a, b) || (a.margin ?? 0) - (b.margin ?? 0) || byTimeLeft(a, b) || a.key.localeCompare(b.key));

function fits(one, text) {
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  const fields = [one.key, one.name, ...one.versions, one.headline, one.level, one.headline_incident?.cause, ...Object.entries(one.labels ?? {}).flat(), ...Object.entries(one.labels ?? {}).map((pair) => pair.join("="))];
  const all = fields.join(" ").toLowerCase();
  return words.every((word) => all.includes(word));
}

function labelled(all) {
  return [...new Set(all.flatMap((one) => Object.keys(one.labels ?? {})))].sort();
}

function grouped(shown, label) {
  if (!label) return [["", shown]];
  const found = new Map();
  for (const one of shown) {
    const name = one.labels?.[label] ?? `no ${label}`;
    found.set(name, [...(found.get(name) ?? []), one]);
  }
  return [...found]; // the group with the worst cluster first
}

/** Lists of the clusters that have the same cause; every other cluster is alone. */
function byCause(list) {
  const found = new Map();
  for (const one of list) {
    const key = one.headline_incident?.cause ?? one;
    found.set(key, [...(found.get(key) ?? []), one]);
  }
  return [...found.values()];
}

/** The labels that most of the clusters have, as in a notification. */
function inCommon(clusters) {
  const counts = new Map();
  for (const pair of clusters.flatMap((one) => Object.entries(one.labels ?? {}).map((label) => label.join("=")))) counts.set(pair, (counts.get(pair) ?? 0) + 1);
  const shared = [...counts].filter(([, times]) => times > Math.max(1, clusters.length / 2)).sort(([, a], [, b]) => b - a);
  return shared.map(([pair, times]) => (times < clusters.length ? `${pair} (${times} of them)` : pair)).join(", ");
}

/** Clusters that fail in the same way, the worst first. */
function Together({ clusters, silence }) {
  const [open, setOpen] = useState(false);
  const [first] = clusters;
  const { cause } = first.headline_incident;
  const silenced = clusters.filter(silence).length;
  const shared = inCommon(clusters);
  const facts = [`since ${when(Math.min(...clusters.map((one) => one.headline_incident.outage_since ?? one.headline_incident.since)))}`, shared && `In common: ${shared}`, silenced > 0 && `${silenced} silenced`];
  return html`<li class="together" data-cause=${cause}>
    <${Level} level=${first.level} size=${18} />
    <div>
      <p><b>${clusters.length} clusters: </b><${Cause} id=${cause} /> <span class="faint tnum">· ${facts.filter(Boolean).join(" · ")}</span></p>
      <p class="faint">For example ${first.name}: ${prose(first.headline)}</p>
      ${!open && html`<p class="together-names">${clusters.map((one) => html`<a key=${one.key} class="row-link" href=${link(["c", one.key])}>${one.name}</a>`)}</p>`}
    </div>
    <p class="headline-do">
      <button type="button" class="button" aria-expanded=${open} onClick=${() => setOpen(!open)}>${open ? "Hide rows" : "Show rows"}</button>
      ${silenced === clusters.length
        ? html`<a class="button" href="#/silences">Silenced</a>`
        : html`<a class="button" href=${link(["silences"], { matchers: matchersOfAll(clusters, cause) })}>Silence</a>`}
    </p>
    ${open && html`<ul class="rows">${clusters.map((one) => html`<${Row} key=${one.key} cluster=${one} silenced=${Boolean(silence(one))} />`)}</ul>`}
  </li>`;
}

/** The state of all clusters in one sentence. */
function Summary({ all }) {
  const of = (level) => all.filter((one) => one.level === level).length;
  const [critical, warning, unknown] = ["critical", "warning", "unknown"].map(of);
  const level = worstLevel(all) ?? "ok";
  const unproven = all.filter((one) => one.level === "ok" && !one.headline.startsWith("Healthy")).length;
  const parts = [critical && `${critical} critical`, warning && `${warning} degraded`, unknown && `${unknown} unknown`, unproven && `${unproven} not proven healthy`].filter(Boolean);
  const well = { 1: "The cluster is", 2: "Both clusters are" }[all.length] ?? `All ${all.length} clusters are`;
  const say = all.every((one) => one.stale) ? `No data from the agent: ${plural(all.length, "cluster")} unknown.` : parts.length ? `${parts.join(", ")}.` : `${well} healthy.`;
  const healthy = all.length - critical - warning - unknown - unproven;
  return html`<section class=${`headline is-${level} fleet-headline`} aria-label="Verdict">
    <div class="headline-say"><h1><${Level} level=${level} size=${30} /><span>${say}</span></h1>
    ${parts.length > 0 && healthy > 0 && html`<p class="headline-rest">${healthy} healthy.</p>`}
    ${all.flatMap((one) => (one.stale ? [] : one.agent_failures ?? []).map((failure) => html`<p key=${`${one.key} ${failure.id}`} class="headline-rest">
      <b>Warning.</b> The agent: <a href=${link(["c", one.key, "incident", failure.id])}>${prose(failure.summary)}</a></p>`))}</div>
    <${Announced} text=${say} news=${say} />
  </section>`;
}

const Row = memo(({ cluster, silenced, months }) => {
  const latency = cluster.stale ? null : cluster.latency?.slice(-RECENT_SLOTS).findLast(known);
  const leader = cluster.members?.find((member) => member.id === cluster.leader);
  return html`<li class=${`row is-${cluster.level}`} data-cluster=${cluster.key}>
    <${Level} level=${cluster.level} size=${18} />
    <a class="row-link row-name" href=${link(["c", cluster.key])}>${cluster.name ?? cluster.key}</a>
    <div class="row-verdict">
      <p class="row-say">${prose(cluster.headline)}</p>
      ${cluster.headline_incident && html`<p class="row-since faint tnum">since ${when(cluster.headline_incident.outage_since ?? cluster.headline_incident.since)}${silenced && html`<i class="plan">silenced</i>`}</p>`}
    </div>
    <${Pips} cluster=${cluster} small />
    <span class="row-leader tnum">${leader ? html`<span title=${leader.name}>${short(leader.name, 12)}</span> ${!cluster.election_observed && html`<span class="faint" title="at least: the agent has not seen the election">≥ </span>`}<${Age} since=${cluster.leader_since} />` : html`<span class="faint">no leader</span>`}</span>
    <span class="row-quota"><${Bar} part=${cluster.db_size} inside=${cluster.db_in_use} whole=${cluster.quota} tone=${toneOf(cluster.members ?? [], "quota")} still what=${`database: ${known(cluster.db_size) ? size(cluster.db_size) : "unknown"} of its quota`} source="Status of the largest member" at=${cluster.judged_at} />${cluster.quota_full ? html`<span class="row-full tnum" title=${`The quota is full around ${day(fullAt(cluster))}`}>${elapsed(fullAt(cluster) - cluster.judged_at)} left</span>` : ""}</span>
    <span class="row-latency tnum"><${Spark} values=${cluster.latency} label="Latency of linearizable reads" />${known(latency) ? millis(latency) : "–"}</span>
    <${AuditCell} cluster=${cluster} />
    ${months ? html`<${RowAvailability} month=${months.get(cluster.key)} />` : html`<${RowFacts} cluster=${cluster} />`}
  </li>`;
});
