// A command with a copy button.
import { html, useRef, useState } from "../lib/dom.js";

const SAID_MS = 1600;
// Characters that fit into a line on a phone.
const LONGEST_WHOLE = 24;

export function Command({ run }) {
  const [done, setDone] = useState("");
  const code = useRef(null);
  const copy = async () => {
    setDone((await copied(run, code.current)) ? "copied" : "press Ctrl+C");
    setTimeout(() => setDone(""), SAID_MS);
  };
  return html`<div class="command">
    <pre><code ref=${code}>${words(run)}</code></pre>
    <button type="button" class="button copy" onClick=${copy} aria-label=${`Copy: ${run}`}>${done || "copy"}</button>
    <span class="unseen" role="status">${done}</span>
  </div>`;
}

/** A line may break between words, and within a long one, but not at the hyphen of a flag. */
const words = (run) => run.split(/(\s+)/).map((word) => (word.includes("-") && word.length <= LONGEST_WHOLE ? html`<span class="whole">${word}</span>` : word));

/** Over plain HTTP there is no clipboard API: select the text instead. */
export async function copied(text, element) {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    getSelection().selectAllChildren(element);
    return document.execCommand("copy");
  }
}
