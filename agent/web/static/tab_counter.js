// Shows the number of LUNs with problems in the browser tab's title and icon, on every panel and also while the page is hidden.

import { attr } from "./dom.js";
import { hasProblem, isDown } from "./multipath/cells.js";
import { Matrix } from "./multipath/matrix.js";
import { formatNumber } from "./strings.js";

/** The polling interval of a hidden page, which has no event stream. */
const HIDDEN_POLL_MS = 20_000;
/** The icon has room for one digit. */
const MAX_ICON_COUNT = 9;

let baseTitle = document.title;
let count = "";

/** Set the tab title. The count is shown in front of it. */
export function setTabTitle(newTitle) {
  baseTitle = newTitle;
  const title = count ? `(${count}) ${baseTitle}` : baseTitle;
  if (document.title !== title) document.title = title;
}

/** Keep the count up to date. A count that may be stale gets a question mark. */
export function startTabCounter(app) {
  const icon = document.querySelector("link[rel=icon]");
  const defaultIcon = icon.getAttribute("href");
  const matrix = (app.matrix ??= new Matrix(app.live, app.showError));

  function show() {
    const problemRows = [...matrix.values()].filter(hasProblem);
    const isStale = matrix.failing || (!document.hidden && ["stale", "logged-out"].includes(app.live.state));
    count = `${problemRows.length ? formatNumber(problemRows.length) : ""}${isStale ? "?" : ""}`;
    setTabTitle(baseTitle);
    const iconName = `${problemRows.some(isDown) ? "failed" : "degraded"}-${problemRows.length > MAX_ICON_COUNT ? "many" : problemRows.length}`;
    attr(icon, "href", problemRows.length ? `/static/icons/${iconName}.svg` : defaultIcon);
  }

  matrix.on("changed", show);
  app.live.on("state", show);
  setInterval(() => document.hidden && matrix.load().then(show), HIDDEN_POLL_MS);
}
