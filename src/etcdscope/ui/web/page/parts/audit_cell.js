// A cluster's audit in a row of the fleet: the section that needs attention most.
/** @import { AuditSection, SummaryObject } from "etcdscope/api" */
import { html } from "../lib/dom.js";
import { link } from "../lib/route.js";
import { Level } from "./sign.js";

/** @type {Record<AuditSection["level"], string>} */
export const SIGNS = { danger: "critical", advice: "warning", unknown: "unknown", fine: "ok" };

/** @param {AuditSection} section */
export const titleOf = ({ id }) => id[0].toUpperCase() + id.slice(1);

/** @param {{ cluster: SummaryObject }} props */
export function AuditCell({ cluster }) {
  const sections = cluster.level === "unknown" ? [] : cluster.audit;
  if (!sections.length) return html`<span class="row-audit faint">–</span>`;
  const due = ["danger", "advice"].flatMap((level) => sections.filter((one) => one.level === level));
  const whole = sections.some((one) => one.id === "security");
  const details = [...sections.map((one) => `${titleOf(one)}: ${one.summary}`), ...(whole ? [] : ["Security: open the audit to check it."])];
  const nothing = whole ? "no advice" : "no advice yet";
  return html`<a class="row-audit" href=${link(["c", cluster.key, "audit"])} title=${details.join("\n")}>
    <span class="unseen">Audit: </span><${Level} level=${due.length ? SIGNS[due[0].level] : whole ? "ok" : "unknown"} size=${13} />
    ${due.length ? titleOf(due[0]) : nothing}${due.length > 1 && html`<span class="faint tnum">+${due.length - 1}</span>`}
  </a>`;
}
