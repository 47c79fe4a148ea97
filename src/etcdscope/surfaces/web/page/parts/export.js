// The button that saves an incident as a recording with pseudonyms.
import { ask, path } from "../lib/api.js";
import { html, useState } from "../lib/dom.js";

const HINT = "Saves a file for etcdscope replay. Names and addresses become pseudonyms.";
// The browser reads the file some time after the click.
const KEEP_URL_MS = 60_000;

/**
 * A plain link could not send the token.
 * @param {string} where
 * @param {string} name
 */
async function download(where, name) {
  const response = await ask(where);
  const link = document.createElement("a");
  link.href = URL.createObjectURL(await response.blob());
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), KEEP_URL_MS);
}

/** @param {{ cluster: string, incident: { incident: string, cause: string } }} props */
export function ExportButton({ cluster, incident }) {
  const [busy, setBusy] = useState(false);
  const [problem, setProblem] = useState("");

  async function save() {
    setBusy(true);
    setProblem("");
    try {
      const where = path(["clusters", cluster, "recordings", incident.incident]);
      await download(where, `${incident.cause}.recording.gz`);
    } catch (error) {
      setProblem(error instanceof Error ? error.message : String(error));
    } finally {
      setBusy(false);
    }
  }

  return html`<button type="button" class="button" title=${HINT} disabled=${busy} onClick=${save}>
      ${busy ? "Exporting…" : "Export for a bug report"}
    </button>
    ${problem && html`<span role="alert">${problem}</span>`}`;
}
