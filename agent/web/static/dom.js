// Helpers that create and update DOM elements, and the modal dialog.
//
// Data from the agent can originate on any node. It only ever becomes text or an attribute value: this module never parses markup.

import { commandText } from "./widgets/command.js";

const INVISIBLE_CHARACTERS = /[\u0000-\u001f\u007f-\u009f\u00ad\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ufff9-\ufffb]/g;

/** Return the text with control characters and bidirectional formatting characters replaced by `\uXXXX` escapes. */
export function escapeInvisible(value) {
  return String(value).replace(INVISIBLE_CHARACTERS, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/**
 * Create an element.
 *
 * Attributes that are null, undefined or false are omitted. `on` maps event names to listeners. Children that are not DOM nodes become
 * text.
 */
export function h(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (name === "on") {
      for (const [event, listener] of Object.entries(value)) element.addEventListener(event, listener);
    } else {
      attr(element, name, value);
    }
  }
  append(element, children);
  return element;
}

function append(element, children) {
  for (const child of children.flat()) {
    if (child === null || child === undefined || child === false) continue;
    element.append(child instanceof Node ? child : escapeInvisible(child));
  }
}

/** Set an attribute if its value differs. null, undefined and false remove it. An `href` must start with "#" or "/". */
export function attr(element, name, value) {
  if (value === null || value === undefined || value === false) {
    if (element.hasAttribute(name)) element.removeAttribute(name);
    return;
  }
  const newValue = value === true ? "" : String(value);
  if (name === "href" && !/^[#/]/.test(newValue)) throw new TypeError(`href ${newValue}`);
  if (/^(on|style$|src)/.test(name)) throw new TypeError(`attribute ${name}`);
  if (element.getAttribute(name) !== newValue) element.setAttribute(name, newValue);
}

/** Set the text of an element that has no other children. Return whether the text changed. */
export function text(element, value) {
  const newValue = escapeInvisible(value ?? "");
  if (element.textContent === newValue) return false;
  const firstChild = element.firstChild;
  if (firstChild !== null && firstChild === element.lastChild && firstChild.nodeType === Node.TEXT_NODE) firstChild.data = newValue;
  else element.textContent = newValue;
  return true;
}

/** Wrap text from a node or a user in `<bdi>`, so that it cannot change the direction of the surrounding text. */
export function isolated(value, attributes = {}) {
  return h("bdi", attributes, value);
}

/** Replace all children. */
export function fill(element, ...children) {
  element.replaceChildren();
  append(element, children);
}

const childrenByParent = new WeakMap();

/**
 * Reconcile the children of `parent` with `items`: one child per item, in order.
 *
 * A child is reused for as long as its key is present, which preserves focus, selection and typed input. `create(item)` returns the element
 * for a new key. `update(element, item)` is called for every item.
 */
export function syncChildren(parent, items, keyOf, create, update = () => {}) {
  const before = childrenByParent.get(parent) ?? new Map();
  const after = new Map();
  for (const item of items) {
    const key = keyOf(item);
    const element = before.get(key) ?? create(item);
    update(element, item);
    after.set(key, element);
  }
  for (const [key, element] of before) if (after.get(key) !== element && element.parentNode === parent) element.remove();
  orderChildren(parent, [...after.values()]);
  childrenByParent.set(parent, after);
}

/** Put the children in the given order with as few moves as possible. A focused child keeps the focus. */
export function orderChildren(parent, children) {
  let next = parent.firstChild;
  for (const child of children) {
    if (child === next) {
      next = next.nextSibling;
    } else if (child.isConnected && parent.isConnected && parent.moveBefore) {
      parent.moveBefore(child, next);
    } else {
      parent.insertBefore(child, next);
    }
  }
}

/** Create a button. */
export function button(label, click, attributes = {}) {
  return h("button", { type: "button", ...attributes, on: { click } }, label);
}

/** Create the icon for a state: a shape and a colour. The caller must also give the state as text or in a label. */
export function stateIcon(state) {
  return h("span", { class: "mark", "data-state": state, "aria-hidden": "true" });
}

/** Call `callback` after the next frame has been painted. */
export const afterPaint = (callback) => requestAnimationFrame(() => setTimeout(callback));

let lastId = 0;

/** Return a unique element id. */
export function uniqueId(prefix) {
  lastId += 1;
  return `${prefix}-${lastId}`;
}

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
    const error = h("p", { class: "fault", role: "alert", hidden: true });
    const submitButton = h("button", { type: "submit", class: danger ? "danger" : "primary" }, action);
    const form = h("form", { method: "dialog" }, h("h2", { id: heading }, title), content, error,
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
        commandText(error, [problem.message, problem.hint].filter(Boolean).join(" · "));
        error.hidden = false;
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
