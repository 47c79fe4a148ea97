// The timeline of an incident: its real changes, and when people were notified.
/** @import { MomentObject, NotificationObject } from "etcdscope/api" */
import { html } from "../lib/dom.js";
import { clock, zone } from "../lib/format.js";
import { prose } from "./prose.js";

/** @param {{ story: MomentObject[], sent: NotificationObject[] }} props */
export function Timeline({ story, sent }) {
  const moments = [...story.filter((moment) => !moment.restates), ...notified(sent)].sort((a, b) => a.at - b.at);
  return html`<section aria-labelledby="h-story"><h2 id="h-story">Timeline<span class="faint"> ${zone(moments[0]?.at)}</span></h2>
    <ol class="story">${moments.map((moment, i) => html`<li key=${i} class=${`is-${moment.event}`}>
      <time class="tnum" dateTime=${new Date(moment.at * 1000).toISOString()}>${clock(moment.at)}</time>
      <i aria-hidden="true"></i>
      <p>${prose(moment.say)}</p>
    </li>`)}</ol>
  </section>`;
}

/** @param {NotificationObject[]} sent */
function notified(sent) {
  return sent.flatMap(({ receiver, notified_at: at }) => (at ? [{ at, event: "notified", say: `A message was sent to ${receiver}.` }] : []));
}
