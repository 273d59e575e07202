// Starts the console: logs in, draws the header, and shows the page that the address names.

import { activityPage } from "./analysis/activity.js";
import { memoryPage } from "./analysis/memory.js";
import { call, logIn, sessionEvents, Silence } from "./base/api.js";
import { html, update } from "./base/dom.js";
import { Watch } from "./base/watch.js";
import { button, problem } from "./base/widgets.js";
import { commandsPage } from "./commands/page.js";
import { keysPage } from "./keys/page.js";
import { loginPage } from "./login.js";
import { mapPage } from "./map/page.js";
import { nodePage } from "./node/page.js";

const header = /** @type {HTMLElement} */ (document.querySelector("header"));
const main = /** @type {HTMLElement} */ (document.querySelector("main"));
const systemTheme = matchMedia("(prefers-color-scheme: dark)");

/** Everything that runs for the present session, and for the present page, ends with these. */
let sessionScope = new AbortController();
let pageScope = new AbortController();

/** @param {boolean} triesWithoutPassword */
async function start(triesWithoutPassword) {
  sessionScope.abort();
  pageScope.abort();
  const { signal } = (sessionScope = new AbortController());
  document.querySelector("dialog")?.remove();
  const session = await call("session")
    .catch(() => triesWithoutPassword && logIn({}).then(() => call("session")))
    .catch(() => false);
  if (signal.aborted) return;
  if (!session) {
    header.replaceChildren();
    main.replaceChildren(loginPage(() => start(false)));
    main.querySelector("input")?.focus();
    return;
  }
  const watch = new Watch(session, signal);
  addEventListener("hashchange", () => show(watch), { signal });
  show(watch);
}

/** @param {Watch} watch */
function show(watch) {
  pageScope.abort();
  const { signal } = (pageScope = new AbortController());
  const [, name = "", id = ""] = location.hash.split("/");
  const home = watch.session.isCluster ? () => mapPage(watch, signal) : () => nodePage(watch, "", signal);
  const pages = new Map([
    ["node", () => nodePage(watch, id, signal)],
    ["keys", () => keysPage(watch, signal)],
    ["memory", () => memoryPage(watch.session, signal)],
    ["activity", () => activityPage(watch.session)],
    ["commands", () => commandsPage(watch, signal)],
  ]);
  const notice = html("div");
  watch.observe(signal, () => update(notice, Boolean(watch.failure) && problem(watch.failure), otherConsoles(watch)));
  drawHeader(watch.session, name === "node" ? "" : name);
  main.replaceChildren(notice, ...(pages.get(name) ?? home)());
  const field = main.querySelector("[autofocus]");
  (field instanceof HTMLElement ? field : main).focus({ preventScroll: true });
  scrollTo(0, 0);
}

/**
 * Links to the consoles of other members, while this one is silent.
 * @param {Watch} watch
 */
function otherConsoles({ failure, cluster, session }) {
  if (!(failure instanceof Silence) || !cluster || !session.isCluster) return false;
  const links = cluster.nodes
    .filter(({ address, consolePort }) => consolePort && address !== session.address)
    .slice(0, 5)
    .map(({ address, consolePort }) => {
      const href = `${location.protocol}//${address.replace(/\d+$/, String(consolePort))}/${location.hash}`;
      return html("a", { href }, address);
    });
  const advice = links.length > 0 ? "Go on with the console of another node:" : "No other node has an http-port.";
  return html("p", { class: "elsewhere" }, advice, links);
}

/**
 * @param {import("./base/api.js").Session} session
 * @param {string} current
 */
function drawHeader(session, current) {
  const links = [
    ["", session.isCluster ? "Map" : "Server"],
    ["keys", "Keys"],
    ["memory", "Memory"],
    ["activity", "Activity"],
    ["commands", "Commands"],
  ];
  document.title = `Apus · ${session.address}`;
  header.replaceChildren(
    html("a", { class: "brand", href: "#/" }, html("img", { src: "icon.svg", alt: "" }), "Apus"),
    html(
      "nav",
      {},
      links.map(([name, label]) => html("a", { href: `#/${name}`, "aria-current": name === current && "page" }, label)),
    ),
    html("span", { class: "whoami" }, `${session.user} @ ${session.address}`),
    button("Theme", switchTheme, { class: "quiet" }),
    button(session.hasPassword ? "Log out" : "Switch user", () => call("logout").then(() => start(false)), {
      class: "quiet",
    }),
  );
}

function applyTheme() {
  document.documentElement.dataset.theme = localStorage.getItem("theme") ?? (systemTheme.matches ? "dark" : "light");
}

function switchTheme() {
  localStorage.setItem("theme", document.documentElement.dataset.theme === "dark" ? "light" : "dark");
  applyTheme();
}

systemTheme.addEventListener("change", applyTheme);
sessionEvents.addEventListener("ended", () => start(true));
applyTheme();
start(true);
