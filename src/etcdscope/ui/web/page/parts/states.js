// Loading, empty and error states.
import { html, useState } from "../lib/dom.js";
import { token } from "../lib/api.js";
import { focused } from "../lib/focus.js";
import { retry, start } from "../lib/feed.js";
import { prose } from "./prose.js";
import { Level } from "./sign.js";

/** Grey placeholder lines; screen readers get `what`. */
export function Loading({ rows = 4, what = "Loading" }) {
  return html`<div class="loading" role="status">
    <span class="unseen">${what}</span>
    ${Array.from({ length: rows }, (_, i) => html`<span class="bone bone-${i % 4}" key=${i}></span>`)}
  </div>`;
}

export function Empty({ title, children, level }) {
  return html`<div class="state">
    ${level && html`<${Level} level=${level} size=${28} quiet />`}
    <h2>${title}</h2>
    <p>${children}</p>
  </div>`;
}

export function Failed({ error, again = retry }) {
  const title = error.status === 404 ? "Not found." : "Loading failed.";
  return html`<div class="state" role="alert">
    <${Level} level=${error.status === 404 ? "unknown" : "warning"} size=${28} quiet />
    <h2>${title}</h2>
    <p>${prose(error.message)}</p>
    <button type="button" class="button" onClick=${again}>Try again</button>
  </div>`;
}

/** The form for the agent's token, stored for this tab or for this browser. */
export function AskToken({ refused }) {
  const [keep, setKeep] = useState(false);
  const [text, setText] = useState("");
  const send = (event) => {
    event.preventDefault();
    token.set(text.trim(), keep);
    start();
  };
  return html`<div class="state">
    <svg width="28" height="28" viewBox="0 0 16 16" class="lock" aria-hidden="true">
      <rect x="3" y="7" width="10" height="7.5" rx="1.5" /><path d="M5 7V5a3 3 0 0 1 6 0v2" />
    </svg>
    <h1>This agent requires a token.</h1>
    <p>It is in the file of <code>etcdscope serve --token-file</code>, or in the agent's environment variable <code>ETCDSCOPE_TOKEN</code>.</p>
    <form class="token" onSubmit=${send}>
      <label>Token<input type="password" ref=${focused} autocomplete="off" spellcheck=${false} value=${text} onInput=${(e) => setText(e.target.value)} /></label>
      <label class="check"><input type="checkbox" checked=${keep} onChange=${(e) => setKeep(e.target.checked)} />Remember it in this browser</label>
      ${refused && html`<p class="wrong" role="alert">Wrong token.</p>`}
      <button class="button is-main" disabled=${!text.trim()}>Open</button>
    </form>
  </div>`;
}
