// The steps of a runbook: what to do now, how to see that it worked, and alternatives.
/** @import { StepObject } from "etcdscope/api" */
import { html } from "../lib/dom.js";
import { Command } from "./copy.js";
import { prose } from "./prose.js";

/** @param {{ steps?: StepObject[] }} props */
export function Steps({ steps }) {
  if (!steps?.length) return html`<p class="faint">No action needed.</p>`;
  const next = steps.filter((step) => !step.alternative && !step.verifies);
  const checks = steps.filter((step) => step.verifies);
  return html`<div class="runbook">
    <${List} steps=${next} />
    ${checks.map((step) => html`<div key=${step.say} class="verification"><${Instruction} ...${step} /></div>`)}
    ${[...alternatives(steps)].map(([title, group]) => html`<details key=${title} class="alternative">
      <summary>${prose(title.replace(/:$/, "."))}</summary>
      <${List} steps=${group} />
    </details>`)}
  </div>`;
}

/**
 * Return the steps of each alternative by its title, without the heading that repeats the title.
 * @param {StepObject[]} steps
 */
function alternatives(steps) {
  /** @type {Map<string, StepObject[]>} */
  const groups = new Map();
  for (const step of steps) {
    const title = step.alternative;
    if (!title || (step.heading && step.say === title)) continue;
    groups.set(title, [...(groups.get(title) ?? []), step]);
  }
  return groups;
}

/**
 * A branch or a heading is the condition for the steps below it.
 * @param {{ steps: StepObject[] }} props
 */
function List({ steps }) {
  return html`<ol class="steps">${steps.map((step, i) => html`<li key=${i} class=${step.branch || step.heading ? "is-condition" : undefined}><${Instruction} ...${step} /></li>`)}</ol>`;
}

/** @param {StepObject} step */
function Instruction({ say, run }) {
  return html`<p>${prose(say)}</p>${run && html`<${Command} run=${run} />`}`;
}
