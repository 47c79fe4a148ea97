// The buttons that save an incident: as a post-mortem, and as a recording with pseudonyms.
import { ask, getInZone, path } from "../lib/api.js";
import { html, useState } from "../lib/dom.js";
import { day } from "../lib/format.js";

const REPORT_HINT = "Saves one HTML file with the chart and the timeline, as etcdscope report writes it.";
const RECORDING_HINT = "Saves a file for etcdscope replay. Names and addresses become pseudonyms.";
// The browser reads the file some time after the click.
const KEEP_URL_MS = 60_000;

/** @typedef {{ cluster: string, incident: { incident: string, cause: string, since: string } }} Props */

/** @param {Props} props */
export function PostmortemButton({ cluster, incident }) {
  async function load() {
    const { text } = await getInZone(["clusters", cluster, "report"], { incident: incident.incident, format: "html" });
    return new Blob([text], { type: "text/html" });
  }

  const name = `post-mortem-${day(incident.since)}-${incident.cause}.html`;
  return html`<${SaveButton} label="Save the post-mortem" hint=${REPORT_HINT} name=${name} load=${load} />`;
}

/** @param {Props} props */
export function ExportButton({ cluster, incident }) {
  const load = async () => (await ask(path(["clusters", cluster, "recordings", incident.incident]))).blob();
  return html`<${SaveButton} label="Export for a bug report" hint=${RECORDING_HINT} name=${`${incident.cause}.recording.gz`} load=${load} />`;
}

/**
 * A plain link could not send the token.
 * @param {{ label: string, hint: string, name: string, load: () => Promise<Blob> }} props
 */
export function SaveButton({ label, hint, name, load }) {
  const [busy, setBusy] = useState(false);
  const [problem, setProblem] = useState("");

  async function save() {
    if (busy) return; // a disabled button would lose the focus
    setBusy(true);
    setProblem("");
    try {
      const link = document.createElement("a");
      link.href = URL.createObjectURL(await load());
      link.download = name;
      link.click();
      setTimeout(() => URL.revokeObjectURL(link.href), KEEP_URL_MS);
    } catch (error) {
      setProblem(error instanceof Error ? error.message : String(error));
    } finally {
      setBusy(false);
    }
  }

  return html`<button type="button" class="button" title=${hint} aria-disabled=${busy} onClick=${save}>
      ${busy ? "Saving…" : label}
    </button>
    ${problem && html`<span role="alert">${problem}</span>`}`;
}
