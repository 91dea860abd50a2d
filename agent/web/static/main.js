// The application shell: routes the URL fragment to a panel, and owns the event stream and the session.

import { logOut, Problem } from "./api.js";
import { attr, button, escapeInvisible, fill, h, text } from "./dom.js";
import { keepFocus } from "./focus.js";
import { loadingNote, watchFreshness } from "./freshness.js";
import { Headlines } from "./headlines.js";
import { LiveConnection, LiveResource } from "./live.js";
import { loaders } from "./loaders.js";
import { Navigation } from "./navigation.js";
import { cardsModule, DEFAULT_PANEL, detailModule, panelModule, PANELS, preload } from "./panels.js";
import { ProblemLine } from "./problems/line.js";
import { verdictOf } from "./problems/verdict.js";
import { offerSteps } from "./steps/buttons.js";
import { localize, t } from "./strings.js";
import { setTabTitle, startTabCounter } from "./tab_counter.js";
import { messageView } from "./widgets/command.js";
import { dialog } from "./widgets/dialog.js";
import { dismissErrors, formatError, notice } from "./widgets/notices.js";
import { showWriteWarnings } from "./write_warnings.js";

const live = new LiveConnection();
const navigation = new Navigation(document.getElementById("nav"), document.getElementById("subnav"));

/** The context that is passed to every panel. */
const app = {
  live,
  /** `{user, may_write, node, cluster, version}` */
  me: null,
  /** The resource that provides `me`. */
  self: new LiveResource(live, "/v1/whoami", []),
  /** `/v1/nodes`, reloaded when a node's status, apply state or membership changes. */
  nodes: new LiveResource(live, "/v1/nodes", ["node", "apply", "cells", "direct-use", "member-joined", "member-left", "member-retired", "edit", "late-edit"]),
  /** `/v1/conflicts`, reloaded when a conflict is opened, resolved or changed. */
  conflicts: new LiveResource(live, "/v1/conflicts", ["conflict-opened", "conflict-resolved", "edit", "late-edit", "snapshot-taken"]),
  /** `/v1/trials`, reloaded after each edit. */
  trials: new LiveResource(live, "/v1/trials", ["edit", "late-edit", "snapshot-taken"]),
  /** The cluster's state and its current problems. */
  headlines: new Headlines(live, (error) => app.showError(error)),
  /** The line that leads from the other panels to the Overview. */
  problemLine: null,
  /** Set the badge on a panel's navigation link, with a description for screen readers. "" removes the badge. */
  badge: (panel, label, description) => navigation.setBadge(panel, label, description),
  /** Return the URL parameters of the current panel. */
  parameters: () => parseRoute().parameters,
  /** Navigate to a panel. */
  go(panel, parameters = {}) {
    location.hash = address(panel, parameters);
  },
  /** Replace the URL parameters of the current panel without adding a history entry. */
  setParameters(parameters) {
    history.replaceState(history.state, "", address(parseRoute().panel, parameters));
  },
  /** Set the URL parameters that a panel's navigation link opens it with. */
  setLinkParameters(panel, parameters) {
    navigation.setAddress(panel, address(panel, parameters));
  },
  address,
  cardsModule,
  detailModule,
  /** Show a notice for a few seconds. */
  notice,
  /** Show an API error. Bugs in the page go to the console instead, and the banner already reports a missing session. */
  showError(error) {
    if (!(error instanceof Problem)) reportError(error);
    else if (error.status !== 401) notice(formatError(error), { error, view: messageView(error.message, {}, error.hint, error.steps) });
  },
};
offerSteps(app);
app.problemLine = new ProblemLine(app, document.getElementById("problem-line"));

function address(panel, parameters = {}) {
  const query = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value !== "" && value !== null && value !== undefined));
  return `#/${panel}${query.size ? `?${query}` : ""}`;
}

