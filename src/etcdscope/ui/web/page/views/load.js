// Who writes, and what changed: etcd's history by writer, minute and key.
import { html, useEffect, useState } from "../lib/dom.js";
import { path } from "../lib/api.js";
import { count, minute, plural, rate, share, size, unix, when } from "../lib/format.js";
import { useLoad } from "../lib/load.js";
import { ask, link } from "../lib/route.js";
import { Command } from "../parts/copy.js";
import { Level } from "../parts/sign.js";
import { Sortable } from "../parts/sortable.js";
import { Empty, Failed, Loading } from "../parts/states.js";

const SPANS = [[60, "1 min"], [300, "5 min"], [600, "10 min"], [3600, "1 h"]];
const USUAL_SPAN = 600;
const REFRESH_SECONDS = 5;
const TYPING_MS = 300;

export function View({ params, query }) {
  const last = SPANS.find(([seconds]) => seconds === Number(query.last))?.[0] ?? USUAL_SPAN;
  // Objects have whole seconds, so a minute ends just before the next one.
  const period = query.minute ? { since: query.minute, until: Number(query.minute) + 59.999 } : { last };
  const at = Number(query.at) || null;
  // A past time is loaded again only until it is complete.
  const every = (found) => (at && (found.error?.status === 404 || found.data?.complete) ? 0 : REFRESH_SECONDS);
  const { data, error, loading } = useLoad(path(["clusters", params.cluster, "changes"], { ...period, at, prefix: query.prefix }), { every });
  const to = (changes) => link(["c", params.cluster, "load"], { ...query, ...changes });
  const waiting = !data || (!data.complete && !data.to_revision);
  return html`<div class="wrap registry load" aria-busy=${loading}>
    ${error ? html`<${NoChanges} error=${error} at=${at} />` : waiting ? html`<${Loading} rows=${2} what="Reading etcd's history" />` : html`<${Head} data=${data} />`}
    <${Tools} key="tools" query=${query} last=${last} />
    ${!error && !waiting && html`
      ${data.rows.length > 0 && html`<${Writers} data=${data} to=${to} />`}
      ${data.bursts.length > 0 && html`<${Deleted} bursts=${data.bursts} />`}
      ${!query.minute && data.minutes.length > 0 && html`<${Minutes} minutes=${data.minutes} to=${to} at=${at} />`}
      ${data.keys.length > 0 && html`<${Keys} keys=${data.keys} />`}`}
  </div>`;
}

function NoChanges({ error, at }) {
  if (!at || error.status !== 404) return html`<${Failed} error=${error} />`;
  return html`<${Empty} title=${`No writers are known for ${when(at)}.`} level="unknown">${error.message}<//>`;
}

function Head({ data }) {
  const notes = data.notes;
  const period = data.since && data.until ? `, from ${when(data.since)} to ${when(data.until)}` : "";
  const revisions = data.to_revision > data.from_revision ? `Revisions ${count(data.from_revision + 1)} to ${count(data.to_revision)}. ` : "";
  return html`<header class="registry-head"><h1 class="title">${data.headline}</h1>
    <p class="faint tnum">${plural(data.writes, "write")} of ${size(data.bytes)} and ${plural(data.deletions, "deletion")}${period}. ${revisions}${data.oldest_revision > 1 && `The history up to revision ${count(data.oldest_revision)} is compacted.`}</p>
    ${notes.length > 0 && html`<ul class="remarks">${notes.map((note) => html`<li key=${note}><${Level} level="info" size=${13} quiet />${note}</li>`)}</ul>`}
  </header>`;
}

function Tools({ query, last }) {
  const prefix = query.prefix ?? "";
  const [text, setText] = useState(prefix);
  useEffect(() => setText(prefix), [prefix]);
  useEffect(() => {
    const timer = text !== prefix && setTimeout(() => ask({ prefix: text }, true), TYPING_MS);
    return () => clearTimeout(timer);
  }, [text]);
  const choice = (name, here, changes) => html`<button type="button" key=${name} class=${here ? "span is-here" : "span"} aria-pressed=${here} onClick=${() => ask(changes)}>${name}</button>`;
  return html`<div class="fleet-tools">
    <label class="filter"><span class="unseen">Key prefix</span><input type="search" value=${text} onInput=${(event) => setText(event.target.value)} placeholder="Key prefix, such as /registry/configmaps/" spellcheck=${false} autocomplete="off" autocapitalize="off" /></label>
    <div class="spans" role="group" aria-label="Period">
      ${query.minute && choice(minute(Number(query.minute)), true, {})}
      ${SPANS.map(([seconds, name]) => choice(name, !query.minute && seconds === last, { minute: null, last: seconds === USUAL_SPAN ? null : seconds }))}
    </div>
  </div>`;
}

