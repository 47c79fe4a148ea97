// A native modal dialog: it keeps the focus, and Escape closes it.
import { html, useLayoutEffect, useRef } from "../lib/dom.js";

export function Dialog({ label, kind, onClose, children }) {
  const ref = useRef(null);
  useLayoutEffect(() => {
    const box = ref.current;
    box.showModal();
    return () => box.close();
  }, []);
  const outside = (event) => event.target === ref.current && onClose();
  return html`<dialog ref=${ref} class="dialog ${kind}" aria-label=${label} onClose=${onClose} onClick=${outside}>
    <div class="dialog-in">${children}</div>
  </dialog>`;
}
