// The steps of a runbook.
/** @import { Step } from "etcdscope/api" */
import { html } from "../lib/dom.js";
import { Command } from "./copy.js";
import { prose } from "./prose.js";

/** @param {{ steps?: Step[] }} props */
export function Steps({ steps }) {
  if (!steps?.length) return html`<p class="faint">No action needed.</p>`;
  return html`<ol class="steps">${steps.map((step, i) => html`<${OneStep} key=${i} ...${step} />`)}</ol>`;
}

/**
 * A branch or a heading is the condition for the steps below it.
 * @param {Step} step
 */
function OneStep({ say, run, branch, heading }) {
  return html`<li class=${branch || heading ? "is-condition" : undefined}><p>${prose(say)}</p>${run && html`<${Command} run=${run} />`}</li>`;
}
