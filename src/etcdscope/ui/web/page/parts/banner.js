// Warns if the page does not show live data: disconnected, stale, or a past time.
import { html } from "../lib/dom.js";
import { useNow } from "../lib/clock.js";
import { duration, elapsed, when } from "../lib/format.js";
import { retry } from "../lib/feed.js";
import { backToNow } from "../lib/span.js";
import { useStore } from "../lib/store.js";

const linkOf = (state) => state.link;
const staleOf = (state) => state.stale;
const loadedOf = (state) => state.loaded;
const judgedOf = (state, key) => state.clusters.get(key)?.judged_at;

/** `past`: whether the view shows the time `at`. */
export function Banner({ at, past, cluster }) {
  const agent = useStore(linkOf);
  const loaded = useStore(loadedOf);
  const stale = useStore(staleOf);
  const judged = useStore(judgedOf, cluster);
  if (agent.state === "lost") return html`<${Lost} since=${Math.min(agent.since, judged || Infinity)} loaded=${loaded} />`;
  return html`${at && html`<${past ? Past : NoPast} at=${Number(at)} />`}${stale && agent.state !== "denied" && html`<${Stale} ...${stale} />`}`;
}

function Stale({ since, why }) {
  return html`<div class="banner is-stale" role="status">
    <div class="wrap">
      <strong>Not up to date.</strong>
      <span>Part of this view is from <span class="tnum">${when(since)}</span>. ${why}</span>
      <button type="button" class="button" onClick=${retry}>Try now</button>
    </div>
  </div>`;
}

function NoPast({ at }) {
  return html`<div class="banner is-past" role="status">
    <div class="wrap">
      <strong>This view shows the present.</strong>
      <span class="tnum">It has no state of ${when(at)}.</span>
      <button type="button" class="button" onClick=${backToNow} aria-keyshortcuts="n">Back to now</button>
    </div>
  </div>`;
}

function Lost({ since, loaded }) {
  const now = useNow();
  return html`<div class="banner is-lost" role="alert">
    <div class="wrap">
      <svg width="16" height="16" viewBox="0 0 16 16" aria-hidden="true"><path d="M2 6.5a9 9 0 0 1 12 0M4.5 9.3a5.3 5.3 0 0 1 7 0M8 12.5v.4M2 14 14 2" /></svg>
      <strong>No connection to the agent.</strong>
      <span>${loaded ? "Data from " : "Trying since "}<span class="tnum">${when(since)}</span> <span class="since tnum">(${elapsed(now - since)}).</span> The web UI reconnects automatically.</span>
      <button type="button" class="button" onClick=${retry}>Try now</button>
    </div>
  </div>`;
}

function Past({ at }) {
  const now = useNow();
  return html`<div class="banner is-past" role="status">
    <div class="wrap">
      <svg width="16" height="16" viewBox="0 0 16 16" aria-hidden="true"><circle cx="8" cy="8" r="6.2" /><path d="M8 4.4V8l2.6 1.8" /></svg>
      <strong class="tnum">Past state: ${when(at)}.</strong>
      <span class="tnum">${duration(Math.max(0, now - at))} ago, not live.</span>
      <button type="button" class="button" onClick=${backToNow} aria-keyshortcuts="n">Back to now</button>
    </div>
  </div>`;
}
