// Quota usage and its forecast.
import { html, memo, useMemo } from "../lib/dom.js";
import { get, path } from "../lib/api.js";
import { now } from "../lib/clock.js";
import { day, elapsed, known, moment, size } from "../lib/format.js";
import { useLoad } from "../lib/load.js";
import { Bar } from "./bar.js";
import { Forecast } from "./forecast.js";
import { toneOf } from "./high_values.js";

const PAST_SECONDS = 6 * 3600;
// A forecast from a trend of days is drawn after two weeks, by the hour.
const LONG_PAST_SECONDS = 14 * 86_400;
// The last minutes are loaded more finely and more often: a database can fill in seconds.
const RECENT_SECONDS = 900;
// Below this share of the quota, and without growth, a bar is enough.
const WORTH_A_PICTURE = 0.25;
// Less growth than this share of the quota is not worth a word.
const LEAST_GROWTH = 0.01;

/** `refuses`: the NOSPACE alarm is active. */
export const Space = memo(({ cluster, at, refuses }) => {
  const byDays = cluster.forecast?.looked_back >= 86_400;
  const earlier = useSizes(cluster.key, at, byDays ? LONG_PAST_SECONDS : PAST_SECONDS, byDays ? 3600 : 300, 60);
  const recent = useSizes(cluster.key, at, RECENT_SECONDS, 5, 10);
  if (!known(cluster.db_size) || !cluster.quota) return null;
  const to = at ?? cluster.judged_at ?? now();
  const before = (points, end) => points.filter(([time]) => time < end);
  const points = [...before(earlier, recent[0]?.[0] ?? to), ...before(recent, to), [to, cluster.db_size]];
  const full = refuses || cluster.db_size >= cluster.quota ? null : cluster.quota_full;
  const say = `${usage(cluster)} ${refuses ? "etcd refuses writes until its NOSPACE alarm is disarmed." : outlook(cluster, full, points, to)}`;
  const picture = full || cluster.db_size > cluster.quota * WORTH_A_PICTURE;
  return html`<section class="space" aria-labelledby="h-space-left">
    <h2 id="h-space-left">Quota</h2>
    <div class="space-in">
      <p class="space-say">${say}</p>
      ${picture
        ? html`<${Forecast} past=${points} quota=${cluster.quota} full=${full} now=${to} say=${say} />`
        : html`<${Bar} part=${cluster.db_size} inside=${cluster.db_in_use} whole=${cluster.quota} tone=${toneOf(cluster.members, "quota")} what="of the quota" source="Status of the largest member" at=${cluster.judged_at} />`}
    </div>
  </section>`;
});

function useSizes(key, at, seconds, step, every) {
  const until = (to) => path(["clusters", key, "charts", "db-size"], { from: (to - seconds).toFixed(0), to: to.toFixed(0), step });
  const { data } = useLoad(`sizes ${key} ${at} ${seconds}`, { send: (signal) => get(until(at ?? now()), signal), every: at ? 0 : every });
  return useMemo(() => largest(data), [data]);
}

/** The size of the largest database over time: it reaches the quota first. */
function largest(data) {
  if (!data) return [];
  return data.at
    .map((at, i) => [at, Math.max(...data.lines.map((line) => line.values[i] ?? -1))])
    .filter(([, bytes]) => bytes >= 0);
}

function usage({ db_size: whole, db_in_use: used, quota }) {
  return `The database uses ${size(whole)} of ${size(quota)}${known(used) ? ` (${size(used)} in use)` : ""}.`;
}

/** The forecast; without one, what the line of the picture shows. */
function outlook({ db_size: whole, quota }, full, points, at) {
  if (whole >= quota) return "It has reached its quota.";
  if (full) return `At the current growth it is full ${timeLeft(full, at)}.`;
  const [since, lowest] = points.reduce((best, point) => (point[1] <= best[1] ? point : best));
  if (whole - lowest >= quota * LEAST_GROWTH) return `It grew by ${size(whole - lowest)} in the last ${elapsed(at - since)}, which gives no forecast.`;
  return points.length > 1 ? `No notable growth in the last ${elapsed(at - points[0][0])}.` : "";
}

function timeLeft({ early, late }, at) {
  const inDays = early - at >= 2 * 86_400;
  const [first, last] = [early, late].map((time) => (inDays ? Math.round((time - at) / 86_400) : elapsed(time - at)));
  return `in ${first === last ? `about ${first}` : `${first} to ${last}`}${inDays ? " days" : ""}, by ${inDays ? day(late) : moment(late)}`;
}
