// The everyday numbers of a cluster. Each opens its chart.
import { html, memo } from "../lib/dom.js";
import { count, known, millis, plural, rate, share, size } from "../lib/format.js";
import { chartLink } from "./chart.js";

const or = (number, format) => (known(number) ? format(number) : "");

export const Traffic = memo(({ cluster }) => {
  const now = cluster.traffic ?? {};
  const { requests_per_s: requests, errors_per_s: errors } = now;
  const bytes = cluster.stale ? null : cluster.db_size;
  const all = cluster.members.length;
  const partly = now.members > 0 && now.members < all ? ` · ${now.members} of ${all} members` : "";
  const writes = known(now.write_p99) ? `write p99 ${millis(now.write_p99)}` : or(now.wal_fsync_p99, (p99) => `WAL fsync p99 ${millis(p99)}`);
  const figures = [
    ["requests", "Requests", or(requests, rate), or(now.writes_per_s, (one) => `${rate(one).replace("/s", " writes/s")}${partly}`), "gRPC requests of the last 15 s, without this agent's own"],
    ["errors", "Errors", or(errors, rate), requests > 0 && or(errors, (one) => `${share(Math.min(one / requests, 1))} of requests`), "gRPC requests of the last 15 s that did not return OK"],
    ["linearizable-read", "Read latency", or(now.read_seconds, millis), writes, "The last linearizable read of the slowest member"],
    ["db-size", "Size", or(bytes, size), cluster.quota > 0 && or(bytes, (one) => `${share(one / cluster.quota)} of ${size(cluster.quota)}`), "The largest database file, and its quota"],
    ["watchers", "Watchers", or(now.watchers, count), or(now.watch_streams, (one) => `in ${plural(one, "stream")}${partly}`), "The watchers of all members that respond"],
  ];
  return html`<section class="traffic" aria-label="Traffic">
    ${figures.map(([chart, name, text, more, title]) => html`<a key=${chart} href=${chartLink(chart)} title=${title} data-figure=${chart}>
      <span>${name}</span><b class="tnum">${text || "–"}</b><span class="tnum">${more || (text ? "" : "no data")}</span>
    </a>`)}
  </section>`;
});
