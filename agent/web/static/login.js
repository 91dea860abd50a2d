// The login page, which exchanges the secret in the URL fragment for a session.
//
// Browsers do not send the fragment, so no server logs the secret and link previews do not consume it. A fragment that starts with "/" is
// not a secret. It is the route that the user tried to open without a session, and it is opened after login.

import { get, logIn, Problem } from "./api.js";
import { text } from "./dom.js";
import { localize, t } from "./strings.js";

const statusLine = document.getElementById("what");
const instructions = document.getElementById("how");
const command = document.getElementById("command");
let returnRoute = "";

function showInstructions(message) {
  text(statusLine, message);
  text(instructions, t("login.how"));
  command.hidden = false;
}

/** Open the main page. It is always at "/", whatever else the URL contains. */
const openMainPage = () => location.replace(`/${returnRoute}`);

/** Log in with the secret in the URL. Without a secret, use the existing session. */
async function tryLogin() {
  const fragment = location.hash.slice(1);
  if (fragment.startsWith("/")) returnRoute = `#${fragment}`;
  const link = fragment.startsWith("/") ? "" : fragment;
  if (link) {
    history.replaceState(null, "", location.pathname + returnRoute);
    text(statusLine, t("login.working"));
  }
  try {
    await (link ? logIn(link) : get("/v1/whoami"));
    openMainPage();
  } catch (error) {
    if (error instanceof Problem && error.code.startsWith("link-")) showInstructions(t(`login.${error.code}`));
    else showInstructions(error.status === 401 ? t("login.needed") : error.message);
  }
}

localize(document);
// Pasting a new link into this tab changes only the fragment and does not reload the page.
addEventListener("hashchange", () => location.hash && tryLogin());
// The user may have logged in from another tab.
document.addEventListener("visibilitychange", () => document.hidden || get("/v1/whoami").then(openMainPage, () => {}));
await tryLogin();
