// The modal dialog, which has its own entry in the browser history.

import { attr, button, h, uniqueId } from "../dom.js";
import { FormError } from "./form_error.js";

/** The panel in which a button was last pressed. A dialog may have to wait for the agent, and the user can switch panels in that time. */
let requestingPanel = null;
addEventListener("click", ({ target }) => {
  if (target.closest("button") && !target.closest("dialog")) requestingPanel = target.closest(".panel");
}, { capture: true });

/**
 * Give a dialog its own entry in the browser history, and return a function that leaves the entry.
 *
 * `onLeave()` is called when the entry is left by that function, the Back button or other navigation. While `isBusy()` is true, navigation
 * pushes the entry again instead.
 */
function pushHistoryEntry(id, isBusy, onLeave) {
  const address = location.href;
  const entryId = `${performance.timeOrigin} ${id}`; // history entries survive a reload
  const dialogs = [...(history.state?.dialogs ?? []), entryId];
  const enter = () => history.pushState({ dialogs }, "", address);
  let leaving = false;
  const onPopState = () => {
    if (history.state?.dialogs?.includes(entryId)) return;
    if (isBusy() && !leaving) return enter();
    leaving = true;
    removeEventListener("popstate", onPopState);
    onLeave();
  };
  enter();
  addEventListener("popstate", onPopState);
  return () => {
    if (!leaving) history.back();
    leaving = true;
  };
}

/**
 * Show a modal dialog. Resolve to the result of `collect()` if the user confirms, or to null otherwise.
 *
 * If `confirm(value)` throws a Problem, the dialog shows it and stays open with its input intact. The dialog cannot be closed while
 * `confirm` runs, because closing would not undo the request. The Back button closes the dialog. It does not open if the user has left the
 * panel that requested it. The action is disabled while `isReady()` is false, which is checked after each `change` event in the content.
 */
export function dialog({ title, content, action, cancel, collect = () => true, confirm = async () => {}, danger = false, isReady = () => true }) {
  if (requestingPanel?.hidden) return Promise.resolve(null);
  return new Promise((resolve) => {
    const heading = uniqueId("dialog");
    const error = new FormError();
    const submitButton = h("button", { type: "submit", class: danger ? "danger" : "primary" }, action);
    const form = h("form", { method: "dialog" }, h("h2", { id: heading }, title), content, error.element,
      h("div", { class: "actions" }, button(cancel, () => end(), { class: "quiet" }), submitButton));
    const element = h("dialog", { class: "dialog", "aria-labelledby": heading, tabindex: "-1" }, form);
    let result = null;
    let running = false;
    const leave = pushHistoryEntry(heading, () => running, () => {
      element.close();
      element.remove();
      resolve(result);
    });
    // The dialog stays open until the browser has gone back. Otherwise, going back could undo a link that the user follows in between.
    const end = () => {
      running = false;
      form.inert = true;
      leave();
    };
    const setBusy = (busy) => {
      running = busy;
      attr(element, "aria-busy", busy ? "true" : null);
      // Browsers close a dialog after repeated close requests, unless it has closedby="none".
      attr(element, "closedby", busy ? "none" : null);
      if (busy) element.focus(); // a disabled button loses the focus
      for (const actionButton of form.querySelectorAll(".actions button")) actionButton.disabled = busy;
      updateAction();
    };
    const updateAction = () => (submitButton.disabled = running || !isReady());
    error.watch(form);
    form.addEventListener("change", updateAction);
    updateAction();
    form.addEventListener("submit", async (event) => {
      event.preventDefault();
      if (running || form.inert || !isReady()) return;
      setBusy(true);
      try {
        const value = collect();
        await confirm(value);
        result = value;
        end();
      } catch (problem) {
        setBusy(false);
        submitButton.focus();
        error.show(problem);
      }
    });
    element.addEventListener("cancel", (event) => {
      event.preventDefault();
      if (!running) end();
    });
    element.addEventListener("close", () => (running ? element.showModal() : end()));
    document.body.append(element);
    element.showModal();
  });
}
