// One cluster: verdict, incidents, members, roles over time, charts.
import { html, memo, useMemo, useRef, useState } from "../lib/dom.js";
import { get, path } from "../lib/api.js";
import { now, useNow } from "../lib/clock.js";
import { useCluster } from "../lib/cluster.js";
import { elected } from "../lib/elections.js";
import { plural, subject, unix, when } from "../lib/format.js";
import { useLoad } from "../lib/load.js";
import { usePeriod } from "../lib/period.js";
import { sinceFirstData, timeOf, windowOf } from "../lib/span.js";
import { link } from "../lib/route.js";
import { useStore } from "../lib/store.js";
import { Answer } from "../parts/answer.js";
import { Chart } from "../parts/chart.js";
import { Headline, NoStateThen, StateThen } from "../parts/headline.js";
import { Held } from "../parts/held.js";
import { IncidentList, isOver, ordered } from "../parts/incidents.js";
import { Lanes, LanesLegend } from "../parts/lanes.js";
import { Members } from "../parts/members.js";
import { Picture, reloadSeconds, usePicture } from "../parts/picture.js";
import { prose } from "../parts/prose.js";
import { Ring } from "../parts/ring.js";
import { roleOf } from "../parts/sign.js";
import { Space } from "../parts/space.js";
import { Failed, Loading } from "../parts/states.js";
import { Timebar } from "../parts/timebar.js";
import { Traffic } from "../parts/traffic.js";
import { Validation } from "../parts/validation.js";
import { DataAgreed, VitalSigns } from "../parts/vitals.js";

// Seconds between two requests for the roles; events bring the changes in between.
const LANES_SECONDS = 10;
// Visible charts per family; a button shows the others.
const FIRST = 2;
const FIRST_OF_CLIENTS = 4;
// Seconds before and after a past time in which its events are listed.
const NEAR_SECONDS = 300;
const FAMILIES = ["clients", "disk", "raft", "network", "space", "process", "kubernetes"];
// Causes that the timeline shows as elections, as the agent does.
const ELECTIONS = new Set(["leader-changed", "leader-missing", "leader-flapping"]);
// Elections within this many seconds are the same one, seen by the page and by the agent.
const SAME_ELECTION_SECONDS = 6;
const marksOf = (state, key) => state.marks.get(key);
const NONE = [];

export function View({ params, query }) {
  const key = params.cluster;
  const at = Number(query.at) || null;
  const period = usePeriod(query);
  const { cluster, incidents, error } = useCluster(key, at);
  const whole = useShown(query);
  const lanes = useLanes(key, query, whole, cluster, incidents, at);
  const shown = sinceFirstData(whole, query, useFirstData(key, lanes));
  const time = useMemo(() => timeOf(query), [query]);
  const listed = useLoad(path(["clusters", key, "charts"]));
  // The charts, the roles and the time bar stay while another time loads.
  const members = useMembers(cluster);
  const hasCharts = members && !error;

  const charts = (clients) => html`<${Charts} clients=${clients} data=${listed.data} error=${listed.error} cluster=${key} from=${shown.live ? 0 : shown.from} to=${shown.live ? 0 : shown.to} live=${shown.live} seconds=${shown.seconds} at=${at} />`;
  const failed = error && (at && error.status === 404 ? html`<${NoStateThen} at=${at} why=${error.message} />` : html`<${Failed} error=${error} />`);
  return html`<div class="wrap">
    <div class="cluster" data-level=${cluster?.level}>
      <${Held} time=${at}>
        ${at && html`<${Answer} cluster=${key} at=${at} period=${period} />`}
        ${failed || (!cluster || (period && !at)
          ? html`<${Loading} rows=${7} what="Loading the cluster" />`
          : html`<${State} cluster=${cluster} incidents=${incidents} at=${at} inPeriod=${Boolean(period)} time=${time} />`)}
      <//>
      ${hasCharts && charts(true)}
      ${hasCharts && html`<section class="when" aria-labelledby="h-roles"><div class="family-head"><h2 id="h-roles">Roles</h2><${LanesLegend} at=${shown.to} /></div>
        <${Lanes} cluster=${key} members=${members} data=${lanes} from=${shown.from} to=${shown.to} at=${at} />
      </section>`}
      ${hasCharts && charts(false)}
      ${cluster && html`<${Space} cluster=${cluster} at=${at} refuses=${incidents.some((one) => one.cause === "quota-exhausted" && !isOver(one) && !one.recovering)} />`}
      ${cluster && html`<${Validation} cluster=${cluster} />`}
    </div>
    <${Bar} shown=${shown} at=${at} marks=${lanes?.marks ?? NONE} />
  </div>`;
}

