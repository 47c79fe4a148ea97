// The button that silences an open incident, or says until when it is silenced.
import { html } from "../lib/dom.js";
import { when } from "../lib/format.js";
import { link } from "../lib/route.js";
import { matchersOf, silenceOf, useSilences } from "../lib/silences.js";

export function SilenceButton({ cluster, incident }) {
  const silence = silenceOf(useSilences().data, cluster, incident.incident);
  if (silence) return html`<a class="button" href="#/silences" title=${silence.comment}>Silenced until ${when(silence.ends_at)}</a>`;
  return html`<a class="button" href=${link(["silences"], { matchers: matchersOf(cluster, incident) })}>Silence</a>`;
}
