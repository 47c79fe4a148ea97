// Requests to the agent's API.

const KEY = "etcdscope.token";
const BASE = new URL("api/v1/", document.baseURI);

/** A failed request. `status`: HTTP status, 0 without a response. */
export class ApiError extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

export const token = {
  get: () => sessionStorage.getItem(KEY) ?? localStorage.getItem(KEY) ?? "",
  set(value, keep) {
    token.forget();
    (keep ? localStorage : sessionStorage).setItem(KEY, value);
  },
  forget() {
    sessionStorage.removeItem(KEY);
    localStorage.removeItem(KEY);
  },
};

/** Returns `clusters/prod/charts/x?from=1` with escaped parts. */
export function path(parts, query = {}) {
  const kept = Object.entries(query).filter(([, value]) => value !== undefined && value !== null);
  const search = new URLSearchParams(kept).toString();
  return parts.map(encodeURIComponent).join("/") + (search ? `?${search}` : "");
}

export async function ask(where, { headers = {}, secret = token.get(), ...options } = {}) {
  const authorization = secret ? { Authorization: `Bearer ${encoded(secret)}` } : {};
  let answer;
  try {
    answer = await fetch(new URL(where, BASE), { headers: { ...authorization, ...headers }, ...options });
  } catch (error) {
    if (error.name === "AbortError") throw error;
    throw new ApiError(0, "No response from the agent.");
  }
  if (!answer.ok) throw new ApiError(answer.status, await reason(answer));
  return answer;
}

/** Headers contain bytes; the agent decodes them as UTF-8. */
function encoded(secret) {
  return String.fromCharCode(...new TextEncoder().encode(secret));
}

async function reason(answer) {
  try {
    return (await answer.json()).error ?? `The agent returned HTTP ${answer.status}.`;
  } catch {
    return `The agent returned HTTP ${answer.status}.`;
  }
}

/** Asks in the browser's time zone, or in UTC if the agent does not know that zone. The answer names its zone. */
export async function getInZone(parts, query, signal) {
  try {
    return await get(path(parts, { ...query, timezone: new Intl.DateTimeFormat().resolvedOptions().timeZone }), signal);
  } catch (error) {
    if (error.status !== 400 || !error.message.includes("time zone")) throw error;
    return get(path(parts, { ...query, timezone: "UTC" }), signal);
  }
}

export async function get(where, signal) {
  const answer = await ask(where, { signal });
  try {
    return await answer.json();
  } catch (error) {
    if (error.name === "AbortError") throw error;
    throw new ApiError(answer.status, "The connection closed before the response was complete.");
  }
}
