// The availability of a month: its days, what cost the most, upgrades, and what was not observed.
/** @import { ChangeEffect, DisruptionCost, MonthObject, SummaryObject } from "etcdscope/api" */
import { get, path } from "../lib/api.js";
import { html, useRef } from "../lib/dom.js";
import { count, millis, plural } from "../lib/format.js";
import { useLoad } from "../lib/load.js";
import { dayAndTime, length, monthQuery, unbroken } from "../lib/months.js";
import { link } from "../lib/route.js";
import { useStore } from "../lib/store.js";
import { ClusterFacts } from "../parts/cluster_facts.js";
import { SaveButton } from "../parts/export.js";
import { MonthDays } from "../parts/month_days.js";
import { MonthPicker } from "../parts/month_picker.js";
import { Failed, Loading } from "../parts/states.js";

const REFRESH_SECONDS = 60;
// The answer for a time covers the three minutes after it.
const ANSWERED_SECONDS = 180;
const MARGIN_SECONDS = 60;
const LONGEST_PERIOD_SECONDS = 31 * 86_400;
const REPORT_HINT = "Saves one HTML file about this month, as etcdscope report writes it.";

/** @typedef {{ cluster: string, month: MonthObject }} Props */

/** @type {(state: { clusters: Map<string, SummaryObject> }, key: string) => SummaryObject | undefined} */
const summaryOf = (state, key) => state.clusters.get(key);

/** @param {{ params: { cluster: string }, query: Record<string, string> }} props */
export function View({ params: { cluster }, query }) {
  /** @type {{ data: MonthObject | null, error: Error | null, loading: boolean }} */
  const { data: month, error, loading } = useLoad(path(["clusters", cluster, "availability"], monthQuery(query)), { every: REFRESH_SECONDS });
  const summary = useStore(summaryOf, cluster);
  // The picker stays while another month loads.
  const latest = useRef(null);
  const picked = (latest.current = month ?? latest.current);
  return html`<div class="wrap month" aria-busy=${loading}>
    <header class="month-head">
      <div>
        ${error && html`<${Failed} error=${error} />`}
        ${loading && html`<${Loading} rows=${6} what="Loading the month" />`}
        ${month && html`<h1>${unbroken(month.headline)}</h1>
          <p class="month-details">${unbroken(month.details.join(" "))}</p>
          <${Allowance} month=${month} />`}
      </div>
      ${picked && html`<${MonthPicker} month=${month?.month ?? query.month ?? picked.month} first=${picked.first_month} last=${picked.last_month} zone=${month?.timezone ?? query.zone ?? picked.timezone} />`}
    </header>
    ${month && html`<${Details} cluster=${cluster} month=${month} summary=${summary} />`}
  </div>`;
}

/** @param {Props & { summary?: SummaryObject }} props */
function Details({ cluster, month, summary }) {
  return html`
    <${MonthDays} cluster=${cluster} month=${month} />
    <${Costs} cluster=${cluster} month=${month} />
    <${Changes} cluster=${cluster} month=${month} />
    <${Gaps} month=${month} />
    <footer class="month-foot">
      ${summary && html`<span class="faint">Now:</span><${ClusterFacts} cluster=${summary} />`}
      <span class="grow"></span>
      <${ReportButton} cluster=${cluster} month=${month} />
    </footer>`;
}

/** @param {{ month: MonthObject }} props */
function Allowance({ month: { allowance, allowance_text: text } }) {
  if (!allowance) return null;
  const left = Math.max(allowance.left_seconds / allowance.allowed_seconds, 0);
  return html`<p class=${`month-allowance ${allowance.left_seconds < 0 ? "is-missed" : ""}`}>
    <span class="month-left" aria-hidden="true"><i style=${{ width: `${100 * left}%` }}></i></span>${unbroken(text ?? "")}
  </p>`;
}

/**
 * The answer "Was it etcd?" for a disruption or a change.
 * @param {string} cluster
 * @param {DisruptionCost | ChangeEffect} period
 */
