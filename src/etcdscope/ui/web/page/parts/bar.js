// A share as a bar with its percentage.
import { html } from "../lib/dom.js";
import { known, share } from "../lib/format.js";
import { Num } from "./tip.js";

/** `part` and `inside`: shares of `whole`. `tone`: its class, from `toneOf`. */
export function Bar({ part, inside, whole, what, still = false, text, source, at, tone = "" }) {
  if (!known(part) || !whole) return html`<span class="bar-none">–</span>`;
  const ratio = part / whole;
  return html`<span class="bar ${tone}">
    <i class="bar-track"><i class="bar-fill" style=${{ width: `${Math.min(1, ratio) * 100}%` }}></i>${known(inside) && html`<i class="bar-in" style=${{ width: `${Math.min(1, inside / whole) * 100}%` }}></i>`}</i>
    <${Num} text=${text ?? share(ratio)} what=${what} source=${source} at=${at} still=${still} />
  </span>`;
}
