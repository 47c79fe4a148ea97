// Hands a text from a search field to the view that explains it. A log may hold secrets: it stays out of the URL.
import { go } from "./route.js";

let pasted = "";

export function explain(text) {
  pasted = text;
  go(`#/explain?text=${Date.now()}`); // another address, also if that view is open
}

export function takePasted() {
  const text = pasted;
  pasted = "";
  return text;
}

/** Explains a log at once, and returns whether it did: a search field would drop its line breaks. */
export function explainLines(event) {
  const text = event.clipboardData.getData("text");
  if (!text.trim().includes("\n") && text.length < 100) return false;
  event.preventDefault();
  explain(text);
  return true;
}
