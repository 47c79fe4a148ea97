// The frame of every view: navigation, connection state, and the view itself.
import { html, useEffect, useErrorBoundary, useState } from "../lib/dom.js";
import { token } from "../lib/api.js";
import { reloadPage } from "../lib/drafts.js";
import { focus } from "../lib/feed.js";
import { useKeys, rove } from "../lib/keys.js";
import { go, link, useRoute } from "../lib/route.js";
import { useScript } from "../lib/scripts.js";
import { useStore } from "../lib/store.js";
import { toggle } from "../lib/theme.js";
import { find } from "../views/table.js";
import { Banner } from "./banner.js";
import { Help } from "./help.js";
import { Palette } from "./palette.js";
import { worstLevel } from "./sign.js";
import { AskToken, Empty, Failed, Loading } from "./states.js";
import { Tip } from "./tip.js";
import { Top } from "./top.js";
import { Tour } from "./tour.js";

const linkOf = (state) => state.link;
const isStaleOf = (state) => state.link.state === "lost" || Boolean(state.stale);
const onlyOf = (state) => (state.loaded && state.clusters.size === 1 ? [...state.clusters.keys()][0] : "");
// Shown in the title of the browser tab.
const TITLES = { critical: "✖ ", warning: "△ ", unknown: "? " };
const levelOf = (state, key) => state.clusters.get(key)?.level ?? worstLevel([...state.clusters.values()]);
const newKeyOf = (state, key) =>
  key && !state.clusters.has(key) ? [...state.clusters.values()].find((one) => one.former_names?.includes(key))?.key : undefined;
const ROWS = "main .row-link";

export function Page() {
  const route = useRoute();
  const [open, setOpen] = useState("");
  const agent = useStore(linkOf);
  const isStale = useStore(isStaleOf);
  const only = useStore(onlyOf);
  const found = find(route.parts);
  const cluster = found?.params.cluster;
  const past = Boolean(route.query.at && found?.view.past);

  // Links in earlier notifications have the former name of a renamed cluster.
  const newKey = useStore(newKeyOf, found?.params.cluster);
  useEffect(() => {
    if (newKey && route.parts[0] === "c") go(link(["c", newKey, ...route.parts.slice(2)], route.query), true);
  }, [route.path, newKey]);
  // With a single cluster, open its page directly.
  useEffect(() => {
    if (!route.parts.length && only) go(link(["c", only]), true);
  }, [route.path, only]);
  useEffect(() => {
    document.documentElement.dataset.past = past;
    document.documentElement.dataset.stale = isStale;
  }, [past, isStale]);
  useEffect(() => focus(found?.params.cluster ?? ""), [found?.params.cluster]);
  useKeys({
    "/": () => setOpen("palette"),
    "?": () => setOpen("help"),
    t: toggle,
    j: () => rove(ROWS, 1),
    k: () => rove(ROWS, -1),
    g: () => go(link(["fleet"])),
    Escape: () => up(route),
  });

  return html`
    <a class="skip" href="#main" onClick=${toMain}>Skip to content</a>
    <${Top} route=${route} found=${found} onSearch=${() => setOpen("palette")} onHelp=${() => setOpen("help")} />
    <${Banner} cluster=${cluster} at=${route.query.at} past=${past} />
    <main id="main" tabindex="-1">
      ${cluster && cluster !== "default" && html`<p class="wrap cluster-name">${cluster}</p>`}
      ${agent.state === "denied"
        ? html`<${AskToken} refused=${Boolean(token.get())} />`
        : html`<${Outlet} key=${`${found?.view.path} ${cluster}`} found=${found} route=${route} />`}
    </main>
    ${cluster && route.query.chart && agent.state !== "denied" && html`<${LargeChart} params=${found.params} query=${route.query} />`}
    ${open === "palette" && html`<${Palette} route=${route} onClose=${() => setOpen("")} />`}
    ${open === "help" && html`<${Help} onClose=${() => setOpen("")} />`}
    <${Tour} />
    <${Tip} />
  `;
}

const loadEnlarged = () => import("./enlarged.js");

/** The library for charts is loaded only by the views that need it. */
function LargeChart(props) {
  const { module } = useScript(loadEnlarged);
  return module && html`<${module.Enlarged} ...${props} />`;
}

function toMain(event) {
  event.preventDefault();
  document.getElementById("main").focus();
}

function up(route) {
  if (route.query.at || route.query.from) return go(link(route.parts));
  const parent = route.parts[0] === "c" && route.parts.length > 2 ? route.parts.slice(0, 2) : ["fleet"];
  return go(link(parent));
}

/** Loads the module of a view on first use. */
function Outlet({ found, route }) {
  const { module, failed } = useScript(found?.view.load);
  const [bug, forget] = useErrorBoundary((thrown) => console.error(thrown));
  const cluster = found?.params.cluster;
  const level = useStore(levelOf, cluster);
  const agent = useStore(linkOf);
  useEffect(() => {
    const title = [cluster, found?.view.title, "etcdscope"].filter(Boolean).join(" · ");
    document.title = `${TITLES[level] ?? ""}${title}`;
  }, [found?.view, cluster, level]);

  if (!found) return html`<${Empty} title="There is no such view." level="unknown"><a href="#/fleet">Back to the fleet</a><//>`;
  if (bug) return html`<${Failed} error=${{ status: 0, message: `Bug in this view: ${bug.message}` }} again=${forget} />`;
  if (failed) return html`<${Failed} error=${{ status: 0, message: "The agent did not send this view." }} again=${agent.state === "lost" ? undefined : reloadPage} />`;
  return module ? html`<${module.View} params=${found.params} query=${route.query} />` : html`<div class="wrap"><${Loading} /></div>`;
}
