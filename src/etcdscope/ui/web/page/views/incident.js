// One incident. Its first screen says what is broken, since when, why, and what to do.
import { html, names, useEffect, useMemo } from "../lib/dom.js";
import { path } from "../lib/api.js";
import { now, useNow } from "../lib/clock.js";
import { certainty, clock, elapsed, moment, plural, share, subject, unix, when, zone } from "../lib/format.js";
import { useLoad } from "../lib/load.js";
import { link } from "../lib/route.js";
import { useStore } from "../lib/store.js";
import { Chart } from "../parts/chart.js";
import { Command } from "../parts/copy.js";
import { Cause, Evidence } from "../parts/evidence.js";
import { ExportButton, PostmortemButton } from "../parts/export.js";
import { sentences } from "../parts/headline.js";
import { isOver, levelOf } from "../parts/incidents.js";
import { Notified, useNotifications } from "../parts/notified.js";
import { Picture, reloadSeconds, usePicture } from "../parts/picture.js";
import { prose } from "../parts/prose.js";
import { Level } from "../parts/sign.js";
import { CloseButton } from "../parts/close.js";
import { SilenceButton } from "../parts/silence.js";
import { Failed, Loading } from "../parts/states.js";
import { Steps } from "../parts/steps.js";
import { Timeline } from "../parts/timeline.js";
import { Num } from "../parts/tip.js";

// The history gets the last changes of a resolved incident within this time.
const SETTLES_SECONDS = 30;
// The verdict shows an outage within this time.
const OUTAGE_SHOWS_SECONDS = 5;
const incidentsOf = (state, key) => state.incidents.get(key);

export function View({ params, query }) {
  const { cluster: key, incident: id } = params;
  const fresh = useStore(incidentsOf, key)?.get(id);
  const reload = {
    every: () => (fresh && isOver(fresh) && now() - unix(fresh.until) > SETTLES_SECONDS ? 0 : reloadSeconds(fresh)),
    again: `${fresh?.event} ${fresh?.at}`,
  };
  const { data, error } = useLoad(path(["clusters", key, "incidents", id]), reload);
  const picture = usePicture(key, id, reload);
  const notifications = useNotifications(key, id);
  useEffect(() => {
    if (data && !picture.loading && query.show) document.getElementById(query.show)?.scrollIntoView({ block: "nearest" });
  }, [Boolean(data), picture.loading, query.show]);

  if (error) return html`<div class="wrap"><${Failed} error=${error} /></div>`;
  if (!data) return html`<div class="wrap"><${Loading} rows=${7} what="Loading the incident" /></div>`;
  const { incident } = data; // all of one moment; an event only makes the view load it again
  const sent = notifications.data?.notifications ?? [];
  const crops = (data.charts ?? []).filter((crop) => !picture.loading && crop.chart !== picture.data?.chart?.range.id);
  return html`<article class="wrap incident">
    <${Head} incident=${incident} service=${picture.data?.service_text} />
    <div class="incident-in">
      <div class="incident-picture">
        ${picture.loading && html`<span class="bone"></span>`}
        ${picture.data && html`<${Picture} picture=${picture.data} incident=${incident} sent=${sent} />`}
      </div>
      <aside class="incident-do">
        <${Ending} changes=${data.ended_by ?? []} /><${Do} incident=${incident} />
        <${Buttons} incident=${incident} cluster=${key} at=${query.at} />
        <${Confirm} incident=${incident} />
      </aside>
      <div class="incident-main">
        <${Timeline} story=${data.story} sent=${sent} />
        <${Why} incident=${incident} texts=${data.evidence_text} />
        <${Crops} cluster=${key} crops=${crops} incident=${incident} />
        <${Notified} cluster=${key} incident=${incident} notifications=${notifications} />
        <${Logs} logs=${data.logs ?? []} read=${data.logs_read} />
        <${Others} data=${data} cluster=${key} />
      </div>
    </div>
  </article>`;
}

const withPeriod = (text) => text.replace(/\.?$/, ".");

