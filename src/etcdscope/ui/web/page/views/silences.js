// All silences, and the form for a new one.
import { html, useLayoutEffect, useState } from "../lib/dom.js";
import { useDraft } from "../lib/drafts.js";
import { focused } from "../lib/focus.js";
import { when } from "../lib/format.js";
import { link } from "../lib/route.js";
import { createSilence, expireSilence, useSilences } from "../lib/silences.js";
import { ExpireButton } from "../parts/expire.js";
import { LOCAL_ZONE, RecurrenceFields, recurrenceText } from "../parts/recurrence.js";
import { Failed, Loading } from "../parts/states.js";

const DURATIONS = { "15 minutes": 900, "1 hour": 3600, "4 hours": 14400, "12 hours": 43200, "1 day": 86400, "1 week": 604800, Recurring: 0 };
// It is kept only until the page is closed or loaded again.
let writeToken = "";

export function View({ query }) {
  const [version, setVersion] = useState(0);
  const [{ busy, problems = [], locked }, setOutcome] = useState({});
  const { data, error } = useSilences(true, version);

  /** Sends a change and returns whether the agent accepted it. */
  async function change(request, argument) {
    setOutcome({ busy: true, locked });
    try {
      setOutcome({ problems: (await request(argument, writeToken || undefined)).failures });
      setVersion((before) => before + 1);
      return true;
    } catch ({ status, message }) {
      setOutcome({ problems: [status === 401 ? "Wrong token." : message], locked: status === 401 || status === 403 });
      return false;
    }
  }

  const current = data?.silences.filter((one) => one.state !== "expired");
  const expired = data?.silences.filter((one) => one.state === "expired").reverse();
  return html`<div class="wrap silences">
    <h1 class="title">Silences</h1>
    <p class="faint">A silenced incident stays visible, but no receiver is notified. A lost quorum or corrupt data is still reported, unless a matcher names that cause.</p>
    <${Form} key=${query.matchers} given=${query.matchers ?? ""} busy=${busy} locked=${locked} onCreate=${(silence) => change(createSilence, silence)} />
    ${[...new Set([...problems, ...(data?.failures ?? [])])].map((problem) => html`<p class="wrong" role="alert" key=${problem}>${problem}</p>`)}
    ${error && html`<${Failed} error=${error} again=${() => setVersion(version + 1)} />`}
    ${!data && !error && html`<${Loading} what="Loading the silences" />`}
    ${data && html`<section aria-label="Active and pending"><h2>Active and pending</h2>
      ${!current.length && html`<p class="faint">No silences.</p>`}
      <ul>${current.map((one) => html`<${Row} key=${one.id} silence=${one} onExpire=${() => change(expireSilence, one.id)} />`)}</ul>
      ${!data.durable && html`<p class="faint">The agent cannot write a data directory, so a restart loses its silences.</p>`}
    </section>`}
    ${expired?.length > 0 && html`<section aria-label="Expired"><h2>Expired</h2><ul>${expired.map((one) => html`<${Row} key=${one.id} silence=${one} />`)}</ul></section>`}
  </div>`;
}

function Form({ given, busy, locked, onCreate }) {
  const [values, setValues] = useDraft(`silence ${given}`, { matchers: given, comment: "", created_by: "", seconds: 3600, every: "", timezone: LOCAL_ZONE });
  useLayoutEffect(() => setValues((old) => ({ ...old, matchers: old.matchers || given })), []);
  const recurs = !Number(values.seconds);
  const bound = (name) => ({ value: values[name], onInput: ({ target }) => setValues((old) => ({ ...old, [name]: target.value })) });
  const submit = async (event) => {
    event.preventDefault();
    const { seconds, every, timezone, ...common } = values;
    const created = await onCreate({ ...common, matchers: [values.matchers], ...(recurs ? { every, timezone } : { seconds: Number(seconds) }) });
    if (!created) return;
    setValues((now) => (now === values ? { ...now, matchers: "", comment: "" } : now)); // what was typed meanwhile stays
  };
  return html`<form onSubmit=${submit} aria-label="New silence">
    <label class="is-wide">Matchers<input type="text" required spellcheck=${false} autocapitalize="off" placeholder='cluster="prod", member="m2"' ...${bound("matchers")} /></label>
    <label>Duration<select ...${bound("seconds")}>${Object.entries(DURATIONS).map(([name, seconds]) => html`<option key=${name} value=${seconds}>${name}</option>`)}</select></label>
    ${recurs && html`<${RecurrenceFields} bound=${bound} />`}
    <label class="is-wide">Comment<input type="text" required maxlength="2000" ...${bound("comment")} /></label>
    <label>Your name<input type="text" maxlength="200" autocomplete="name" ...${bound("created_by")} /></label>
    ${locked && html`<label class="is-wide">Write token<input type="password" autocomplete="off" ref=${focused} onInput=${({ target }) => (writeToken = target.value.trim())} /></label>`}
    <button class="button is-main" disabled=${busy}>Create silence</button>
  </form>`;
}

function Row({ silence, onExpire }) {
  return html`<li>
    <div>
      <code>${silence.matchers.join(", ")}</code>
      <p>${silence.comment}</p>
      ${silence.recurrence && html`<p>${recurrenceText(silence.recurrence)}${silence.configured && ", set in the configuration file"}</p>`}
      <p class="faint tnum">${silence.state} · ${when(silence.starts_at)} to ${when(silence.ends_at)}${silence.created_by && ` · ${silence.created_by}`}</p>
      ${onExpire && !silence.selects_cluster && html`<p class="wrong">These matchers select none of the clusters.</p>`}
      ${silence.incidents.map((one) => html`<p key=${one.cluster + one.incident}>
        ${one.passes.length ? `Still sent because of ${one.passes.join(", ")}: ` : "Silenced: "}
        <a href=${link(["c", one.cluster, "incident", one.incident])}>${one.summary}</a> <span class="faint">${one.cluster}</span>
      </p>`)}
    </div>
    ${onExpire && !silence.configured && html`<${ExpireButton} silence=${silence} onExpire=${onExpire} />`}
  </li>`;
}
