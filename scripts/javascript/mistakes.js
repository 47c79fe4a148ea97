// Deliberate mistakes, which the checks must report.
/** @import { VitalSign } from "etcdscope/api" */
import { html } from "../../src/etcdscope/ui/web/page/lib/dom.js";

/** @param {{ sign: VitalSign }} props */
export function Reason({ sign }) {
  return sign.state === "fine" ? null : html`<p>${sign.reasons}</p>`;
}

export function show(element) {
  element.innerHTML = memberName;
}