function answerLink(cluster, { began, until }) {
  if (until - began < ANSWERED_SECONDS) return link(["c", cluster], { at: Math.ceil(began) });
  const from = Math.floor(began) - MARGIN_SECONDS;
  return link(["c", cluster], { period: `${from}-${Math.min(Math.ceil(until) + MARGIN_SECONDS, from + LONGEST_PERIOD_SECONDS)}` });
}

/** @param {Props} props */
function Costs({ cluster, month }) {
  if (month.services.etcd.availability === null) return null;
  return html`<section class="month-list month-costs">
    <h2>What cost the most</h2>
    ${!month.costs.length && html`<p class="faint">No outage and no slow period was observed.</p>`}
    <ol>${month.costs.map((one) => html`<li key=${`${one.began} ${one.is_outage}`}>
      <a class="row-link month-row" href=${answerLink(cluster, one)}>
        <span class="tnum">${dayAndTime(one.began, month.timezone)}</span>
        <b class=${`tnum ${one.is_outage ? "is-outage" : ""}`}>${length(one.seconds)}</b>
        <span>${unbroken(one.text)} ${one.cause_text ?? html`<span class="faint">No incident names a cause.</span>`}</span>
        <span class="month-go" aria-hidden="true">→</span>
      </a>
    </li>`)}</ol>
    <${Omitted} shown=${month.costs.length} total=${month.cost_count} />
  </section>`;
}

/** @param {Props} props */
function Changes({ cluster, month }) {
  if (!month.changes.length) return null;
  return html`<section class="month-list month-changes">
    <h2>Upgrades and changes of members</h2>
    <ol>${month.changes.map((one) => html`<li key=${one.began}>
      <a class="row-link month-row" href=${answerLink(cluster, one)}>
        <span class="tnum">${dayAndTime(one.began, month.timezone)}</span>
        <b class=${one.outcome === "slower" ? "is-slower" : ""}>${one.outcome}</b>
        <span><b>${one.change}.</b> ${unbroken(one.text)} <${Figures} change=${one} /></span>
        <span class="month-go" aria-hidden="true">→</span>
      </a>
    </li>`)}</ol>
  </section>`;
}

/** @param {{ change: ChangeEffect }} props */
function Figures({ change: { hours, latencies = [], loads = [] } }) {
  if (!hours) return null;
  const figures = [
    ...latencies.map((one) => `${one.name} ${millis(one.before)} → ${millis(one.after)}`),
    ...loads.map((one) => `${count(Math.round(one.before))} → ${count(Math.round(one.after))} ${one.name} a second`),
  ];
  return html`<span class="month-figures faint tnum">In ${plural(hours, "hour")} on each side: ${figures.join(" · ")}</span>`;
}

/** @param {{ month: MonthObject }} props */
function Gaps({ month }) {
  if (!month.gaps.length) return null;
  return html`<section class="month-list month-gaps">
    <h2>Not observed</h2>
    <ol>${month.gaps.map((one) => html`<li key=${one.began} class="month-row">
      <span class="tnum">${dayAndTime(one.began, month.timezone)}</span>
      <b class="tnum">${length(one.until - one.began)}</b>
      <span>Until ${dayAndTime(one.until, month.timezone)}. This time does not count as available.</span>
    </li>`)}</ol>
    <${Omitted} shown=${month.gaps.length} total=${month.gap_count} />
  </section>`;
}

/** @param {{ shown: number, total: number }} props */
function Omitted({ shown, total }) {
  return total > shown && html`<p class="faint">These are the worst ${shown} of ${count(total)}.</p>`;
}

/** @param {Props} props */
function ReportButton({ cluster, month }) {
  async function load() {
    const query = { from: month.since, to: month.until, timezone: month.timezone, format: "html" };
    const { text } = await get(path(["clusters", cluster, "report"], query));
    return new Blob([text], { type: "text/html" });
  }

  return html`<${SaveButton} label="Save the report" hint=${REPORT_HINT} name=${`etcd-report-${cluster}-${month.month}.html`} load=${load} />`;
}
