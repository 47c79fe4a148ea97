// One chart in a dialog, as the URL's `chart` names it.
import { html, useMemo } from "../lib/dom.js";
import { path } from "../lib/api.js";
import { now } from "../lib/clock.js";
import { zone } from "../lib/format.js";
import { useLoad } from "../lib/load.js";
import { ask } from "../lib/route.js";
import { windowOf } from "../lib/span.js";
import { useStore } from "../lib/store.js";
import { Chart } from "./chart.js";
import { Dialog } from "./dialog.js";
import { Spans } from "./timebar.js";

const membersOf = (state, key) => state.clusters.get(key)?.members;
const close = () => ask({ chart: null });

export function Enlarged({ params, query }) {
  const { data, error } = useLoad(path(["clusters", params.cluster, "charts"]));
  const chart = data?.charts.find((one) => one.id === query.chart);
  const named = useStore(membersOf, params.cluster)?.find((one) => one.name === params.member);
  const member = chart?.by === "method" ? "" : (named?.id ?? params.member);
  const height = useMemo(() => Math.max(220, Math.round(innerHeight * 0.45)), []);
  const { from, to, at, live, seconds, name } = windowOf(query, now());
  return html`<${Dialog} label=${chart?.title ?? "Chart"} kind="enlarged" onClose=${close}>
    <header>
      <h2>${chart?.title ?? (data ? "There is no such chart." : error?.message)}<span class="faint"> ${params.cluster} · times in ${zone(to)}</span></h2>
      <button type="button" class="button" onClick=${close}>Close</button>
      <${Spans} name=${name} />
    </header>
    ${chart && html`<${Chart} cluster=${params.cluster} chart=${chart} from=${live ? 0 : from} to=${live ? 0 : to} live=${live} seconds=${seconds} at=${at}
      member=${member} large height=${height} />`}
  <//>`;
}
