// A text of the agent, in which backticks mark code.
import { html } from "../lib/dom.js";

export function prose(text) {
  return (text ?? "").split(/`([^`]+)`/).map((piece, i) => (i % 2 ? html`<code key=${i}>${piece}</code>` : piece));
}