const writer = (name) => name || html`<span class="faint">unknown</span>`;
const time = (at) => (at ? when(at) : "–");
const amount = (number) => (number ? count(number) : "–");

function Written({ bytes, of }) {
  const part = bytes / (of || 1);
  return html`<span class="load-share" title=${share(part)}>${size(bytes)}<i class="bar-track"><i class="bar-in" style=${{ width: `${part * 100}%` }}></i></i></span>`;
}

function Writers({ data, to }) {
  const columns = [
    ["writer", "writer", writer],
    ["what", "what", (what, row) => (row.prefix ? html`<a href=${to({ prefix: row.prefix })}>${what}</a>` : what)],
    ["written", "bytes", (bytes) => html`<${Written} bytes=${bytes} of=${data.bytes} />`, true],
    ["deleted", "deletions", amount, true],
    ["keys", "keys", count, true],
    ["writes", "writes", amount, true],
    ["rate", "per_second", (number) => (number ? rate(number) : "–"), true],
    ["last change", "last_at", time, true],
  ];
  return html`<section aria-labelledby="h-writers"><h2 id="h-writers">Who writes</h2>
    <${Sortable} rows=${data.rows} by="bytes" label="Writers" keyOf=${(row) => `${row.writer} ${row.what} ${row.prefix}`} columns=${columns} most=${10} /></section>`;
}

function Deleted({ bursts }) {
  return html`<section aria-labelledby="h-deleted"><h2 id="h-deleted">Deleted</h2>
    <ul class="load-bursts">${[...bursts].reverse().map((burst) => html`<li key=${burst.from_revision}>
      <p><strong>${burst.what}</strong> <span class="faint tnum">${burst.at && `at about ${when(burst.at)}, `}after revision ${burst.from_revision}</span></p>
      ${burst.command && html`<${Command} run=${burst.command} />`}
    </li>`)}</ul></section>`;
}

function Minutes({ minutes, to, at: past }) {
  const [newest, most] = [unix(minutes.at(-1).at), Math.max(...minutes.map((one) => one.bytes))];
  const age = (at) => Math.floor((Math.max(past ?? Date.now() / 1000, newest) - unix(at)) / 60);
  const columns = [
    ["minute", "at", (at) => html`<a href=${to({ minute: unix(at) })}>${minute(at)}</a> <span class="faint load-age">${age(at) ? `${age(at)} min ${past ? "before" : "ago"}` : past ? "then" : "now"}</span>`],
    ["most bytes", "what", (what, row) => html`${writer(row.writer)}: ${what}`],
    ["written", "bytes", (bytes) => html`<${Written} bytes=${bytes} of=${most} />`, true],
    ["deleted", "deletions", amount, true],
    ["writes", "writes", amount, true],
  ];
  return html`<section aria-labelledby="h-minutes"><h2 id="h-minutes">What changed when</h2>
    <${Sortable} rows=${minutes} by="at" label="Minutes" keyOf=${(row) => row.at} columns=${columns} most=${11} /></section>`;
}

const KEY_COLUMNS = [
  ["key", "key", (key) => html`<code>${key}</code>`],
  ["writer", "writers", (names) => writer(names.join(", "))],
  ["written", "bytes", size, true],
  ["deleted", "deletions", amount, true],
  ["writes", "writes", amount, true],
  ["last change", "last_at", time, true],
];

function Keys({ keys }) {
  return html`<section aria-labelledby="h-keys" class="load-keys"><h2 id="h-keys">Keys</h2>
    <${Sortable} rows=${keys} by="bytes" label="Changed keys" keyOf=${(row) => row.key} columns=${KEY_COLUMNS} most=${10} /></section>`;
}
