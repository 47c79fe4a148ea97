// Loads data for a view. The newest request wins; the old data stays visible until it arrives.
import { get } from "./api.js";
import { useEffect, useState } from "./dom.js";
import { useStore } from "./store.js";

const epochOf = (state) => state.epoch;

/** `{data, error, loading}` of a path. Reloads if `path` or `again` changes, and after a reconnect. */
export function useLoad(path, again = 0) {
  const [found, set] = useState({ path, data: null, error: null });
  const epoch = useStore(epochOf);
  useEffect(() => {
    if (!path) return undefined;
    const abort = new AbortController();
    get(path, abort.signal).then(
      (data) => set({ path, data, error: null }),
      (error) => {
        if (error.name !== "AbortError") set((old) => ({ path, data: old.path === path ? old.data : null, error }));
      },
    );
    return () => abort.abort();
  }, [path, again, epoch]);
  const same = found.path === path;
  return { data: found.data, error: same ? found.error : null, loading: !same || (!found.data && !found.error) };
}

/** A counter that increases every `seconds` while the page is visible. */
export function useEvery(seconds, on = true) {
  const [count, set] = useState(0);
  useEffect(() => {
    if (!on) return undefined;
    const timer = setInterval(() => document.visibilityState === "visible" && set((n) => n + 1), seconds * 1000);
    return () => clearInterval(timer);
  }, [seconds, on]);
  return count;
}

/** Like `useLoad`, and again `seconds` after each response, so that a slow agent can finish it; null: no more. */
export function usePolled(path, seconds) {
  const [round, setRound] = useState(0);
  const found = useLoad(path, round);
  useEffect(() => {
    if (found.loading || !seconds) return undefined;
    const timer = setInterval(() => {
      if (document.visibilityState !== "visible") return;
      clearInterval(timer);
      setRound((n) => n + 1);
    }, seconds * 1000);
    return () => clearInterval(timer);
  }, [found.data, found.error, found.loading, seconds]);
  return found;
}
