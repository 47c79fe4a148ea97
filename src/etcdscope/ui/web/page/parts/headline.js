// The verdict on a cluster.
import { html, memo, useMemo, useRef } from "../lib/dom.js";
import { useNow } from "../lib/clock.js";
import { certainty, elapsed, share, unix, when } from "../lib/format.js";
import { link } from "../lib/route.js";
import { ClusterFacts } from "./cluster_facts.js";
import { marginText, Pips } from "./pips.js";
import { prose } from "./prose.js";
import { Level } from "./sign.js";
import { SilenceButton } from "./silence.js";
import { Num } from "./tip.js";

/** The first sentence, and the rest. */
export function sentences(text = "") {
  const end = text.search(/\. (?=\S)/);
  return end < 0 ? [text, ""] : [text.slice(0, end + 1), text.slice(end + 2)];
}

export const Headline = memo(({ cluster, incident, at }) => {
  const [first, rest] = sentences(cluster.headline);
  return html`<section class="headline is-${cluster.level}" aria-label="Verdict">
    <div class="headline-say">
      <h1><${Level} level=${cluster.level} size=${30} /><span>${prose(first)}</span></h1>
      ${rest && html`<p class="headline-rest">${prose(rest)}</p>`}
    </div>
    <${Margin} cluster=${cluster} />
    ${incident && html`<${About} incident=${incident} cluster=${cluster.key} at=${at} />`}
    <${Announced} text=${cluster.headline} news=${`${cluster.level} ${incident?.cause}`} silent=${Boolean(at)} />
  </section>`;
});

/** The verdict of a past second, below the answer about its minutes. */
export const StateThen = memo(({ cluster, incident, at }) => html`<section class="headline is-then" aria-label="Verdict at the selected second">
  <div class="headline-say">
    <h2>At ${when(at)}</h2>
    <p class="then-say"><${Level} level=${cluster.level} /><span>${prose(cluster.headline)}</span></p>
  </div>
  <${Margin} cluster=${cluster} />
  ${incident && html`<${About} incident=${incident} cluster=${cluster.key} at=${at} />`}
</section>`);

export function NoStateThen({ at, why }) {
  return html`<section class="headline is-then" aria-label="Verdict at the selected second">
    <div class="headline-say">
      <h2>At ${when(at)}</h2>
      <p class="then-say"><${Level} level="unknown" /><span>${prose(why)}</span></p>
    </div>
  </section>`;
}

function Margin({ cluster }) {
  return html`<div class="margin" title=${cluster.quorum_say}>
    <span class="margin-label">quorum</span>
    <${Pips} cluster=${cluster} />
    <span class="margin-say"><strong class="tnum">margin ${cluster.margin ?? "?"}</strong>${!/tolerates/i.test(cluster.headline) && html`<span>${marginText(cluster.margin)}</span>`}</span>
    <${ClusterFacts} cluster=${cluster} />
  </div>`;
}

/** Tells screen readers of a change of `news`, but not of every new number in the text. */
export function Announced({ text, news, silent }) {
  const first = useMemo(() => news, []);
  const changed = useRef(false);
  changed.current ||= news !== first;
  const said = useMemo(() => (changed.current && !silent ? text : ""), [news]);
  return html`<p class="unseen" aria-live="polite" aria-atomic="true">${said}</p>`;
}

function About({ incident, cluster, at }) {
  const to = (part) => link(["c", cluster, "incident", incident.incident], { show: part, at });
  const outage = !incident.outage_until && incident.outage_since;
  const since = unix(outage || incident.since);
  return html`<div class="headline-about">
    <p class="headline-facts">
      <${Num} text=${certainty(incident.confidence)} what="confidence" source=${`ranking of causes: ${share(incident.confidence)}`} />
      <span>${outage ? "outage since" : "since"} <span class="tnum">${when(since)}</span> <${Since} since=${since} at=${at} /></span>
      <a class="cause" href=${to("")}>${incident.cause}</a>
    </p>
    ${incident.impact && html`<p class="headline-impact">${prose(incident.impact)}</p>`}
    <p class="headline-do">
      <a class="button is-main" href=${to("runbook")}>What to do</a>
      <a class="button" href=${to("evidence")}>Evidence</a>
      ${!at && html`<${SilenceButton} cluster=${cluster} incident=${incident} />`}
    </p>
  </div>`;
}

function Since({ since, at }) {
  const now = useNow();
  return html`<span class="tnum since">(${elapsed((at ?? now) - since)})</span>`;
}