function State({ cluster, incidents, at, inPeriod, time }) {
  const { key } = cluster;
  const open = ordered(incidents.filter((one) => !isOver(one)));
  const serious = cluster.stale ? [] : open.filter((one) => one.severity !== "info" && !one.accepted && !one.of_agent);
  const worst = serious.find((one) => one.incident === cluster.headline_incident?.id) ?? serious[0];
  return html`
    <${at ? StateThen : Headline} cluster=${cluster} incident=${worst} at=${at} />
    ${worst && !at && html`<${Fault} cluster=${key} incident=${worst} />`}
    <${Traffic} cluster=${cluster} time=${time} />
    <${Incidents} incidents=${incidents} above=${worst} cluster=${key} at=${at} blind=${cluster.blind_spots} />
    ${at && html`<${Near} cluster=${key} at=${at} inPeriod=${inPeriod} />`}
    <section class="raft" aria-label="Raft now">
      <div class="raft-ring"><${Ring} cluster=${cluster} time=${time} /></div>
      <div class="raft-rows"><${Members} cluster=${cluster} time=${time} /><${VitalSigns} signs=${cluster.vital_signs} level=${cluster.level} /><${DataAgreed} agreed=${cluster.data_agreed} /></div>
    </section>`;
}

/** The picture of the incident in the headline. */
const Fault = memo(({ cluster, incident }) => {
  const { data } = usePicture(cluster, incident.incident, { every: () => reloadSeconds(incident), again: incident.cause });
  return data && html`<section class="fault" aria-label="The fault over time"><${Picture} picture=${data} incident=${incident} compact /></section>`;
});

/** The visible time range; live, it moves every second. */
function useShown(query) {
  const tick = useNow();
  const moves = !query.from && !query.at;
  return windowOf(query, moves ? tick : Math.max(now(), 0));
}

/** When the first data of a cluster is from; null while that is not known. */
function useFirstData(key, lanes) {
  const kept = useRef({});
  if (kept.current.key !== key) kept.current = { key, at: null };
  const begins = (lanes?.lanes ?? NONE).flatMap((lane) => lane.runs.slice(0, 1).map((run) => unix(run.begin)));
  if (begins.length) kept.current.at ??= Math.min(...begins);
  return kept.current.at;
}

function Bar({ shown, at, marks }) {
  return html`<${Timebar} from=${shown.from} to=${shown.to} at=${at} live=${shown.live} name=${shown.name} marks=${marks} />`;
}

/** The members without their numbers: the list changes only with a name or a mark. */
function useMembers(cluster) {
  const kept = useRef(null);
  if (!cluster) return kept.current?.list;
  const key = cluster.members.map((member) => `${member.id} ${member.name} ${member.mark}`).join();
  if (kept.current?.key !== key) {
    const list = cluster.members.map(({ id, name, mark }) => ({ id, name, mark }));
    kept.current = { key, list };
  }
  return kept.current.list;
}

