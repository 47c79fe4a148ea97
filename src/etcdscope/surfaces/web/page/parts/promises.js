// etcd's four promises, and whether the cluster keeps them.
import { html, memo } from "../lib/dom.js";
import { link } from "../lib/route.js";
import { Level } from "./sign.js";

const SIGNS = { yes: "ok", no: "warning", unknown: "unknown" };
const WORDS = { yes: "kept", no: "not kept", unknown: "unknown" };

export const Promises = memo(({ promises, cluster }) => {
  if (!promises?.length) return null;
  return html`<dl class="promises" aria-label="Promises">
    ${promises.map((one) => html`<div key=${one.id} class="promise is-${one.kept}">
      <dt><${Level} level=${SIGNS[one.kept]} size=${13} quiet />${one.id}<span class="unseen">: ${WORDS[one.kept]}</span></dt>
      <dd>${one.say}${one.id === "secure" && html` <a href=${link(["c", cluster, "audit"])}>Security audit</a>`}</dd>
    </div>`)}
  </dl>`;
});
