// One member: its numbers, links, incidents and charts.
import { html, memo, useMemo, useRef } from "../lib/dom.js";
import { path } from "../lib/api.js";
import { now, useNow } from "../lib/clock.js";
import { useCluster } from "../lib/cluster.js";
import { count, day, duration, known, millis, rate, size, when } from "../lib/format.js";
import { useLoad } from "../lib/load.js";
import { link } from "../lib/route.js";
import { timeOf, windowOf } from "../lib/span.js";
import { Bar } from "../parts/bar.js";
import { Chart } from "../parts/chart.js";
import { Held } from "../parts/held.js";
import { HighValues, toneOf } from "../parts/high_values.js";
import { IncidentList, isOver, ordered } from "../parts/incidents.js";
import { Mark, Name, Role } from "../parts/sign.js";
import { Empty, Failed, Loading } from "../parts/states.js";
import { Timebar } from "../parts/timebar.js";
import { Num } from "../parts/tip.js";

const NONE = [];

/** Label, field, format. */
const FACTS = [
  ["term", "term", count],
  ["committed index", "index", count],
  ["applied index", "applied", count],
  ["entries behind", "lag", count],
  ["response time", "answers_in", duration],
  ["WAL fsync p99", "wal_fsync_p99", millis],
  ["backend commit p99", "backend_commit_p99", millis],
  ["committed entries", "writes_per_s", rate],
  ["database size", "db_size", size],
  ["database in use", "db_in_use", size],
  ["certificate expires", "certificate_ends", (at) => `${day(at)}`],
];

