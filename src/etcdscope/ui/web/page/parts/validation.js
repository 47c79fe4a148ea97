// The published result of `etcdscope bench`.
/** @import { ClusterView } from "etcdscope/api" */
import { html } from "../lib/dom.js";
import { day } from "../lib/format.js";

/** @param {{ cluster: ClusterView }} props */
export function Validation({ cluster }) {
  const { bench } = cluster;
  return html`<section class="validation" aria-labelledby="h-validation"><h2 id="h-validation">Validation</h2>
    <p>Load test: ${bench ? `${bench.summary} Measured on ${day(bench.at)}.` : "Not measured. Run etcdscope bench --agent URL."}</p>
  </section>`;
}
