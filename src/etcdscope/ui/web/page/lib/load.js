// The hook with which views load their data.
/** @import { Loaded, Source } from "./loader.js" */
import { get } from "./api.js";
import { useLayoutEffect, useRef, useState } from "./dom.js";
import { Loader, LOADING } from "./loader.js";

/** @typedef {{ source: Source<any>, redraw: () => void }} User */

/** @type {Map<string, { loader: Loader<any>, users: Set<User> }>} */
const shared = new Map();

/**
 * Returns the answer about `subject`, and never one about an earlier subject. Components with the same subject share their requests.
 * @template [T=any]
 * @param {string | null} subject A path of the API, or with `send` any name of what is asked. Null loads nothing.
 * @param {Partial<Source<T>> & { again?: unknown }} [options] A change of `again` loads the same subject again.
 * @returns {Loaded<T>}
 */
export function useLoad(subject, { again, ...source } = {}) {
  const [, redraw] = useState(0);
  /** @type {User} */
  const user = { source: { send: (signal) => get(subject, signal), ...source }, redraw: () => redraw((/** @type {number} */ count) => count + 1) };
  const joined = useRef(null);
  useLayoutEffect(() => {
    if (!subject) return undefined;
    joined.current = { again, user };
    return join(subject, user);
  }, [subject]);
  useLayoutEffect(() => {
    if (!subject) return;
    joined.current.user.source = user.source;
    if (!Object.is(joined.current.again, again)) shared.get(subject)?.loader.reload();
    joined.current.again = again;
  });
  return shared.get(subject ?? "")?.loader.found ?? LOADING;
}

/**
 * Returns the function that leaves again.
 * @param {string} subject
 * @param {User} user
 */
function join(subject, user) {
  const users = (shared.get(subject)?.users ?? new Set()).add(user);
  const loader = shared.get(subject)?.loader ?? new Loader(() => ([...users][0] ?? user).source, () => users.forEach((one) => one.redraw()));
  shared.set(subject, { loader, users });
  return () => {
    users.delete(user);
    // The component that replaces this one may need the same answer.
    queueMicrotask(() => {
      if (users.size || shared.get(subject)?.loader !== loader) return;
      shared.delete(subject);
      loader.stop();
    });
  };
}