/** The agent's roles over time, with the changes that the page has received since. */
function useLanes(key, query, shown, cluster, incidents, at) {
  // A live range moves, and so does the end of one that reaches into the future.
  const send = (signal) => {
    const { from, to, live } = windowOf(query, now());
    return get(path(["clusters", key, "lanes"], { from: (live ? Math.floor(from / 60) * 60 : from).toFixed(1), to: to.toFixed(1) }), signal);
  };
  const { data } = useLoad(`lanes ${key} ${shown.live ? "live" : shown.from} ${shown.seconds}`, {
    send,
    every: () => (shown.live || now() < shown.from + shown.seconds + LANES_SECONDS ? LANES_SECONDS : 0),
    again: at ? "" : `${cluster?.term} ${cluster?.leader} ${incidents.length}`,
  });
  const seen = useStore(marksOf, key) ?? NONE;
  const live = shown.live && !at;
  return useMemo(() => data && fresh(data, seen, cluster, incidents, live), [data, seen, cluster?.leader, cluster?.stale, incidents, live, live ? Math.floor(shown.to) : 0]);
}

function fresh(data, seen, cluster, incidents, live) {
  if (!live) return { ...data, marks: withElections(data.marks, elected(data.lanes)) };
  const marks = data.marks.filter((mark) => !incidents.some((one) => one.incident === mark.id));
  for (const one of incidents) marks.push(markOf(one));
  return { lanes: cluster?.stale ? data.lanes : oneLeader(data.lanes.map((lane) => upToNow(lane, cluster)), cluster), marks: withElections(marks, [...seen, ...elected(data.lanes)]) };
}

function withElections(marks, elections) {
  const all = [...marks];
  for (const mark of elections) {
    const known = all.some((one) => one.kind === "election" && Math.abs(unix(one.at) - mark.at) < SAME_ELECTION_SECONDS);
    if (!known) all.push(mark);
  }
  return all;
}

function markOf(one) {
  const kind = one.planned ? "planned" : ELECTIONS.has(one.cause) ? "election" : "incident";
  return { id: one.incident, at: unix(one.since), end: one.until ? unix(one.until) : null, kind, severity: one.severity, say: one.summary };
}

/** The agent samples roles every few seconds; extend the newest one to now. */
function upToNow(lane, cluster) {
  const member = cluster?.members.find((one) => one.id === lane.member);
  const last = lane.runs.at(-1);
  if (!member?.reachable || !member.role || roleOf(member) === "gone" || member.state === "frozen") return lane;
  const runs = lane.runs.slice();
  if (last && last.role === member.role) runs[runs.length - 1] = { ...last, end: now() };
  else runs.push({ begin: last ? Math.max(unix(last.end), now() - 10) : now() - 1, end: now(), role: member.role });
  return { ...lane, runs };
}

/** A former leader's last sample may reach past the election of the present one. */
function oneLeader(lanes, cluster) {
  const elected = cluster?.leader_since;
  if (!elected) return lanes;
  return lanes.map((lane) => {
    const leads = lane.member === cluster.leader;
    const claims = cluster.members.some((one) => one.id === lane.member && roleOf(one) === "leader");
    const trimmed = (run) => {
      if (run.role !== "leader" || run.begin >= elected || run.end <= elected) return run;
      if (leads) return elected - run.begin <= LANES_SECONDS ? { ...run, begin: elected } : run;
      return claims ? run : { ...run, end: elected };
    };
    const runs = lane.runs.map(trimmed);
    // Until its election, the new leader had the role before.
    const joined = (run, i) => (lane.runs[i + 1] && unix(lane.runs[i + 1].begin) <= unix(run.end) ? { ...run, end: runs[i + 1].begin } : run);
    return { ...lane, runs: leads ? runs.map(joined) : runs };
  });
}

