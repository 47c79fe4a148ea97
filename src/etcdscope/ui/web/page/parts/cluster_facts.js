// The members' versions, and the age of the last good backup.
/** @import { BackupObject, ClusterView, SummaryObject } from "etcdscope/api" */
import { html } from "../lib/dom.js";
import { elapsed, moment, unix } from "../lib/format.js";

/** @typedef {{ cluster: ClusterView | SummaryObject }} Props */

/** @type {Partial<Record<BackupObject["state"], string>>} */
const WITHOUT_TIME = { none: "no good backup", "not-monitored": "backups not monitored" };

/** @param {Props & { name: string }} props */
function Backup({ cluster: { backup, judged_at: now }, name }) {
  if (!backup) return null;
  if (!backup.last_good_at || !now) return html`<span>${WITHOUT_TIME[backup.state] ?? `${name} unknown`}</span>`;
  return html`<span title=${`Last good backup: ${moment(backup.last_good_at)}`}>${name} ${elapsed(now - unix(backup.last_good_at))} ago</span>`;
}

/** @param {Props} props */
export function ClusterFacts({ cluster }) {
  const { versions } = cluster;
  return html`<p class="cluster-facts tnum">
    ${versions.length > 0 && html`<span>etcd ${versions.join(" and ")}</span>`}
    <${Backup} cluster=${cluster} name="last good backup" />
  </p>`;
}

/** @param {Props} props */
export function RowFacts({ cluster }) {
  return html`<span class="row-version tnum"><span>${cluster.versions.join(", ")}</span><${Backup} cluster=${cluster} name="backup" /></span>`;
}
