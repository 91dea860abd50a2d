// The one place that marks old data: the connection status in the header, the banner, and a copy of the banner in each open dialog.
//
// The class `is-stale` on the body takes the colour from all content, hatches it, and turns each healthy icon into a question mark
// (style.css). A panel or dialog therefore needs no code for it, as long as it reads through a loader. A view only has to withdraw an
// answer on which an admin would act, such as "this part can be taken down", and to use `loadingNote()` in place of data that it lacks.

import { UNREACHABLE } from "./api.js";
import { attr, h, text } from "./dom.js";
import { formatTime, t } from "./strings.js";
import { commandText, messageText } from "./widgets/command.js";
import { formatError } from "./widgets/notices.js";

/** The panel that displays each API resource, by the first path segment after `/v1/`. */
const PANEL_BY_RESOURCE = {
  matrix: "multipath", luns: "multipath", san: "san", config: "configuration", overrides: "configuration", options: "configuration",
  storages: "configuration", render: "configuration", conflicts: "conflicts", history: "history", rollout: "history", nodes: "nodes",
  members: "nodes", cluster: "nodes", events: "events", guests: "guests", tasks: "tasks", incidents: "incidents", status: "overview",
  audit: "audit", trials: "history",
};
/** How long reconnecting may take before the data is marked. */
const RECONNECT_GRACE_MS = 1000;

/** Create the placeholder for data that has not arrived. While the page is marked, style.css shows the words that promise no answer. */
export function loadingNote() {
  return h("span", { class: "loading-note" }, h("span", {}, t("shell.loading")), h("span", {}, t("stale.not-loaded")));
}

/** Mark the page whenever its data may be old. `currentPanel()` returns the name of the visible panel. */
export function watchFreshness(live, currentPanel) {
  const banner = document.getElementById("stale");
  let timer = 0;

  function mark(isStale) {
    document.body.classList.toggle("is-stale", isStale);
    banner.hidden = !isStale;
    if (isStale) explain(banner, live, currentPanel());
    markDialogs();
  }

  // A modal dialog can cover the banner, and hides it from screen readers.
  function markDialogs() {
    for (const dialog of document.querySelectorAll("dialog")) {
      const note = dialog.querySelector(".stale") ?? h("div", { class: "stale", role: "alert" });
      if (banner.hidden) {
        note.remove();
        continue;
      }
      explain(note, live, currentPanel());
      if (!note.isConnected) dialog.prepend(note);
    }
  }

  function update() {
    clearTimeout(timer);
    const connection = document.getElementById("connection");
    attr(connection, "data-state", live.state);
    text(connection, t(live.lagging.length ? "connection.behind" : `connection.${live.state}`));
    const isStale = live.since !== null || ["stale", "logged-out"].includes(live.state);
    const mayReconnect = live.state === "connecting" && banner.hidden;
    if (isStale && mayReconnect) timer = setTimeout(() => mark(true), RECONNECT_GRACE_MS);
    else mark(isStale);
  }

  new MutationObserver(markDialogs).observe(document.body, { childList: true });
  live.on("state", update);
  update();
}

/** Write into `element` since when the data may be old, and why. */
function explain(element, live, panel) {
  const since = live.since ? formatTime(live.since) : "";
  if (live.state === "logged-out") {
    commandText(element, t("stale.logged-out", { since }));
  } else if (live.lagging.length) {
    const read = live.lagging.filter((loader) => loader.since !== null);
    const unread = live.lagging.filter((loader) => loader.since === null);
    const behind = read.length && t("stale.behind", { since, ...describeLag(read, panel) });
    const missing = unread.length && t("stale.unread", describeLag(unread, panel));
    messageText(element, [behind, missing].filter(Boolean).join(" "));
  } else {
    const reason = live.error && live.error.code !== UNREACHABLE ? ` (${live.error.message})` : "";
    messageText(element, t("stale.lost", { since }) + reason);
  }
}

function describeLag(lagging, panel) {
  const titles = new Set(lagging.map(({ error }) => panelTitle(error.path, panel)));
  return { what: [...titles].join(", "), why: formatError(lagging[0].error) };
}

function panelTitle(path, panel) {
  if (!path) return t(`nav.${panel}`); // a view first loads its data while it is visible
  const resource = path.split(/[/?]/)[2];
  return Object.hasOwn(PANEL_BY_RESOURCE, resource) ? t(`nav.${PANEL_BY_RESOURCE[resource]}`) : path;
}
