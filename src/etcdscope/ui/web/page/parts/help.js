import { html } from "../lib/dom.js";
import { HELP } from "../lib/keys.js";
import { useStore } from "../lib/store.js";
import { Dialog } from "./dialog.js";
import { Level } from "./sign.js";

const agentOf = (state) => state.agent;

export function Help({ onClose }) {
  const agent = useStore(agentOf);
  return html`<${Dialog} label="Help" kind="help" onClose=${onClose}>
    <h2>Keys</h2>
    <dl class="keys">
      ${HELP.map(([key, does]) => html`<div key=${key}><dt>${key.split(" / ").map((one, i) => html`${i ? " " : ""}<kbd>${one}</kbd>`)}</dt><dd>${does}</dd></div>`)}
    </dl>
    <h2>Symbols</h2>
    <ul class="signs">
      ${[["ok", "no fault found"], ["info", "info"], ["warning", "degraded"], ["critical", "critical: act now"], ["unknown", "unknown"]].map(
        ([level, text]) => html`<li key=${level}><${Level} level=${level} quiet />${text}</li>`,
      )}
    </ul>
    <p class="faint">Hover over a number to see its source and age. Click a chart to enlarge it, drag over it to zoom, double-click to reset.</p>
    <p class="faint"><a href="#/catalogue" onClick=${onClose}>All causes</a> · <a href="#/explain" onClick=${onClose}>Explain a log</a> · <a href="#/benchmarks" onClick=${onClose}>Benchmarks</a>${agent?.version && ` · etcdscope ${agent.version}`}</p>
    <button type="button" class="button" onClick=${onClose}>Close</button>
  <//>`;
}
