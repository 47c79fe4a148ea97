// Starts the page: theme, event stream, and the view of the URL.
import { h, render } from "./lib/dom.js";
import { start } from "./lib/feed.js";
import { apply } from "./lib/theme.js";
import { Page } from "./parts/page.js";

apply();
const root = document.getElementById("page");
root.textContent = "";
render(h(Page), root);
start();
