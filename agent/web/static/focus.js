// A button that has done its work is often gone, or was disabled meanwhile. The focus then stays in its place, not at the top of the page.

const LOOK_MS = 100;
/** A write and the news of it are over by then; the time in a dialog does not count. */
const MOST_LOOKS = 100;

/** Whether an element is on the page and takes room there. */
export const isShown = (element) => Boolean(element?.getClientRects().length);

/** Whether nothing that can be seen has the focus. */
export const focusIsLost = () => document.activeElement === document.body || !isShown(document.activeElement);

/** Focus what is no control, so that Tab goes on within it and a second Enter does nothing. */
function rest(element) {
  if (!element.hasAttribute("tabindex")) {
    element.tabIndex = -1;
    element.addEventListener("blur", () => element.removeAttribute("tabindex"), { once: true });
  }
  element.focus({ preventScroll: true });
}

/** Watch each button within `root` after it was pressed, until the focus is put elsewhere. Browsers tell no loss of the focus by an event. */
export function keepFocus(root) {
  let timer = 0;
  root.addEventListener("pointerdown", () => clearInterval(timer));
  root.addEventListener("click", (event) => {
    clearInterval(timer);
    const pressed = event.target.closest("button:not([aria-expanded])");
    if (!pressed) return;
    const around = event.composedPath().filter((each) => each instanceof Element && root.contains(each));
    let looks = 0;
    timer = setInterval(() => {
      if (document.querySelector("body > dialog")) return;
      looks += 1;
      if (looks > MOST_LOOKS) clearInterval(timer);
      else if (around.includes(document.activeElement) && !focusIsLost()) return;
      else if (!focusIsLost()) clearInterval(timer);
      else if (isShown(pressed)) pressed.focus({ preventScroll: true });
      else rest(around.find(isShown));
    }, LOOK_MS);
  }, { capture: true });
}
