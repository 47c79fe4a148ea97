// Evidence for and against a cause, with its sources.
import { html } from "../lib/dom.js";
import { link } from "../lib/route.js";
import { prose } from "./prose.js";

/** `list`: evidence, each with its `text` from the agent. */
export function Evidence({ list }) {
  if (!list?.length) return null;
  return html`<ul class="evidence">${list.map((one, i) => html`<${Fact} key=${i} fact=${one} />`)}</ul>`;
}

function Fact({ fact }) {
  return html`<li class=${fact.for ? "is-for" : "is-against"}>
    <svg width="14" height="14" viewBox="0 0 14 14" role="img" aria-label=${fact.for ? "for" : "against"}><circle cx="7" cy="7" r="6" /><path d=${fact.for ? "M4 7h6M7 4v6" : "M4 7h6"} /></svg>
    <span>
      <span class="fact-say tnum">${prose(fact.text)}</span>
      <span class="fact-from">${fact.source}</span>
    </span>
  </li>`;
}

/** A cause id with a link to its manual page. */
export const Cause = ({ id }) => html`<a class="cause" href=${link(["catalogue", id])}>${id}</a>`;
