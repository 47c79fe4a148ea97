// A clock that ticks every second.
import { useEffect, useState } from "./dom.js";

const listeners = new Set();
let timer = 0;

export const now = () => Date.now() / 1000;

/** Calls `listener` every second while the page is visible; returns a function that stops it. */
export function everySecond(listener) {
  listeners.add(listener);
  timer ||= setInterval(() => {
    if (document.visibilityState === "hidden") return;
    for (const one of [...listeners]) one(now());
  }, 1000);
  return () => listeners.delete(listener);
}

export function useNow() {
  const [at, set] = useState(now);
  useEffect(() => everySecond(set), []);
  return at;
}
