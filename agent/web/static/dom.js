// Helpers that create and update DOM elements.
//
// Data from the agent can originate on any node. It only ever becomes text or an attribute value: this module never parses markup.

const INVISIBLE_CHARACTERS = /[\u0000-\u001f\u007f-\u009f\u00ad\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ufff9-\ufffb]/g;

/**
 * Return the text as one line in which nothing is hidden. A line break becomes "↵" and a tab a space, because users type both. Other
 * control characters and bidirectional formatting characters become `\uXXXX` escapes.
 */
export function escapeInvisible(value) {
  const line = String(value).replace(/\r?\n/g, " ↵ ").replaceAll("\t", " ");
  return line.replace(INVISIBLE_CHARACTERS, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`);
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
