// A bar for each day of a month, in a row for Kubernetes and one for etcd.
/** @import { MonthDay, MonthObject, ServiceSeconds } from "etcdscope/api" */
import { html } from "../lib/dom.js";
import { length } from "../lib/months.js";
import { link } from "../lib/route.js";
import { hide, show } from "./tip.js";

const KEYS = { good: "no outage", slow: "slow", outage: "outage", unobserved: "not observed" };
// An ordinary election does not colour a day.
const SLOW_SECONDS = 3;
// A restart of the agent takes too small a part of a day to be seen otherwise.
const LEAST_UNOBSERVED_SHARE = 0.12;

/** @param {{ cluster: string, month: MonthObject }} props */
export function MonthDays({ cluster, month }) {
  const services = Object.entries(month.services);
  return html`<section class="month-days" aria-label="Days">
    <dl class="month-services">
      ${services.map(([name, figures]) => html`<div key=${name}><dt>${name}</dt><dd class="tnum">${figures.percent}</dd><dd class="faint tnum">${harms(figures).join(", ")}</dd></div>`)}
    </dl>
    <ol>
      ${month.days.map((day) => html`<li key=${day.date}><${Day} cluster=${cluster} day=${day} month=${month} /></li>`)}
    </ol>
    <p class="month-keys faint">
      ${Object.entries(KEYS).map(([state, word]) => html`<span key=${state}><span class=${`day-bar is-${state}`} aria-hidden="true"><i></i></span>${word}</span>`)}
      ${month.changes.length > 0 && html`<span><span class="day-mark" aria-hidden="true">▲</span>upgrade or change of members</span>`}
      <span>Each bar is a day in the time zone ${month.timezone}, and opens that day.</span>
    </p>
  </section>`;
}

/** @param {{ cluster: string, day: MonthDay, month: MonthObject }} props */
function Day({ cluster, day, month }) {
  const number = Number(day.date.slice(8));
  const changes = month.changes.filter((one) => day.since <= one.began && one.began < day.until);
  const content = html`${Object.keys(month.services).map((name) => html`<${DayBar} key=${name} figures=${day.services[name]} />`)}
    <span class="day-number tnum" aria-hidden="true">${number}</span>
    <span class="day-mark" aria-hidden="true">${changes.length > 0 && "▲"}</span>`;
  if (!Object.keys(day.services).length) return html`<span class="month-day is-future">${content}<span class="unseen">${day.date} has not begun.</span></span>`;
  const lines = [
    ...Object.entries(day.services).map(([name, figures]) => [name, summary(figures)]),
    ...changes.map((one) => ["change", one.change]),
  ];
  /** @param {Event} event */
  const showTip = (event) => show(event.currentTarget, () => [[month.timezone, day.date], ...lines]);
  return html`<a class="month-day" data-date=${day.date} href=${link(["c", cluster], { period: `${day.since}-${day.until}` })}
    aria-label=${`${day.date}. ${lines.map((line) => line.join(": ")).join(". ")}.`}
    onMouseEnter=${showTip} onFocus=${showTip} onMouseLeave=${hide} onBlur=${hide} onClick=${hide}>${content}</a>`;
}

/**
 * A worse day has a lower bar, so that colour is not the only sign.
 * @param {{ figures?: ServiceSeconds }} props
 */
function DayBar({ figures }) {
  if (!figures) return html`<span class="day-bar"></span>`;
  if (figures.availability === null) return html`<span class="day-bar is-unobserved"><i></i></span>`;
  const state = figures.unavailable_seconds ? "outage" : figures.slow_seconds >= SLOW_SECONDS ? "slow" : "good";
  const missed = figures.not_observed_seconds;
  const share = missed / (missed + figures.available_seconds + figures.unavailable_seconds);
  const height = `${100 * Math.min(Math.max(share, LEAST_UNOBSERVED_SHARE), 1 - LEAST_UNOBSERVED_SHARE)}%`;
  return html`<span class=${`day-bar is-${state}`}><i></i>${missed >= 1 && html`<span class="day-gap" style=${{ height }}></span>`}</span>`;
}

/** @param {ServiceSeconds} figures */
function summary(figures) {
  if (figures.availability === null) return "not observed";
  const missed = figures.not_observed_seconds >= 1 ? [`not observed for ${length(figures.not_observed_seconds)}`] : [];
  return [figures.percent, ...harms(figures), ...missed].join(", ");
}

/** @param {ServiceSeconds} figures */
function harms({ unavailable_seconds: stopped, slow_seconds: slow }) {
  return [stopped > 0 && `unavailable for ${length(stopped)}`, slow > 0 && `slow for ${length(slow)}`].filter(Boolean);
}
