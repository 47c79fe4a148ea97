// Loads chart data. Simultaneous requests for the same time range become one.
import { get, path } from "./api.js";

const TOGETHER_MS = 15;
// Maximum chart ids per URL.
const MOST = 60;
const waiting = new Map();

/** The lines of one chart, with a value every `step` seconds. */
export function range(cluster, chart, from, to, step, signal) {
  const key = `${cluster} ${from} ${to} ${step}`;
  return new Promise((done, failed) => {
    if (!waiting.has(key)) {
      waiting.set(key, []);
      setTimeout(() => send(key, cluster, { from, to, step }), TOGETHER_MS);
    }
    waiting.get(key).push({ chart, signal, done, failed });
  });
}

async function send(key, cluster, query) {
  const asked = waiting.get(key);
  waiting.delete(key);
  for (let i = 0; i < asked.length; i += MOST) await part(asked.slice(i, i + MOST), cluster, query);
}

async function part(asked, cluster, query) {
  const charts = [...new Set(asked.map((one) => one.chart))].join(",");
  const request = new AbortController();
  const abortIfUnwanted = () => asked.every((one) => one.signal.aborted) && request.abort();
  for (const { signal } of asked) signal.addEventListener("abort", abortIfUnwanted);
  abortIfUnwanted();
  try {
    const { ranges } = await get(path(["clusters", cluster, "ranges"], { charts, ...query }), request.signal);
    const found = new Map(ranges.map((one) => [one.id, one]));
    for (const { chart, done } of asked) done(found.get(chart));
  } catch (error) {
    for (const { failed } of asked) failed(error);
  }
}