/** What began or ended within minutes of a past time, whichever range the charts show. */
function Near({ cluster, at, inPeriod }) {
  const minute = Math.floor(at / 60) * 60;
  // An election shows only against the leader before it, so the range begins earlier.
  const range = { from: minute - 2 * NEAR_SECONDS, to: minute + 60 + NEAR_SECONDS };
  const { data, error, loading } = useLoad(path(["clusters", cluster, "lanes"], range), { every: () => (now() < range.to ? LANES_SECONDS : 0) });
  const marks = data ? withElections(data.marks, elected(data.lanes)) : NONE;
  const edges = marks.flatMap((mark) => [[unix(mark.at), mark, ""], ...(mark.end && mark.severity !== "info" ? [[unix(mark.end), mark, "Ended: "]] : [])]);
  const near = edges.filter(([time]) => Math.abs(time - at) <= NEAR_SECONDS).sort(([a], [b]) => Math.abs(a - at) - Math.abs(b - at));
  return html`<section aria-labelledby="h-near"><h2 id="h-near">Within five minutes of ${inPeriod ? when(at) : "this time"}</h2>
    ${error && html`<${Failed} error=${error} />`}
    ${!near.length && !loading && !error && html`<p class="faint">No election, incident or planned work began or ended.</p>`}
    <ul class="similar">${near.slice(0, 12).sort(([a], [b]) => a - b).map(([time, mark, word]) => html`<li key=${`${mark.id} ${time} ${word}`}>
      <span class="tnum faint">${when(time)}</span> ${mark.kind === "election" ? mark.say : html`<a href=${link(["c", cluster, "incident", mark.id])}>${word}${prose(mark.say)}</a>`}
    </li>`)}</ul>
  </section>`;
}

/** The other open incidents, recently closed ones, and blind spots. */
const Incidents = memo(({ incidents, above, cluster, at, blind }) => {
  const recent = now() - 900;
  const list = ordered(incidents.filter((one) => one !== above && (!isOver(one) || unix(one.until) > recent))).slice(0, 8);
  const spots = Array.isArray(blind) ? blind : [];
  if (!list.length && !spots.length) return null;
  return html`<section class="open-incidents" aria-label="Incidents">
    ${list.length > 0 && html`<${IncidentList} incidents=${list} cluster=${cluster} at=${at} label="Incidents, worst first" />`}
    ${spots.length > 0 && html`<details class="blind"><summary>${plural(spots.length, "blind spot")}<span class="faint"> · ${prose(spots[0].why)}${spots.length > 1 ? " …" : ""}</span></summary>
      <ul>${spots.map((spot) => html`<li key=${spot.source + subject(spot.subject) + spot.why}><b>${subject(spot.subject)}</b>: ${prose(spot.why)}${spot.remedy && html` <span class="faint">${prose(spot.remedy)}</span>`}</li>`)}</ul>
    </details>`}
  </section>`;
});

/** Live charts move by themselves: `from` and `to` are 0 then, so that they are not drawn twice. */
const Charts = memo(({ clients, data, error, cluster, from, to, live, seconds, at }) => {
  const families = useMemo(() => grouped(data?.charts ?? []).filter(([family]) => (family === "clients") === clients), [data]);
  if (!data && !clients) return null;
  if (error) return html`<section class="charts"><${Failed} error=${error} /></section>`;
  if (!data) return html`<section class="charts"><${Loading} rows=${6} what="Loading the charts" /></section>`;
  const one = (chart) => html`<${Chart} key=${chart.id} cluster=${cluster} chart=${chart} from=${from} to=${to} live=${live} seconds=${seconds} at=${at} />`;
  return html`<div class="charts">${families.map(([family, charts]) => html`<${Family} key=${family} family=${family} charts=${charts} one=${one} />`)}</div>`;
});

function Family({ family, charts, one }) {
  const [all, setAll] = useState(false);
  const first = family === "clients" ? FIRST_OF_CLIENTS : FIRST;
  const more = charts.length - first;
  return html`<section class="family" aria-labelledby=${`h-${family}`}>
    <div class="family-head"><h2 id=${`h-${family}`}>${family[0].toUpperCase() + family.slice(1)}</h2>
      ${more > 0 && html`<button type="button" class="more" aria-expanded=${all} onClick=${() => setAll(!all)}>${all ? "fewer" : `${more} more`}</button>`}
    </div>
    <div class="multiples">${(all ? charts : charts.slice(0, first)).map(one)}</div>
  </section>`;
}

function grouped(charts) {
  const found = new Map(FAMILIES.map((family) => [family, []]));
  for (const chart of charts) found.set(chart.family, [...(found.get(chart.family) ?? []), chart]);
  return [...found].filter(([, list]) => list.length);
}
