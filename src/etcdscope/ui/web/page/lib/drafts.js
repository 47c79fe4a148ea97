// Keeps what somebody has typed while they look at another view.
import { useState } from "./dom.js";

const STORED = "etcdscope.drafts";

// A pasted log may hold secrets, so drafts are stored only while the page loads itself again.
/** @type {Record<string, unknown>} */
const drafts = JSON.parse(sessionStorage.getItem(STORED) ?? "{}");
sessionStorage.removeItem(STORED);

/**
 * Like `useState`, but the value outlasts the component.
 * @template T
 * @param {string} name
 * @param {T} initial
 * @returns {[T, (value: T | ((before: T) => T)) => void]}
 */
export function useDraft(name, initial) {
  const [, redraw] = useState(null);
  const read = () => /** @type {T} */ (drafts[name] ?? initial);
  return [
    read(),
    (value) => {
      drafts[name] = value instanceof Function ? value(read()) : value;
      redraw({});
    },
  ];
}

export function reloadPage() {
  try {
    sessionStorage.setItem(STORED, JSON.stringify(drafts));
  } catch {
    if (!confirm("The web UI must load again, and the text that you pasted is too long to keep. Load it now?")) return;
  }
  location.reload();
}
