// The browser's tab: its title and its icon count the LUNs with which something is wrong, whichever panel is shown, and while none is seen.

import { attr } from "./dom.js";
import { isDown, isWrong } from "./multipath/cells.js";
import { Matrix } from "./multipath/rows.js";
import { number } from "./strings.js";

/** A page that nobody sees has no stream, and asks so often. */
const UNSEEN_MS = 20_000;
/** The icon has room for one digit. */
const MOST = 9;

let name = document.title;
let count = "";

/** Say what the tab is called, after its count. */
export function nameTab(now) {
  name = now;
  const title = count ? `(${count}) ${name}` : name;
  if (document.title !== title) document.title = title;
}

/** Count from the beginning of the stream on. What may be old has a question mark. */
export function countInTab(app) {
  const icon = document.querySelector("link[rel=icon]");
  const plain = icon.getAttribute("href");
  const matrix = (app.matrix ??= new Matrix(app.live, app.failed));

  function show() {
    const wrong = [...matrix.values()].filter(isWrong);
    const old = matrix.failing || (!document.hidden && ["stale", "logged-out"].includes(app.live.state));
    count = `${wrong.length ? number(wrong.length) : ""}${old ? "?" : ""}`;
    nameTab(name);
    const look = `${wrong.some(isDown) ? "failed" : "degraded"}-${wrong.length > MOST ? "many" : wrong.length}`;
    attr(icon, "href", wrong.length ? `/static/icons/${look}.svg` : plain);
  }

  matrix.on("changed", show);
  app.live.on("state", show);
  setInterval(() => document.hidden && matrix.load().then(show), UNSEEN_MS);
}
