// A manual page, or the answer to a pasted text.
import { html } from "../lib/dom.js";
import { Cause } from "./evidence.js";
import { prose } from "./prose.js";
import { Steps } from "./steps.js";

const TITLES = [
  ["needs", "Needs"],
  ["used_by", "Used by"],
  ["see", "See also"],
];
const CAUSES = [
  ["explains", "Can cause"],
  ["explained_by", "Caused by"],
  ["causes", "Caused by"],
];

export function Manual({ page, heading = "h1" }) {
  const diagnosis = page.kind === "trouble"; // what is wrong and what to do come first
  const { "Runs in": place, Commands: assumed = place, ...facts } = page.facts ?? {};
  const steps = page.runbook?.length > 0 && html`<section><h2>What to do</h2>${assumed && html`<p class="faint">${prose(assumed)}</p>`}<${Steps} steps=${page.runbook} /></section>`;
  return html`<article class="manual">
    <p class="faint">${[page.kind === "word" ? "term" : page.kind, page.family].filter(Boolean).join(" · ")}</p>
    <${heading} class="title"><code>${page.name}</code><//>
    <p class="lead">${prose(page.says)}</p>
    ${page.lines?.length > 0 && html`<section><h2>The lines that show it</h2>${page.lines.map((line) => html`<p key=${line}><code>${line}</code></p>`)}</section>`}
    ${page.because?.length > 0 && html`<section><h2>Why it happens</h2><ol class="because">${page.because.map((say) => html`<li key=${say}>${prose(say)}</li>`)}</ol></section>`}
    ${diagnosis && steps}
    <dl class="manual-facts">
      ${Object.entries(facts).map(([title, say]) => html`<div key=${title}><dt>${title}</dt><dd>${prose(say)}</dd></div>`)}
      ${page.isnt && html`<div><dt>Is not</dt><dd>${prose(page.isnt)}</dd></div>`}
      ${page.impact && html`<div><dt>Impact</dt><dd>${prose(page.impact)}</dd></div>`}
      ${page.cause && page.cause !== page.name && html`<div><dt>Cause id</dt><dd class="effects"><${Cause} id=${page.cause} /></dd></div>`}
      ${CAUSES.filter(([name]) => page[name]?.length).map(([name, title]) => html`<div key=${name}><dt>${name === "causes" && page.kind === "word" ? "Incidents" : title}</dt><dd class="effects">${page[name].map((id) => html`<${Cause} key=${id} id=${id} />`)}</dd></div>`)}
      ${TITLES.filter(([name]) => page[name]?.length).map(([name, title]) => html`<div key=${name}><dt>${title}</dt><dd>${page[name].join(", ")}</dd></div>`)}
    </dl>
    ${Object.keys(page.instead ?? {}).length > 0 && html`<section><h2>Look-alikes</h2><dl class="manual-facts">${Object.entries(page.instead).map(([id, say]) => html`<div key=${id}><dt>${page.kind !== "cause" ? id : html`<${Cause} id=${id} />`}</dt><dd>${prose(say)}</dd></div>`)}</dl></section>`}
    ${!diagnosis && steps}
  </article>`;
}
