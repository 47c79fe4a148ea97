// The audit of a cluster: the same sections as `etcdscope audit`.
import { html } from "../lib/dom.js";
import { path } from "../lib/api.js";
import { plural, when } from "../lib/format.js";
import { useLoad } from "../lib/load.js";
import { SIGNS, titleOf } from "../parts/audit_cell.js";
import { prose } from "../parts/prose.js";
import { Level } from "../parts/sign.js";
import { Failed, Loading } from "../parts/states.js";

const STATUS_SIGNS = { fail: "critical", unknown: "unknown", pass: "ok" };
const isDue = (line) => line.level === "danger" || line.level === "advice";

export function View({ params }) {
  const { data, error, loading } = useLoad(path(["clusters", params.cluster, "audit"]));
  if (error) return html`<div class="wrap"><${Failed} error=${error} /></div>`;
  if (loading) return html`<div class="wrap"><${Loading} rows=${7} what="Auditing the cluster" /></div>`;
  const { sections } = data;
  const level = levelOf(data, sections);
  const [answer, ...reason] = data.headline.split(/(?<=\.) /);
  const inSections = new Set(sections.flatMap((section) => section.lines.map((line) => line.id)));
  const rules = grouped(data.checks.filter((check) => !inSections.has(check.id)), (check) => check.id);
  return html`<div class="wrap audit">
    <section class=${`headline is-${level}`} aria-label="Result">
      <div class="headline-say"><h1><${Level} level=${level} size=${30} /><span>${prose(answer)}</span></h1>
      ${reason.length > 0 && html`<p class="headline-rest">${prose(reason.join(" "))}</p>`}</div>
    </section>
    ${sections.map((section) => html`<section key=${section.id} class="audit-section" aria-labelledby=${`h-${section.id}`}>
      <h2 id=${`h-${section.id}`}>${titleOf(section)}</h2>
      <div>${section.id === "security" ? html`<${Security} section=${section} rules=${rules} edition=${data.cis_edition} />` : html`<${Lines} section=${section} />`}</div>
    </section>`)}
    <p class="faint">As of ${when(data.at)}. The command <code>etcdscope audit</code> has the same checks.</p>
    ${data.notes.map((note) => html`<p key=${note} class="faint">${prose(note)}</p>`)}
    ${data.skipped.length > 0 && html`<p class="faint">Skipped: ${data.skipped.join(", ")}.</p>`}
  </div>`;
}

function levelOf({ status, complete }, sections) {
  if (status === "fail") return "critical";
  if (!complete) return "unknown";
  return sections.some(isDue) ? "warning" : "ok";
}

/** What to do, the worst first. What is fine or was not seen takes one line. */
function Lines({ section }) {
  const due = section.lines.filter(isDue);
  const rest = section.lines.filter((line) => !isDue(line));
  const unseen = rest.filter((line) => line.level === "unknown").length;
  const counts = [rest.length > unseen && `${rest.length - unseen} fine`, unseen && `${unseen} not seen`].filter(Boolean).join(", ");
  return html`${due.length ? due.map((line) => html`<${Line} key=${line.value} line=${line} />`) : html`<${Line} line=${{ level: section.level, value: section.summary }} />`}
    ${section.how_to_change && html`<p class="audit-more faint">${prose(section.how_to_change)}</p>`}
    ${rest.length > (section.level === "unknown" && !rest[0]?.change ? 1 : 0) && html`<details class="audit-more"><summary class="faint">${counts}</summary>
      ${rest.map((line) => html`<${Line} key=${line.value} line=${line.level === "unknown" ? { ...line, value: `Not seen: ${line.value}.` } : line} />`)}
    </details>`}`;
}

function Line({ line }) {
  return html`<div class="audit-line"><${Level} level=${SIGNS[line.level]} size=${15} /><div>
    <p>${prose(line.value)} <span class="faint">${prose(line.basis ?? "")} ${line.id && html`<code>${line.id}</code>`}</span></p>
    ${line.change && html`<p class=${isDue(line) ? "audit-change" : "faint"}>${prose(line.change)}</p>`}
  </div></div>`;
}

function Security({ section, rules, edition }) {
  const fails = (checks) => checks.some((check) => check.status === "fail");
  const shown = (list) => list.map((checks) => html`<${Rule} key=${checks[0].id} checks=${checks} />`);
  const rest = rules.filter((checks) => !fails(checks));
  return html`<${Line} line=${{ level: section.level, value: section.summary, basis: `Numbers refer to the CIS Kubernetes Benchmark ${edition}.` }} />
    <div class="audit-more">${shown(rules.filter(fails))}</div>
    ${rest.length > 0 && html`<details class="audit-more"><summary class="faint">${plural(rest.length, "other check")}</summary>${shown(rest)}</details>`}`;
}

function Rule({ checks }) {
  const worst = Object.keys(STATUS_SIGNS).map((status) => checks.find((check) => check.status === status)).find(Boolean);
  return html`<details class="audit-rule" open=${worst.status !== "pass"}>
    <summary><${Level} level=${STATUS_SIGNS[worst.status]} size=${13} quiet /> <b>${worst.status}</b> ${worst.title} <span class="faint">${worst.id}${worst.cis && `, CIS ${worst.cis}`}</span></summary>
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
