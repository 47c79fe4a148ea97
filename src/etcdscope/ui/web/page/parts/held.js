// Keeps its height while its content loads for another time, so that the page below does not jump.
import { html, useMemo, useRef } from "../lib/dom.js";

/** @param {{ time: unknown, children: unknown }} props */
export function Held({ time, children }) {
  const box = useRef(null);
  const height = useMemo(() => box.current?.offsetHeight ?? 0, [time]);
  return html`<div class="held" ref=${box} style=${{ "--height": `${height}px` }}>${children}</div>`;
}
