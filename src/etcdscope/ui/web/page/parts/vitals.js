// The vital signs, each with its evidence or the reason why it is unknown.
/** @import { DataAgreedObject, VitalSign } from "etcdscope/api" */
import { html, memo } from "../lib/dom.js";
import { when } from "../lib/format.js";
import { prose } from "./prose.js";
import { Level } from "./sign.js";

/** @type {Record<string, string>} */
const TITLES = { quorum: "Quorum", voters: "Voters", writes: "Writes", space: "Space", apiservers: "API servers" };

/** @param {{ signs?: VitalSign[], level: string }} props */
function SignList({ signs, level }) {
  if (!signs?.length) return null;
  /** @type {Partial<Record<VitalSign["state"], string>>} */
  const levels = { good: "ok", bad: level === "critical" ? "critical" : "warning" };
  return html`<dl class="vitals" aria-label="Vital signs">
    ${signs.map((sign) => html`<div key=${sign.name} class="vital" data-sign=${sign.name} data-state=${sign.state}>
      <dt><${Level} level=${levels[sign.state]} size=${13} quiet />${TITLES[sign.name] ?? sign.name}<span class="unseen">: ${sign.state}</span></dt>
      <dd>${prose(sign.reason)}</dd>
      ${sign.fix && html`<dd class="vital-fix">${prose(sign.fix)}</dd>`}
    </div>`)}
  </dl>`;
}

export const VitalSigns = memo(SignList);

/** @param {{ agreed?: DataAgreedObject | null }} props */
export function DataAgreed({ agreed }) {
  return agreed ? html`<p class="data-agreed">The members' data last agreed at ${when(agreed.at)}, up to revision ${agreed.revision}.</p>` : null;
}
