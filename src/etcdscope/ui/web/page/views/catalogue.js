// All causes, and their manual pages.
import { html } from "../lib/dom.js";
import { path } from "../lib/api.js";
import { useLoad } from "../lib/load.js";
import { explain, explainLines } from "../lib/pasted.js";
import { ask, link } from "../lib/route.js";
import { Manual } from "../parts/manual.js";
import { prose } from "../parts/prose.js";
import { Empty, Failed, Loading } from "../parts/states.js";

export function View({ params, query }) {
  return params.entry ? html`<${Entry} key=${params.entry} entry=${params.entry} />` : html`<${List} query=${query} />`;
}

function List({ query }) {
  const text = query.q ?? "";
  const { data, error } = useLoad("catalogue");
  if (error) return html`<div class="wrap"><${Failed} error=${error} /></div>`;
  if (!data) return html`<div class="wrap"><${Loading} rows=${7} what="Loading the catalogue" /></div>`;
  const all = data.causes;
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  const shown = all.filter((one) => words.every((word) => `${one.id} ${one.family} ${one.topic} ${one.summary}`.toLowerCase().includes(word)));
  const topics = Object.entries(grouped(shown)).sort(([a], [b]) => a.localeCompare(b));
  return html`<div class="wrap catalogue">
    <h1 class="title">Causes that etcdscope detects<span class="faint tnum"> ${all.length}</span></h1>
    <div class="fleet-tools" role="search"><label class="filter"><span class="unseen">Filter</span><input type="search" value=${text} placeholder="Cause, error, metric or log line" onInput=${(event) => ask({ q: event.target.value }, true)} onPaste=${explainLines} spellcheck=${false} autocomplete="off" /></label>
      <button type="button" class="button" onClick=${() => explain(text)}>Explain</button></div>
    ${!shown.length && html`<${Empty} title="No matching cause.">Errors, log lines, metrics and terms are explained too. Press “Explain”.<//>`}
    ${topics.map(([topic, list]) => html`<section key=${topic} aria-label=${topic}><h2>${topic}</h2>
      <ul class="causes">${list.map((one) => html`<li key=${one.id}><a class="row-link" href=${link(["catalogue", one.id])}><code>${one.id}</code><span>${prose(one.summary)}${one.planned && html`<i class="plan">planned work</i>`}</span></a></li>`)}</ul></section>`)}
  </div>`;
}

function grouped(list) {
  const found = {};
  for (const one of list) (found[one.topic] ??= []).push(one);
  return found;
}

function Entry({ entry }) {
  const { data, error } = useLoad(path(["explain"], { q: entry }));
  if (error) return html`<div class="wrap"><${Failed} error=${error} /><p class="none"><a href="#/catalogue">All causes</a></p></div>`;
  if (!data) return html`<div class="wrap"><${Loading} rows=${7} what="Loading the explanation" /></div>`;
  return html`<div class="wrap catalogue"><${Manual} page=${data} /><p class="back"><a href="#/catalogue">All causes</a></p></div>`;
}
