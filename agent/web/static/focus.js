// Focus recovery. A button is often removed or disabled after its action. The focus then stays nearby instead of jumping to the top of the page.

const POLL_MS = 100;
/** Enough polls for a write and the resulting update to finish. Time spent in a dialog is not counted. */
const MAX_POLLS = 100;

/** Return whether an element is rendered. */
export const isShown = (element) => Boolean(element?.getClientRects().length);

/** Return whether no visible element has the focus. */
export const focusIsLost = () => document.activeElement === document.body || !isShown(document.activeElement);

/** Focus an element that is not a control, so that Tab continues inside it and a second Enter does nothing. */
function focusContainer(element) {
  if (!element.hasAttribute("tabindex")) {
    element.tabIndex = -1;
    element.addEventListener("blur", () => element.removeAttribute("tabindex"), { once: true });
  }
  element.focus({ preventScroll: true });
}

/** Watch each pressed button in `root` until the user moves the focus. This polls, because browsers fire no event for this loss of focus. */
export function keepFocus(root) {
  let timer = 0;
  root.addEventListener("pointerdown", () => clearInterval(timer));
  root.addEventListener("click", (event) => {
    clearInterval(timer);
    const pressed = event.target.closest("button:not([aria-expanded])");
    if (!pressed) return;
    const ancestors = event.composedPath().filter((target) => target instanceof Element && root.contains(target));
    let polls = 0;
    timer = setInterval(() => {
      if (document.querySelector("body > dialog")) return;
      polls += 1;
      if (polls > MAX_POLLS) clearInterval(timer);
      else if (ancestors.includes(document.activeElement) && !focusIsLost()) return;
      else if (!focusIsLost()) clearInterval(timer);
      else if (isShown(pressed)) pressed.focus({ preventScroll: true });
      else focusContainer(ancestors.find(isShown));
    }, POLL_MS);
  }, { capture: true });
}
