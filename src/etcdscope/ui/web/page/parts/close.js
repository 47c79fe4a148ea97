// The button that closes an incident about a past event as intended, and its form.
import { ApiError, ask, path } from "../lib/api.js";
import { html, useState } from "../lib/dom.js";
import { useDraft } from "../lib/drafts.js";
import { focused } from "../lib/focus.js";
import { Dialog } from "./dialog.js";

/**
 * @param {string} cluster
 * @param {string} incident
 * @param {FormData} fields
 * @returns {Promise<{ closed: boolean }>}
 */
async function close(cluster, incident, fields) {
  const body = JSON.stringify({ incident, comment: fields.get("comment"), created_by: fields.get("created_by") });
  const secret = String(fields.get("token") ?? "").trim() || undefined;
  const options = { method: "POST", headers: { "Content-Type": "application/json" }, body, secret };
  return (await ask(path(["clusters", cluster, "closures"]), options)).json();
}

/** @param {{ cluster: string, incident: { incident: string, closable?: boolean } }} props */
export function CloseButton({ cluster, incident }) {
  const [asking, setAsking] = useState(false);
  const [pending, setPending] = useState(false);
  if (!incident.closable) return null;
  if (pending) return html`<span role="status">It closes with the next evaluation.</span>`;

  /** @param {boolean} closed */
  function done(closed) {
    setAsking(false);
    setPending(!closed);
  }

  return html`<button type="button" class="button" onClick=${() => setAsking(true)}>Close as intended</button>
    ${asking && html`<${Dialog} label="Close as intended" kind="closing" onClose=${() => setAsking(false)}>
      <${Form} cluster=${cluster} id=${incident.incident} onDone=${done} />
    <//>`}`;
}

/** @param {{ cluster: string, id: string, onDone: (closed: boolean) => void }} props */
function Form({ cluster, id, onDone }) {
  const [busy, setBusy] = useState(false);
  const [locked, setLocked] = useState(false);
  const [problem, setProblem] = useState("");
  const [draft, setDraft] = useDraft(`close ${id}`, { comment: "", created_by: "" });
  /** @param {keyof typeof draft} name */
  const bound = (name) => ({ name, value: draft[name], onInput: (/** @type {{ target: HTMLInputElement }} */ event) => setDraft((old) => ({ ...old, [name]: event.target.value })) });

  /** @param {SubmitEvent & { currentTarget: HTMLFormElement }} event */
  async function submit(event) {
    event.preventDefault();
    setBusy(true);
    try {
      onDone((await close(cluster, id, new FormData(event.currentTarget))).closed);
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      setLocked(locked || error.status === 401 || error.status === 403);
      setProblem(error.status === 401 ? "Wrong token." : error.message);
    } finally {
      setBusy(false);
    }
  }

  return html`<form onSubmit=${submit}>
    <p>This ends the incident, also at the receivers. It brings no data back, and the next such event is reported again.</p>
    <label>Why was it intended?<input type="text" ...${bound("comment")} required maxlength="300" /></label>
    <label>Your name<input type="text" ...${bound("created_by")} maxlength="200" autocomplete="name" /></label>
    ${locked && html`<label>Write token<input type="password" name="token" ref=${focused} autocomplete="off" /></label>`}
    ${problem && html`<p class="wrong" role="alert">${problem}</p>`}
    <button class="button is-main" disabled=${busy}>Close the incident</button>
  </form>`;
}
