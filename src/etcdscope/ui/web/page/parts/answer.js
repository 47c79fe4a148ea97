// "Was it etcd?": the agent's answer about the minutes around a time, or about a period.
/** @import { PeriodAnswer } from "etcdscope/api" */
/** @import { Period } from "../lib/period.js" */
import { getInZone, path } from "../lib/api.js";
import { now } from "../lib/clock.js";
import { html, useRef, useState } from "../lib/dom.js";
import { unix } from "../lib/format.js";
import { useLoad } from "../lib/load.js";
import { link } from "../lib/route.js";
import { copied } from "./copy.js";
import { Level } from "./sign.js";
import { Failed, Loading } from "./states.js";

const SAID_MS = 1600;
// An answer can still change for so many seconds after the time that was asked about.
const SETTLING_SECONDS = 240;
const RELOAD_SECONDS = 5;
// A long period costs the agent more, and changes less.
const LONG_SECONDS = 3600;
const RELOAD_LONG_SECONDS = 60;

/** @param {{ cluster: string, at: number, period: Period | null }} props */
export function Answer({ cluster, at, period }) {
  const asked = period ? { from: period[0], to: period[1] } : { time: at };
  const isLong = Boolean(period && period[1] - period[0] > LONG_SECONDS);
  const { data, error, loading } = useLoad(path(["clusters", cluster, "period"], asked), {
    send: (signal) => getInZone(["clusters", cluster, "period"], asked, signal),
    every: () => (now() > (period?.[1] ?? at) + SETTLING_SECONDS ? 0 : isLong ? RELOAD_LONG_SECONDS : RELOAD_SECONDS),
  });
  return html`<section class="answer" aria-label="Was it etcd?" aria-busy=${loading}>
    ${error ? html`<${Failed} error=${error} />` : data ? html`<${Said} answer=${data} cluster=${cluster} />` : html`<${Loading} what="Loading the answer" />`}
  </section>`;
}

/** @param {{ answer: PeriodAnswer, cluster: string }} props */
function Said({ answer, cluster }) {
  const shown = useRef(null);
  const to = (/** @type {string} */ since) => link(["c", cluster], { at: Math.ceil(unix(since)) });
  return html`<div class="answer-body" ref=${shown} data-answer=${answer.answer}>
    <div class="answer-say">
      <h1><${Level} level=${answer.level} size=${30} quiet /><span>${answer.headline}</span></h1>
      <p class="answer-period tnum">${answer.period}<${CopyButton} text=${answer.text} shown=${shown} /></p>
      ${answer.disturbances.length > 0 && html`<ul class="answer-disturbances">
        ${answer.disturbances.map((one) => html`<li key=${one.since}><a class="tnum" href=${to(one.since)}>${one.when}</a> <span>${one.say}</span></li>`)}
      </ul>`}
      ${answer.remarks.length > 0 && html`<p>${answer.remarks.join(" ")}</p>`}
      ${answer.limits.length > 0 && html`<p class="answer-limits">${answer.limits.join(" ")}</p>`}
    </div>
    ${answer.evidence.length > 0 && html`<dl class="answer-evidence tnum">
      ${answer.evidence.map((one) => html`<div key=${one.label}><dt>${one.label}</dt><dd>${one.say}</dd></div>`)}
    </dl>`}
  </div>`;
}

/** @param {{ text: string, shown: { current: Element | null } }} props */
function CopyButton({ text, shown }) {
  const [done, setDone] = useState("");
  const copy = async () => {
    // Without the clipboard API the browser copies the selection, and this replaces its text.
    const asText = (/** @type {ClipboardEvent} */ event) => {
      event.clipboardData?.setData("text/plain", text);
      event.preventDefault();
    };
    document.addEventListener("copy", asText);
    setDone((await copied(text, shown.current)) ? "Copied" : "Press Ctrl+C");
    document.removeEventListener("copy", asText);
    setTimeout(() => setDone(""), SAID_MS);
  };
  return html`<button type="button" class="button" onClick=${copy}>${done || "Copy the answer"}</button>
    <span class="unseen" role="status">${done}</span>`;
}
