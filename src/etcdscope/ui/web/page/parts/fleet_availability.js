// The availability of a month in the fleet's view: its orders, its controls and a row's figures.
/** @import { ClusterMonth, FleetMonthObject } from "etcdscope/api" */
import { path } from "../lib/api.js";
import { html, useMemo, useRef } from "../lib/dom.js";
import { useLoad } from "../lib/load.js";
import { length, monthQuery, shifted } from "../lib/months.js";
import { link } from "../lib/route.js";
import { MonthPicker } from "./month_picker.js";

const REFRESH_SECONDS = 120;
const MONTHS_KEPT = 13;

/** @type {Record<string, (month: ClusterMonth) => number | null | undefined>} */
const FIGURES = {
  availability: (month) => month.services[month.service].availability,
  allowance: ({ allowance }) => allowance && allowance.left_seconds / allowance.allowed_seconds,
};

/**
 * Loads the months if the fleet is sorted by them; otherwise returns null.
 * @param {Record<string, string | undefined>} query
 */
export function useFleetMonths(query) {
  const figure = Object.hasOwn(FIGURES, query.sort ?? "") ? FIGURES[query.sort ?? ""] : null;
  /** @type {{ data: FleetMonthObject | null, error: Error | null }} */
  const { data, error } = useLoad(figure ? path(["availability"], monthQuery(query)) : null, { every: REFRESH_SECONDS });
  const byKey = useMemo(() => new Map(data?.clusters.map((one) => [one.key, one])), [data]);
  if (!figure) return null;
  /**
   * A cluster without the figure comes last.
   * @param {{ key: string }} cluster
   */
  const rank = ({ key }) => {
    const month = byKey.get(key);
    return (month && figure(month)) ?? Number.MAX_VALUE;
  };
  return {
    byKey,
    query,
    problems: error ? [error.message] : (data?.failures ?? []),
    /** @type {(a: { key: string }, b: { key: string }) => number} */
    order: (a, b) => rank(a) - rank(b),
  };
}

/** @param {{ months: NonNullable<ReturnType<typeof useFleetMonths>> }} props */
export function FleetMonthTools({ months }) {
  // The picker stays while another month loads.
  const latest = useRef(null);
  const shown = (latest.current = [...months.byKey.values()][0] ?? latest.current);
  const last = shown && new Date().toLocaleDateString("sv", { timeZone: shown.timezone }).slice(0, 7);
  return html`${shown && html`<${MonthPicker} month=${months.query.month ?? shown.month} first=${shifted(last, 1 - MONTHS_KEPT)} last=${last} zone=${months.query.zone ?? shown.timezone} />`}
    ${months.problems.map((problem) => html`<span key=${problem} role="alert">${problem}</span>`)}`;
}

/** @param {{ month?: ClusterMonth }} props */
export function RowAvailability({ month }) {
  if (!month) return html`<span class="row-version">unknown</span>`;
  const { availability, percent, not_observed_seconds: missed } = month.services[month.service];
  const left = month.allowance?.left_seconds;
  const allowance = left === undefined ? "no target" : left < 0 ? `missed by ${length(-left)}` : `${length(left)} left`;
  const to = link(["c", month.key, "availability"], { month: month.month, zone: month.timezone });
  const hint = `${month.service}${missed >= 1 ? `, not observed for ${length(missed)}` : ""}`;
  return html`<a class="row-version row-month tnum" href=${to} title=${hint}>
    <b>${availability === null ? "not observed" : percent}</b>
    ${availability !== null && html`<span class=${left !== undefined && left < 0 ? "is-missed" : ""}>${allowance}</span>`}
  </a>`;
}