/** `service`: the measured impact on clients. */
function Head({ incident, service }) {
  const over = isOver(incident);
  const level = over ? "over" : levelOf(incident);
  const since = unix(incident.since);
  const title = withPeriod(incident.title || sentences(incident.summary)[0]);
  return html`<header class=${`headline is-${level}`}>
    <div class="headline-say"><h1><${Level} level=${level} size=${30} /><span>${prose(title)}</span></h1></div>
    <div class="headline-about">
      <p class="headline-facts">
        <b class=${`word is-${over ? "over" : incident.severity}`}>${over ? endOf(incident) : incident.severity}</b>
        <span class="tnum">${over ? `began ${when(since)}, closed ${when(incident.until, since)}, was ${incident.severity}` : html`since ${when(since)} <${Since} since=${since} />`}</span>
        ${incident.outage_since && html`<span class="tnum">The outage began at ${when(incident.outage_since, since)}.</span>`}
        ${!over && incident.recovering && html`<span>The cause is over, and the cluster is recovering.</span>`}
        ${service && html`<span data-service>${!over && "Impact so far: "}${service}</span>`}
      </p>
      ${incident.accepted && html`<p class="headline-impact" data-accepted><b>Accepted${incident.accepted_until && ` until ${moment(incident.accepted_until)}`}:</b> ${incident.accepted}</p>`}
    </div>
  </header>`;
}

function endOf(incident) {
  if (incident.merged_into) return "Continues in another incident";
  const lasted = elapsed(incident.over_after_seconds ?? incident.seconds ?? unix(incident.until) - unix(incident.since));
  return `${(incident.ended_by ?? "recovery") === "recovery" ? "Resolved" : "Closed"} after ${lasted}`;
}

/** At its first symptom the cluster still looked healthy. The id ends with the time of the report. */
function worstMoment(incident) {
  const reported = Number(incident.incident.split("/").at(-1)) / 1000 || 0;
  const outage = incident.outage_since ? unix(incident.outage_since) + OUTAGE_SHOWS_SECONDS : 0;
  return Math.min(Math.max(unix(incident.since), reported + 1, outage), incident.until ? unix(incident.until) : now());
}

function Buttons({ incident, cluster, at }) {
  return html`<section class="headline-do" aria-label="Actions">
    ${!isOver(incident) && !incident.accepted && html`<${SilenceButton} cluster=${cluster} incident=${incident} />`}
    <${CloseButton} key=${`close ${incident.incident}`} cluster=${cluster} incident=${incident} />
    <${PostmortemButton} key=${`report ${incident.incident}`} cluster=${cluster} incident=${incident} />
    <a class="button" href=${link(["c", cluster], { at: at ?? worstMoment(incident).toFixed(1) })}>Show the cluster at that time</a>
    <${ExportButton} key=${incident.incident} cluster=${cluster} incident=${incident} />
  </section>`;
}

function Since({ since }) {
  return html`<span class="since">(${elapsed(useNow() - since)})</span>`;
}

function Ending({ changes }) {
  if (!changes.length) return null;
  return html`<section aria-labelledby="h-ended"><h2 id="h-ended">What ended it</h2>
    <ul class="ended">${changes.map((say) => html`<li key=${say}>${say}</li>`)}</ul>
  </section>`;
}

function Do({ incident }) {
  const steps = html`<${Steps} steps=${incident.runbook} />`;
  if (!isOver(incident)) return html`<section id="runbook" aria-labelledby="h-do"><h2 id="h-do">What to do</h2>${steps}</section>`;
  return html`<section id="runbook"><details class="past-steps"><summary>Steps recommended at that time</summary>${steps}</details></section>`;
}

function Confirm({ incident }) {
  const { test } = incident;
  if (isOver(incident) || !(test || incident.next_test)) return null;
  return html`<section aria-labelledby="h-test"><h2 id="h-test">How to confirm</h2>
    <p>${prose(test?.say ?? incident.next_test)}</p>
    ${test?.run && html`<${Command} run=${test.run} />`}
    ${test?.then?.length > 0 && html`<ul class="outcomes">${test.then.map((one, i) => html`<li key=${i}><span>${prose(one.sees)}</span> → <${Cause} id=${one.cause} /></li>`)}</ul>`}
  </section>`;
}

