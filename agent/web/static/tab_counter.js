// Shows the number of errors and warnings in the browser tab's title and icon, on every panel and also while the page is hidden.

import { attr } from "./dom.js";
import { formatNumber } from "./strings.js";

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
export function startTabCounter(headlines) {
  const icon = document.querySelector("link[rel=icon]");
  const defaultIcon = icon.getAttribute("href");
  headlines.on("changed", () => {
    const n = headlines.count("error") + headlines.count("warning");
    const isStale = headlines.state !== null && !headlines.isCurrent;
    count = `${n ? formatNumber(n) : ""}${isStale ? "?" : ""}`;
    setTabTitle(baseTitle);
    const iconName = `${headlines.count("error") ? "failed" : "degraded"}-${n > MAX_ICON_COUNT ? "many" : n}`;
    attr(icon, "href", n ? `/static/icons/${iconName}.svg` : defaultIcon);
  });
}
