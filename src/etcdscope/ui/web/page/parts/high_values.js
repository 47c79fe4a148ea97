// Numbers above their threshold. The agent decides their colour, and says why one is no incident.
/** @import { ChipObject, HighValue } from "etcdscope/api" */
import { html } from "../lib/dom.js";
import { Level } from "./sign.js";

/** @type {Record<HighValue["level"], string>} */
const TONES = { ok: "is-high", warning: "is-warning", critical: "is-critical" };

/**
 * The class of a number: the worst that one of these members has for it.
 * @param {Pick<ChipObject, "high_values">[]} members
 * @param {HighValue["measure"]} measure
 */
export function toneOf(members, measure) {
  const levels = members.flatMap((member) => member.high_values ?? []).filter((one) => one.measure === measure).map((one) => one.level);
  const worst = /** @type {const} */ (["critical", "warning", "ok"]).find((level) => levels.includes(level));
  return worst ? TONES[worst] : "";
}

/** @param {{ members: Pick<ChipObject, "high_values">[] }} props */
export function HighValues({ members }) {
  const sentences = members.flatMap((member) => member.high_values ?? []).flatMap((one) => one.say || []);
  if (!sentences.length) return null;
  return html`<ul class="high-values" aria-label="High values">
    ${sentences.map((say) => html`<li key=${say}><${Level} level="info" size=${13} quiet /><span>${say}</span></li>`)}
  </ul>`;
}
