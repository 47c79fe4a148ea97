// Keyboard shortcuts.
import { useLayoutEffect } from "./dom.js";

const layers = [];

/** `bindings`: key → function. The newest binding of a key wins. */
export function useKeys(bindings) {
  useLayoutEffect(() => {
    layers.push(bindings);
    return () => layers.splice(layers.indexOf(bindings), 1);
  });
}

addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || event.defaultPrevented) return;
  if (event.target.closest?.("dialog")) return; // dialogs have their own keys
  const field = event.target.closest?.("input, textarea, select");
  if (field) {
    if (event.key === "Escape" && !event.isComposing) leave(field, event);
    return;
  }
  const layer = layers.findLast((one) => one[event.key]);
  if (!layer) return;
  event.preventDefault();
  layer[event.key](event);
});

/** Escape only leaves a field. The browser would also empty a search field. */
function leave(field, event) {
  event.preventDefault();
  field.blur();
}

export const HELP = [
  ["/", "search clusters, members, incidents, charts, causes, or a time"],
  ["j / k", "next, previous row"],
  ["Enter", "open"],
  ["g", "fleet"],
  ["[ / ]", "earlier, later"],
  ["n", "back to now"],
  ["t", "dark or light"],
  ["Esc", "leave a field, close, or up one level"],
  ["?", "this help"],
];

/** Moves the focus to the next or previous matching element. */
export function rove(selector, step) {
  const all = [...document.querySelectorAll(selector)];
  if (!all.length) return;
  const at = all.indexOf(document.activeElement);
  const next = at < 0 ? (step > 0 ? 0 : all.length - 1) : Math.min(Math.max(at + step, 0), all.length - 1);
  all[next].focus();
  all[next].scrollIntoView({ block: "nearest" });
}
