// The button that ends a silence. It asks first if that ends all repetitions too.
/** @import { SilenceObject } from "etcdscope/api" */
import { html, useState } from "../lib/dom.js";
import { Dialog } from "./dialog.js";
import { recurrenceText } from "./recurrence.js";

/** @param {{ silence: SilenceObject, onExpire: () => void }} props */
export function ExpireButton({ silence: { recurrence, matchers }, onExpire }) {
  const [asking, setAsking] = useState(false);

  /** @param {SubmitEvent} event */
  function confirmed(event) {
    event.preventDefault();
    setAsking(false);
    onExpire();
  }
  return html`<button type="button" class="button" onClick=${recurrence ? () => setAsking(true) : onExpire}>Expire</button>
    ${asking && recurrence && html`<${Dialog} label="Expire a recurring silence" kind="closing" onClose=${() => setAsking(false)}>
      <form onSubmit=${confirmed}>
        <p>This ends the silence for good, with all its later windows.</p>
        <p><code>${matchers.join(", ")}</code><br />${recurrenceText(recurrence)}</p>
        <p class="headline-do">
          <button type="button" class="button" onClick=${() => setAsking(false)}>Keep it</button>
          <button class="button is-main">Expire for good</button>
        </p>
      </form>
    <//>`}`;
}
