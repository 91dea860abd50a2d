// Lazy loading of panel modules and stylesheets. They load on first use, or earlier when the page is idle.

import { afterPaint, h } from "./dom.js";
import { loaders } from "./loaders.js";

/** The panels, routed as `#/name?parameters`. Each module exports `mount(root, app)`, called when it is first shown. */
export const PANELS = {
  overview: () => import("./panels/overview.js"),
  guests: () => import("./panels/guests.js"),
  multipath: () => import("./panels/multipath.js"),
  san: () => import("./panels/san.js"),
  incidents: () => import("./panels/incidents.js"),
  audit: () => import("./panels/audit.js"),
  configuration: () => import("./panels/configuration.js"),
  conflicts: () => import("./panels/conflicts.js"),
  history: () => import("./panels/history.js"),
  tasks: () => import("./panels/tasks.js"),
  nodes: () => import("./panels/nodes.js"),
  events: () => import("./panels/events.js"),
};
export const DEFAULT_PANEL = Object.keys(PANELS)[0];
/** The panels that `index.html` has all styles for. */
const STYLED_PANELS = [DEFAULT_PANEL, "multipath"];
/** Stylesheets that these panels do not need and must not wait for. */
const LAZY_STYLES = ["audit.css", "configuration.css", "guests.css", "lists.css", "history.css", "incidents.css", "nodes.css", "san.css", "tasks.css"];
/** The dialogs of steps that no panel imports. */
const STEP_DIALOGS = [() => import("./problems/accept.js"), () => import("./steps/change_dialog.js")];
const POLL_MS = 100;
const MAX_POLLS = 50;

const loadCache = new Map();
let failures = 0;

/** Call `load` once and cache its promise. A rejected promise is evicted, so the next call retries. */
function loadOnce(name, load) {
  if (!loadCache.has(name)) {
    const promise = load();
    promise.catch(() => {
      failures += 1;
      loadCache.delete(name);
    });
    loadCache.set(name, promise);
  }
  return loadCache.get(name);
}

function loadStyle(name) {
  return loadOnce(name, () => new Promise((resolve, reject) => {
    const onError = () => {
      link.remove();
      reject(new TypeError(`no ${name}`));
    };
    const link = h("link", { rel: "stylesheet", href: `/static/${name}`, on: { load: resolve, error: onError } });
    document.head.append(link);
  }));
}

/** Load all stylesheets, for a dialog that belongs to another panel. */
export const loadStyles = () => Promise.all(LAZY_STYLES.map(loadStyle));

/** Load a panel's module and the stylesheets that it needs. */
export async function panelModule(name) {
  // A browser may cache a failed import, so a retry uses a different URL.
  const module = loadOnce(name, () => (failures ? import(`./panels/${name}.js?${failures}`) : PANELS[name]()));
  const [loaded] = await Promise.all([module, ...(STYLED_PANELS.includes(name) ? [] : LAZY_STYLES.map(loadStyle))]);
  return loaded;
}

/** Load the module for expanded matrix rows, which the first paint does not need. */
export async function detailModule() {
  const [module] = await Promise.all([loadOnce("detail", () => import("./multipath/detail.js")), loadStyle("tasks.css")]);
  return module;
}

/** Load the module for the Overview's cards, which its verdict does not wait for. */
export async function cardsModule() {
  const [module] = await Promise.all([loadOnce("cards", () => import("./overview/cards.js")), loadStyle("san.css"), loadStyle("incidents.css")]);
  return module;
}

/** Load all modules in advance. Later, the agent may be unreachable, or upgraded to a version with incompatible modules. */
export async function preload() {
  for (let polls = 0; polls < MAX_POLLS; polls++) {
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    if (!loaders.busy) break; // visible data has priority
  }
  if (!document.hidden) await new Promise(afterPaint);
  for (const load of [cardsModule, detailModule, ...STEP_DIALOGS]) await load().catch(() => {});
  for (const name of Object.keys(PANELS)) await panelModule(name).catch(() => {}); // a failure is reported when the panel is opened
}
