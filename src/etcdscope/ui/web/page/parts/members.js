// The table of members.
import { html, memo, names, useRef } from "../lib/dom.js";
import { count, duration, known, millis, rate, share, size } from "../lib/format.js";
import { link } from "../lib/route.js";
import { HighValues, toneOf } from "./high_values.js";
import { filled } from "./ring.js";
import { Name, Role } from "./sign.js";
import { Num } from "./tip.js";

/** Column: title, tooltip, field, format, the name of its high value. */
const COLUMNS = [
  ["term", "raft term", "term", count],
  ["index", "committed index", "index", count],
  ["lag", "entries behind the highest committed index", "lag", lag],
  ["response", "response time of Status", "answers_in", duration],
  ["fsync p99", "WAL fsync, 99th percentile of 15 s", "wal_fsync_p99", millis, "fsync_p99"],
  ["commit p99", "backend commit, 99th percentile of 15 s", "backend_commit_p99", millis, "commit_p99"],
  ["entries", "committed entries per second", "writes_per_s", rate],
];

function lag(entries) {
  return entries ? `−${count(entries)}` : "0";
}

export const Members = memo(({ cluster, time }) => {
  const ref = useRef(null);
  const members = cluster.members ?? [];
  return html`<div class="table-box" tabindex="0" role="region" aria-label="Members">
    <table class="members" ref=${ref} onKeyDown=${(event) => arrows(event, ref.current)}>
      <thead><tr><th scope="col">member</th><th scope="col">role</th>${COLUMNS.map(([head]) => html`<th scope="col" class="is-number" key=${head}>${head}</th>`)}<th scope="col" class="is-number">database</th></tr></thead>
      <tbody>${members.map((member, i) => html`<${Row} first=${i === 0} key=${member.id} member=${member} cluster=${cluster.key} judged=${cluster.judged_at} time=${time} />`)}</tbody>
    </table>
  </div><${HighValues} members=${cluster.stale ? [] : members} />`;
});

/** Arrow keys move between the numbers; Tab leaves the table. */
function arrows(event, table) {
  const step = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -(COLUMNS.length + 1), ArrowDown: COLUMNS.length + 1 }[event.key];
  if (!step) return;
  const all = [...table.querySelectorAll("button.num")];
  const next = all[all.indexOf(document.activeElement) + step];
  if (!next || !all.includes(document.activeElement)) return;
  event.preventDefault();
  next.focus();
}

function Row({ member, cluster, judged, time, first }) {
  const dead = !member.seen_by_peers && ((member.state && member.state !== "ok") || !member.reachable);
  return html`<tr class=${names(dead && "is-dead")} data-member=${member.id}>
    <th scope="row"><${Name} member=${member} href=${link(["c", cluster, "member", member.id], time)} /></th>
    <td><${Role} member=${member} /></td>
    ${COLUMNS.map(([head, what, field, say, measure], i) => html`<td class="is-number" key=${head} data-head=${head}>
      ${head === "lag" && html`<i class="lag-bar" aria-hidden="true"><i style=${{ width: `${filled(member.lag) * 100}%` }}></i></i>`}
      <${Figure} member=${member} judged=${judged} what=${what} field=${field} say=${say} measure=${measure} entry=${first && i === 0} />
    </td>`)}
    <td class="is-number" data-head="database"><${Quota} member=${member} judged=${judged} /></td>
  </tr>`;
}

function Figure({ member, judged, what, field, say, measure, entry }) {
  const number = member[field];
  const source = member.sources?.[field];
  const text = known(number) ? say(number) : "–";
  const why = known(number) ? "" : (member.why ?? "no data");
  return html`<${Num} text=${text} skipped=${!entry} what=${`${member.name}: ${what}`} source=${source?.source} at=${source && judged ? judged - (source.age ?? 0) : undefined} why=${why} tone=${toneOf([member], measure)} />`;
}

function Quota({ member, judged }) {
  const { db_size: whole, quota } = member;
  const source = member.sources?.quota ?? member.sources?.db_size;
  const part = known(whole) && quota ? ` · ${share(whole / quota)}` : "";
  const text = known(whole) ? `${size(whole)}${part}` : "–";
  const tone = toneOf([member], "quota");
  return html`<${Num} text=${text} skipped what=${`${member.name}: database size${quota ? `, share of the quota of ${size(quota)}` : ""}`} source=${source?.source} at=${source && judged ? judged - (source.age ?? 0) : undefined} tone=${tone} />`;
}