export function View({ params, query }) {
  const { cluster: key, member: id } = params;
  const at = Number(query.at) || null;
  const { cluster, incidents, error } = useCluster(key, at);
  const tick = useNow();
  const shown = windowOf(query, query.from || at ? now() : tick);
  const member = cluster?.members.find((one) => one.id === id || one.name === id);
  // The charts and the time bar stay while another time loads.
  const latest = useRef({});
  if (cluster || error) latest.current = { [id]: member?.id };
  const charted = latest.current[id];
  const { live, seconds } = shown;
  return html`<div class="wrap">
    <div class="cluster member">
      <${Held} time=${at}>
        ${error && html`<${Failed} error=${error} />`}
        ${!cluster && !error && html`<${Loading} rows=${7} what="Loading the member" />`}
        ${cluster && !member && html`<${Empty} title="Member not found." level="unknown">${`${cluster.name} has no member ${id}${at ? " at that time" : ""}. `}<a href=${link(["c", key])}>Back to the cluster</a><//>`}
        ${member && html`<${State} cluster=${cluster} member=${member} incidents=${incidents} at=${at} query=${query} />`}
      <//>
      ${charted && html`<${Charts} cluster=${key} member=${charted} from=${live ? 0 : shown.from} to=${live ? 0 : shown.to} live=${live} seconds=${seconds} at=${at} />`}
    </div>
    <${Timebar} from=${shown.from} to=${shown.to} at=${at} live=${live} name=${shown.name} marks=${NONE} />
  </div>`;
}

function State({ cluster, member, incidents, at, query }) {
  const { key } = cluster;
  const own = ordered(incidents.filter((one) => about(one, member)));
  return html`
    <section class="member-head" aria-label="Member">
      <h1><${Mark} mark=${member.mark} size=${26} /><span>${member.name}</span></h1>
      <p class="member-facts"><${Role} member=${member} /><span>${member.endpoint?.replace(/^https?:\/\//, "")}</span><span>${member.version && `etcd ${member.version}`}</span><code>${member.id}</code></p>
      ${member.why && html`<p class="member-why">${member.why}</p>`}
    </section>
    ${own.some((one) => !isOver(one)) && html`<section class="open-incidents" aria-label="Incidents"><${IncidentList} incidents=${own.filter((one) => !isOver(one))} cluster=${key} at=${at} label="Open incidents of this member" /></section>`}
    <section aria-labelledby="h-now"><h2 id="h-now">${at ? "Then" : cluster.stale ? `Last known${cluster.judged_at ? `, at ${when(cluster.judged_at)}` : ""}` : "Now"}</h2>
      <dl class="facts">${FACTS.map(([what, field, say]) => html`<${Fact} key=${field} what=${what} value=${member[field]} say=${say} source=${member.sources?.[field]} judged=${cluster.judged_at} why=${member.why} />`)}
        <div><dt>quota usage</dt><dd><${Bar} part=${member.db_size} inside=${member.db_in_use} whole=${member.quota} tone=${toneOf([member], "quota")} what=${`of ${known(member.quota) ? size(member.quota) : "the quota"}`} source=${member.sources?.db_size?.source} at=${cluster.judged_at} /></dd></div>
      </dl>
      <${HighValues} members=${cluster.stale ? [] : [member]} />
    </section>
    ${cluster.members.length > 1 && html`<${Links} cluster=${cluster} member=${member} time=${timeOf(query)} />`}`;
}

function about(incident, member) {
  const { subject } = incident;
  return [subject?.member_id, subject?.from_id, subject?.to_id].includes(member.id);
}

function Fact({ what, value, say, source, judged, why }) {
  const text = known(value) ? say(value) : "–";
  return html`<div><dt>${what}</dt><dd><${Num} text=${text} what=${what} source=${source?.source} at=${source && judged ? judged - source.age : undefined} why=${known(value) ? "" : (why ?? "no data")} /></dd></div>`;
}

/** Both directions to each other member. */
function Links({ cluster, member, time }) {
  const others = cluster.members.filter((one) => one.id !== member.id);
  const find = (from, to) => cluster.links.find((one) => one.from === from && one.to === to);
  return html`<section aria-labelledby="h-links"><h2 id="h-links">Links</h2>
    <div class="table-box" tabindex="0" role="region" aria-label="Links"><table class="links-table">
      <thead><tr><th scope="col">peer</th><th scope="col">to peer</th><th scope="col" class="is-number">RTT</th><th scope="col" class="is-number">failures</th><th scope="col">from peer</th><th scope="col" class="is-number">RTT</th><th scope="col" class="is-number">failures</th><th scope="col" class="is-number">peer lag</th></tr></thead>
      <tbody>${others.map((other) => {
        const [to, from] = [find(member.id, other.id), find(other.id, member.id)];
        return html`<tr key=${other.id}><th scope="row"><${Name} member=${other} href=${link(["c", cluster.key, "member", other.id], time)} /></th>
          <${Direction} one=${to} /><${Direction} one=${from} />
          <td class="is-number">${known(to?.behind) ? `${count(to.behind)}${to.progress && to.progress !== "replicate" ? ` · ${to.progress}` : ""}` : "–"}</td></tr>`;
      })}</tbody>
    </table></div>
  </section>`;
}

function Direction({ one }) {
  const state = one?.state ?? "unknown";
  return html`<td class=${`link-state is-${state}`}>${state}</td>
    <td class="is-number">${known(one?.rtt) ? millis(one.rtt) : "–"}</td><td class="is-number">${known(one?.failures) ? rate(one.failures) : "–"}</td>`;
}

const Charts = memo(({ cluster, member, from, to, live, seconds, at }) => {
  const { data, error } = useLoad(path(["clusters", cluster, "charts"]));
  const charts = useMemo(() => (data?.charts ?? []).filter((chart) => chart.by !== "method"), [data]);
  if (error) return html`<section><${Failed} error=${error} /></section>`;
  if (!data) return html`<section><${Loading} rows=${4} what="Loading the charts" /></section>`;
  return html`<section aria-labelledby="h-charts"><h2 id="h-charts">Charts</h2>
    <div class="multiples">${charts.map((chart) => html`<${Chart} key=${chart.id} cluster=${cluster} chart=${chart} from=${from} to=${to} live=${live} seconds=${seconds} at=${at} member=${member} />`)}</div>
  </section>`;
});

