// A box for a log, an error or etcdctl's output, and the cause behind it.
/** @import { CatalogueObject, ExplainObject } from "etcdscope/api" */
/** @import { Loaded } from "../lib/loader.js" */
import { ask, path } from "../lib/api.js";
import { html, useLayoutEffect, useMemo } from "../lib/dom.js";
import { useDraft } from "../lib/drafts.js";
import { useLoad } from "../lib/load.js";
import { takePasted } from "../lib/pasted.js";
import { Manual } from "../parts/manual.js";
import { Failed, Loading } from "../parts/states.js";

const MOST_BYTES = 1024 * 1024; // of a request
let questions = 0;

/** @param {{ query: Record<string, string> }} props */
export function View({ query }) {
  const [text, setText] = useDraft("explain text", "");
  const [sent, setSent] = useDraft("explain sent", "");
  const [place, setPlace] = useDraft("explain place", "");
  /** @type {Loaded<CatalogueObject>} */
  const catalogue = useLoad("catalogue");
  const { body, number } = useMemo(() => ({ body: new Blob([sent]), number: ++questions }), [sent, place]);

  /** @param {AbortSignal} signal */
  async function send(signal) {
    const options = { method: "POST", body: body.slice(-MOST_BYTES, undefined, "application/octet-stream"), signal };
    return (await ask(path(["diagnosis"], { runs_in: place || null }), /** @type {{}} */ (options))).json();
  }
  /** @type {Loaded<ExplainObject>} */
  const { data: page, error, loading } = useLoad(sent.trim() ? `diagnosis ${number}` : null, { send, costly: true });

  /** @param {string} what */
  function explain(what) {
    setText(what);
    setSent(what);
  }
  useLayoutEffect(() => {
    const pasted = takePasted();
    if (pasted) explain(pasted);
  }, [query.text]);

  /** @param {{ target: HTMLSelectElement }} event */
  function placed({ target }) {
    setPlace(target.value);
    explain(text);
  }
  /** @param {{ inputType: string, target: HTMLTextAreaElement }} event */
  const typed = ({ inputType, target }) => (inputType === "insertFromPaste" ? explain : setText)(target.value);
  return html`<div class="wrap catalogue">
    <h1 class="title">Explain a log or an error</h1>
    <div class="paste">
      <textarea rows="7" wrap="off" aria-label="Text to explain" spellcheck=${false} value=${text} onInput=${typed}
        placeholder="Paste a log, an error, an alert or the output of etcdctl"></textarea>
      <button type="button" class="button is-main" disabled=${!text.trim()} onClick=${() => explain(text)}>Explain</button>
      <label class="group">Commands for
        <select value=${place} onChange=${placed}>
          <option value="">what the text shows</option>${catalogue.data?.places?.map((name) => html`<option key=${name} value=${name}>${name}</option>`)}
        </select></label>
      <p class="faint">${body.size > MOST_BYTES ? "Only the last megabyte was read. The command etcdscope explain reads any length." : "Only this agent reads the text, and does not keep it."}</p>
    </div>
    <div aria-live="polite">
      ${sent.trim() && loading && html`<${Loading} what="Reading the text" />`}
      ${error && html`<${Failed} error=${error} />`}
      ${page && html`<${Manual} page=${page} heading="h2" />`}
    </div>
  </div>`;
}
