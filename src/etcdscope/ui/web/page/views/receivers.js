// The receivers, and whether they accept notifications.
import { html } from "../lib/dom.js";
import { plural, when } from "../lib/format.js";
import { useLoad } from "../lib/load.js";
import { Level } from "../parts/sign.js";
import { Empty, Failed, Loading } from "../parts/states.js";

const RELOAD_SECONDS = 5;
const fails = (receiver) => receiver.failing_since !== null;

export function View() {
  const { data, error } = useLoad("receivers", { every: RELOAD_SECONDS });
  if (error) return html`<div class="wrap"><${Failed} error=${error} /></div>`;
  if (!data) return html`<div class="wrap"><${Loading} rows=${4} what="Loading the receivers" /></div>`;
  const receivers = [...data.receivers].sort((a, b) => fails(b) - fails(a));
  if (!receivers.length && !data.failures.length) {
    return html`<div class="wrap"><${Empty} title="This agent notifies nobody.">Add a receiver, for example with <code>etcdscope serve --slack-file FILE</code>.<//></div>`;
  }
  return html`<div class="wrap receivers">
    <h1 class="title">Receivers<span class="faint tnum"> ${receivers.filter(fails).length} of ${receivers.length} failing</span></h1>
    ${data.failures.map((failure) => html`<p key=${failure} class="failure" role="alert">This list is incomplete. ${failure}</p>`)}
    <ul class="deliveries" aria-label="Receivers">${receivers.map((one) => html`<${Row} key=${`${one.agent} ${one.name}`} receiver=${one} />`)}</ul>
    <p class="faint">To send each one a test message, run <code>etcdscope receivers test --config FILE</code>.</p>
  </div>`;
}

function Row({ receiver }) {
  const [level, state] = stateOf(receiver);
  return html`<li>
    <${Level} level=${level} quiet />
    <div>
      <b>${receiver.name}</b>${receiver.agent && html`<span class="faint"> on ${receiver.agent}</span>`}
      <p class="faint">${routeOf(receiver)}</p>
    </div>
    <div>
      <p class="tnum">${state}</p>
      ${receiver.last_error && html`<p class=${fails(receiver) ? "failure" : "faint"}>${!fails(receiver) && "Earlier error: "}${receiver.last_error}</p>`}
      ${receiver.delivered + receiver.pending + receiver.dropped > 0 && html`<p class="faint tnum">${plural(receiver.delivered, "event")} delivered · ${receiver.pending} waiting · ${receiver.dropped} dropped</p>`}
    </div>
  </li>`;
}

function stateOf(receiver) {
  if (fails(receiver)) return ["critical", `Failing since ${when(receiver.failing_since)}`];
  if (receiver.delivered_at) return ["ok", `Last delivery at ${when(receiver.delivered_at)}`];
  return ["unknown", "Nothing was sent since the agent started"];
}

function routeOf(receiver) {
  if (receiver.removed) return "no longer configured; gets the ends of its open incidents";
  if (!receiver.gets_incidents) return "gets no incidents";
  return receiver.matchers.length ? html`<code>${receiver.matchers.join(", ")}</code>` : "all clusters";
}
