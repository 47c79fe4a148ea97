// The security audit of a cluster: the same checks as `etcdscope audit`.
import { html } from "../lib/dom.js";
import { path } from "../lib/api.js";
import { when } from "../lib/format.js";
import { useLoad } from "../lib/load.js";
import { prose } from "../parts/prose.js";
import { Level } from "../parts/sign.js";
import { Failed, Loading } from "../parts/states.js";

const SIGNS = { fail: "critical", unknown: "unknown", pass: "ok" };

export function View({ params }) {
  const { data, error, loading } = useLoad(path(["clusters", params.cluster, "audit"]));
  if (error) return html`<div class="wrap"><${Failed} error=${error} /></div>`;
  if (loading) return html`<div class="wrap"><${Loading} rows=${7} what="Auditing the cluster" /></div>`;
  return html`<div class="wrap audit">
    <h1 class="title">Security audit: ${data.summary}</h1>
    <p class="faint">As of ${when(data.at)}. Numbers refer to the CIS Kubernetes Benchmark ${data.cis_edition}.</p>
    ${data.notes.map((note) => html`<p key=${note} class="faint">${prose(note)}</p>`)}
    ${data.skipped.length > 0 && html`<p class="faint">Skipped: ${data.skipped.join(", ")}.</p>`}
    ${grouped(data.checks, (check) => check.id).map((checks) => html`<${Rule} key=${checks[0].id} checks=${checks} />`)}
  </div>`;
}

function Rule({ checks }) {
  const worst = Object.keys(SIGNS).map((status) => checks.find((check) => check.status === status)).find(Boolean);
  return html`<details open=${worst.status !== "pass"}>
    <summary><${Level} level=${SIGNS[worst.status]} size=${13} quiet /> <b>${worst.status}</b> ${worst.title} <span class="faint">${worst.id}${worst.cis && `, CIS ${worst.cis}`}</span></summary>
    ${grouped(checks, (check) => check.evidence).map((same) => html`<${Evidence} key=${same[0].member} checks=${same} status=${worst.status} />`)}
    ${worst.fix && html`<p><b>Fix:</b> ${prose(worst.fix)}</p>`}
  </details>`;
}

function Evidence({ checks, status }) {
  const [first] = checks;
  const members = checks.map((check) => check.member).join(", ") + (first.status === status ? "" : ` (${first.status})`);
  return html`<p>${members && `${members}: `}${prose(first.evidence)}</p>`;
}

function grouped(list, keyOf) {
  return [...new Set(list.map(keyOf))].map((key) => list.filter((one) => keyOf(one) === key));
}
