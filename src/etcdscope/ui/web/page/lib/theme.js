// The dark or light theme; defaults to that of the system.

const KEY = "etcdscope.theme";
const system = matchMedia("(prefers-color-scheme: dark)");
const listeners = new Set();

export function chosen() {
  return localStorage.getItem(KEY) ?? (system.matches ? "dark" : "light");
}

export function apply() {
  document.documentElement.dataset.theme = chosen();
  for (const listener of listeners) listener();
}

export function toggle() {
  const next = chosen() === "dark" ? "light" : "dark";
  // Choosing the system's theme removes the override.
  if ((next === "dark") === system.matches) localStorage.removeItem(KEY);
  else localStorage.setItem(KEY, next);
  apply();
}

/** Calls `listener` after every change; returns a function that stops it. */
export function onTheme(listener) {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

system.addEventListener("change", apply);