function Why({ incident, texts }) {
  const evidence = incident.evidence.map((one, i) => ({ ...one, text: texts[i] }));
  const [speaksFor, against] = [evidence.filter((one) => one.for), evidence.filter((one) => !one.for)];
  return html`<section id="evidence" aria-labelledby="h-why"><h2 id="h-why">Evidence${isOver(incident) && html`<span class="faint"> as it was reported at the worst moment</span>`}</h2>
    <div class="diagnosis">
      <p>${prose(withPeriod(incident.summary))}${incident.impact && html` ${prose(withPeriod(incident.impact))}`}</p>
      <p class="headline-facts">
        <span><${Cause} id=${incident.cause} /> on ${subject(incident.subject)}</span>
        <${Num} text=${certainty(incident.confidence)} what="confidence" source=${`ranking of causes: ${share(incident.confidence)}`} />
      </p>
    </div>
    <div class="why">
      <div><h3>Supports ${incident.cause}</h3><${Evidence} list=${speaksFor} />${!speaksFor.length && html`<p class="faint">No measurements.</p>`}</div>
      ${against.length > 0 && html`<div><h3>Contradicts it, or fits another cause</h3><${Evidence} list=${against} /></div>`}
      ${incident.ruled_out?.length > 0 && html`<div><h3>Ruled out</h3><ul class="ruled">${incident.ruled_out.map((one) => html`<li key=${one.cause}><${Cause} id=${one.cause} /><span>${prose(one.by)}</span></li>`)}</ul></div>`}
      ${incident.alternatives?.length > 0 && html`<div><h3>Other possible causes</h3><ul class="ruled">${incident.alternatives.map((one) => html`<li key=${one.cause}><span><${Cause} id=${one.cause} /> <span class="faint tnum">${share(one.confidence)}</span></span><span>${prose(one.why)}</span></li>`)}</ul></div>`}
      ${incident.effects?.length > 0 && html`<div><h3>Effects</h3><p class="effects">${incident.effects.map((one) => html`<${Cause} key=${one} id=${one.split(" ")[0]} />`)}</p></div>`}
    </div>
  </section>`;
}

function Crops({ cluster, crops, incident }) {
  const { data } = useLoad(crops.length ? path(["clusters", cluster, "charts"]) : null);
  const titles = useMemo(() => new Map((data?.charts ?? []).map((chart) => [chart.id, chart])), [data]);
  const events = useMemo(() => [unix(incident.since), ...(incident.until ? [unix(incident.until)] : [])], [incident.since, incident.until]);
  if (!crops.length) return null;
  return html`<section aria-labelledby="h-charts"><h2 id="h-charts">More charts</h2>
    <div class="multiples is-wide">${crops.map((crop) => html`<${Chart} key=${crop.chart} cluster=${cluster} chart=${titles.get(crop.chart) ?? { id: crop.chart, title: crop.chart }} from=${crop.from} to=${Math.max(crop.to, crop.from + 30)} live=${false} seconds=${0} events=${events} cropped />`)}</div>
  </section>`;
}

function Logs({ logs, read }) {
  return html`<section aria-labelledby="h-logs"><h2 id="h-logs">Logs<span class="faint"> ${logs.length > 0 && zone(logs[0].at)}</span></h2>
    ${logs.length > 0
      ? html`<div class="logs" tabindex="0" role="region" aria-label="Log lines"><ol>${logs.map((line, i) => html`<li key=${i} class=${names("log", `is-${line.level}`)}><time class="tnum">${clock(line.at)}</time><b>${line.name ?? line.member}</b><span class="log-level">${line.level}</span><span class="log-text">${line.message}${line.count > 1 && html` <span class="faint">×${line.count}</span>`}</span></li>`)}</ol></div>`
      : html`<p class="faint">${read === false ? html`etcdscope reads no logs. Add them with <code>etcdscope serve --log m1=PATH</code>.` : "No log lines at that time."}</p>`}
  </section>`;
}

function Others({ data, cluster }) {
  const { similar } = data;
  return html`
    ${similar.length > 0 && html`<section aria-labelledby="h-similar"><h2 id="h-similar">${plural(similar.length, "similar incident")}</h2>
      <ul class="similar">${similar.map((one) => html`<li key=${one.id}><a href=${link(["c", cluster, "incident", one.id])}><span class="tnum faint">${when(one.since ?? one.opened_at)}</span> ${prose(one.summary)}${one.closed_at && html` <span class="faint tnum">${elapsed(one.closed_at - (one.since ?? one.opened_at))}</span>`}</a></li>`)}</ul></section>`}`;
}
