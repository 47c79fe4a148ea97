// The field for a time or a period. Its text stays until the view has gone there.
import { now } from "../lib/clock.js";
import { html, memo, useLayoutEffect, useState } from "../lib/dom.js";
import { useDraft } from "../lib/drafts.js";
import { zone } from "../lib/format.js";
import { ask } from "../lib/route.js";
import { MOST_CHARACTERS, timeQuery, useTypedTime } from "../lib/typed_time.js";

const EXAMPLES = "14:05, yesterday 14:05, 2026-12-31 14:05 UTC or 5m ago; or a period: 14:05 to 14:20";

export const GoTo = memo(() => {
  const [text, setText] = useDraft("go to", "");
  const [asked, setAsked] = useState("");
  const { data, error } = useTypedTime(asked);

  /** @param {string} next */
  function edit(next) {
    setText(next);
    setAsked("");
  }
  useLayoutEffect(() => {
    if (!data) return;
    edit("");
    ask(timeQuery(data));
    scrollTo(0, 0); // the answer is at the top
  }, [data]);

  /** @param {SubmitEvent} event */
  function submit(event) {
    event.preventDefault();
    setAsked(text.trim());
  }
  return html`<form class="go-to" onSubmit=${submit} aria-busy=${Boolean(asked && !error)}>
    <input type="text" aria-label="Go to a time" aria-invalid=${error?.status === 400} title=${EXAMPLES} placeholder=${`Go to 14:05 ${zone(now())}`} enterkeyhint="go"
      autocomplete="off" spellcheck=${false} maxlength=${MOST_CHARACTERS} value=${text} onBlur=${() => error && setAsked("")} onInput=${(/** @type {{ target: HTMLInputElement }} */ event) => edit(event.target.value)} />
    ${error && html`<p class="go-to-say" role="alert">${error.message}</p>`}
    ${asked && !error && html`<p class="go-to-say is-waiting" role="status">Waiting for the agent.</p>`}
  </form>`;
});