function parseRoute() {
  const [path, query = ""] = location.hash.replace(/^#\/?/, "").split("?", 2);
  return { panel: Object.hasOwn(PANELS, path) ? path : DEFAULT_PANEL, parameters: Object.fromEntries(new URLSearchParams(query)) };
}

// -- panels ------------------------------------------------------------------------------------------------------------

const main = document.getElementById("main");
const mounted = new Map();
let currentPanel = null;

/** Return the names of the panels that have unsaved input, according to their `unsaved()` method. */
const unsavedPanels = () => [...mounted].filter(([, { view }]) => view?.unsaved?.()).map(([name]) => name);

/** Load and mount a panel. On failure, the panel shows an error until a retry succeeds. */
async function mount(name, panel) {
  let module;
  try {
    module = await panelModule(name);
  } catch {
    showLoadFailure(name, panel);
    return;
  }
  panel.section.replaceChildren();
  try {
    panel.view = module.mount(panel.section, app);
  } catch (error) {
    reportError(error);
    showLoadFailure(name, panel);
  }
}

/** Show that a panel failed to load. A browser may cache a failed import or dependency until the page is reloaded, so offer that too. */
function showLoadFailure(name, panel) {
  panel.failures += 1;
  const reload = panel.failures > 1 && button(t("shell.reload"), () => location.reload());
  fill(panel.section, h("div", { class: "panel-head" }, h("h1", {}, t(`nav.${name}`))),
    h("p", { class: "fault", role: "alert" }, t("shell.panel-failed")), h("p", {}, button(t("shell.panel-again"), () => route()), reload));
}

async function route() {
  const { panel: name } = parseRoute();
  navigation.show(name);
  setTabTitle(`${t(`nav.${name}`)} · ${app.me?.cluster ? escapeInvisible(app.me.cluster) : "Pathmesh"}`);
  const switched = currentPanel !== name;
  if (switched && currentPanel !== null) {
    const before = mounted.get(currentPanel);
    before.section.hidden = true;
    before.view?.hide?.();
  }
  currentPanel = name;
  if (!mounted.has(name)) {
    // Hidden panels stay mounted, which preserves typed input, expanded rows and scroll positions.
    const section = h("section", { class: "panel", "data-panel": name });
    main.append(section);
    mounted.set(name, { section, view: null, mounting: null, failures: 0 });
  }
  const panel = mounted.get(name);
  panel.section.hidden = false;
  const needsMount = panel.view === null;
  if (needsMount) {
    panel.mounting ??= mount(name, panel).finally(() => (panel.mounting = null));
    await panel.mounting;
  }
  if (currentPanel !== name) {
    panel.section.hidden = true;
    return;
  }
  app.problemLine.follow(panel.view);
  panel.view?.show?.(app.parameters());
  if (switched || needsMount) panel.view?.shown?.();
}

function showVerdict() {
  const { kind, style, label } = verdictOf(app.headlines);
  const link = document.getElementById("verdict");
  attr(link, "href", address(DEFAULT_PANEL));
  attr(link, "data-state", style);
  attr(link.closest("header"), "data-verdict", style);
  if (kind === "loading") fill(link, loadingNote());
  else text(link, label);
}

// -- session -----------------------------------------------------------------------------------------------------------

let version = null;

function showSelf(me) {
  app.me = me;
  live.emit("me", me);
  text(document.getElementById("where"), `${me.cluster} · ${me.node}`);
  text(document.getElementById("who"), me.user);
  setTabTitle(`${t(`nav.${parseRoute().panel}`)} · ${escapeInvisible(me.cluster)}`);
  version ??= me.version;
  // Offer a reload instead of forcing one, so that unsaved input is not lost.
  if (me.version !== version) notice(t("shell.other-version"), { action: { label: t("shell.reload"), onClick: () => location.reload() } });
}

localize(document);
keepFocus(main);
watchFreshness(live, () => parseRoute().panel);
showVerdict();
loaders.recovered = (error) => dismissErrors((shownError) => formatError(shownError) === formatError(error));
app.self.on("changed", showSelf);
app.headlines.on("changed", showVerdict);
addEventListener("hashchange", route);
addEventListener("pathmesh:written", ({ detail }) => showWriteWarnings(detail));
// Ask before the user leaves the page with unsaved input.
let leaving = false;
addEventListener("beforeunload", (event) => !leaving && unsavedPanels().length && event.preventDefault());
document.getElementById("logout").addEventListener("click", async () => {
  if (unsavedPanels().length) {
    const confirmed = await dialog({ title: t("shell.unsaved"), content: h("p", {}, t("shell.unsaved-what", { panels: unsavedPanels().map((name) => t(`nav.${name}`)).join(", ") })), action: t("shell.logout"), cancel: t("shell.cancel"), danger: true });
    if (!confirmed) return;
  }
  try {
    await logOut();
  } catch (error) {
    app.showError(error);
    return;
  }
  leaving = true;
  location.replace("/login");
});
// The skip link must not change the URL fragment, which selects the panel.
document.querySelector(".skip").addEventListener("click", (event) => {
  event.preventDefault();
  main.focus();
});
app.conflicts.on("changed", ({ conflicts: { length: n } }) => app.badge("conflicts", n || "", t("overview.conflicts", { n })));
app.trials.on("changed", ({ trials }) => app.badge("history", trials.length ? t("trial.badge") : "", t("trial.is-open")));
// Resources load after the stream connects, so that no event is missed in between. If the stream fails, load them anyway.
live.on("state", (state) => state === "stale" && app.me === null && [app.self, app.nodes, app.conflicts].forEach((resource) => resource.reload()));
startTabCounter(app.headlines);
live.start();
await route();
live.on("resumed", () => {
  if (mounted.get(currentPanel)?.view === null) route();
  preload();
});
preload();
