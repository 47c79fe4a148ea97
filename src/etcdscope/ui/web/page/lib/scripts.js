// Loads the script of a view on first use.
import { useEffect, useState } from "./dom.js";

/** A browser never requests a script again that has failed, so only a new page can load it. */
export const scripts = { missing: false };

/**
 * @template T
 * @param {(() => Promise<T>) | undefined} load
 * @returns {{ module?: T, failed?: boolean }}
 */
export function useScript(load) {
  const [found, set] = useState({});
  useEffect(() => {
    load?.().then(
      (module) => set({ module }),
      () => set({ failed: (scripts.missing = true) }),
    );
  }, [load]);
  return found;
}
