// The agent's messages and steps, with commands as code that has a copy button.
//
// The agent and the catalogues mark commands, settings and values with backticks. A mount point, a label or a program's output can contain
// backticks too, and nothing in a sentence shows who wrote them. The place of a text therefore decides:
//
// - A message describes what has happened, and can quote anything. It never has a command: use `messageView()` or `messageText()`.
// - A step, or a fixed text of Pathmesh, has commands: use `commandView()` or `commandText()`. Pass the step's message as `about`.
//   The agent replaces the backticks of a user's text that only the step contains (`in_sentence` in store/shell.py).
// - A user's text on its own has no markup: use `isolated()` or `text()`.
//
// Pass the typed `steps` with every hint of a response. Those that the page can carry out get a button (see steps/operations.js).

import { attr, fill, h, uniqueId } from "../dom.js";
import { t } from "../strings.js";
import { copyText } from "./copy_button.js";

/**
 * A program with an argument, or a program that is useful without one. Settings such as `no_path_retry queue` are not worth copying.
 * Typed steps list only the commands of Pathmesh, so they cannot replace this syntax.
 */
const COMMAND = /^(?!find_multipaths |failback |prio )[a-z][a-z\d-]*(?:[._][a-z]+fs)? [^={]|^\/\S+ -|^(?:dmesg|iscsi-iname|lsblk|lvs|pvs|vgs)$/;

/** A setting with an underscore in its name, and perhaps its value. */
const SETTING = /^[a-z.]*_\w+(?: \w+)?$/;

/** A quotation, which is skipped, or a part between backticks that is not inside a word or a path. */
const SPANS = /(?<!\w)(?:'[^']*'|"[^"]*")(?!\w)|(?<![^\s(])`([^` ][^`]*)(?<![ (])`(?![\w/])/g;

const shownByElement = new WeakMap();
const knownLiterals = new Set();
let stepButtons = () => null;

/** Set the function that renders the buttons of typed steps. The shell provides it, because their dialogs use this module. */
export function setStepButtons(render) {
  stepButtons = render;
}

const isDemo = () => document.documentElement.hasAttribute("data-demo");

/** Return the node of a demo that the text `after` a command names. Some steps have their node only in their text. */
const namedDemoNode = (after) => (isDemo() ? /^ \(?on (n\d+)\b/.exec(after)?.[1] : undefined);

/** Return the words `after` a command of a demo that name the one node on which it runs, or "". The command repeats them. */
function repeatedPlace(line, after) {
  const node = /^pathmesh demo on (n\d+) [^&|]*$/.exec(line)?.[1];
  const [place = "", ...nodes] = /^ (?:\(on (n\d+)\)|on (n\d+)\b(?!(?:,| and| or) n?\d))/.exec(after) ?? [];
  return node && nodes.includes(node) ? place : "";
}

/** Return a command as it must be typed to run on `node`. On the page of a demo, it would otherwise reach the host's real agent. */
function pastable(line, node) {
  if (!isDemo()) return line;
  return line.replace(/(^|&& |\| )pathmesh (?!--demo |demo\b)/g, node ? `$1pathmesh demo on ${node} ` : "$1pathmesh --demo ");
}

/** Create a command: its text as code, and a button that copies it. The button has no text, so that a selection contains only the command. */
export function command(written) {
  const line = pastable(written);
  const code = h("code", { id: uniqueId("command"), translate: "no" }, line);
  const copy = h("button", { type: "button", class: "copy", "aria-label": t("multipath.copy"), "aria-describedby": code.id, title: t("multipath.copy") });
  copy.addEventListener("click", () => copyText(code.textContent, code));
  return h("span", { class: "command" }, code, copy);
}

const quotedView = (quoted) => h("code", { class: "quoted" }, quoted);

/**
 * Return the children that show `words`.
 *
 * `render` gets a part between backticks and the text after it. It returns null, or `{element, omitted}` with the start of that text that
 * the element makes redundant.
 */
function replaceSpans(words, literals, render) {
  const children = [];
  let end = 0;
  for (const match of maskLiterals(words, [...literals, ...knownLiterals]).matchAll(SPANS)) {
    if (match[1] === undefined) continue;
    const spanEnd = match.index + match[0].length;
    const rendered = render(words.slice(match.index + 1, spanEnd - 1), words.slice(spanEnd));
    if (rendered === null) continue;
    const { element, omitted = "" } = rendered;
    children.push(words.slice(end, match.index), element);
    end = spanEnd + omitted.length;
  }
  return [...children, words.slice(end)].filter((child) => child !== "");
}

const messageChildren = (message) => replaceSpans(message, [], (quoted) => (SETTING.test(quoted) ? { element: quotedView(quoted) } : null));

function stepChildren(hint, { about, steps = [], literals = [], copy = true, node }) {
  const words = replaceSpans(hint, literals, (quoted, after) => {
    if (SETTING.test(quoted)) return { element: quotedView(quoted) };
    if (about?.includes(`\`${quoted}\``)) return null;
    const step = steps.find(({ text }) => text.includes(`\`${quoted}\``));
    const line = pastable(quoted, namedDemoNode(after) ?? step?.nodes[0] ?? node);
    const element = copy && step?.role !== "quoted" && COMMAND.test(quoted) ? command(line) : quotedView(line);
    return { element, omitted: repeatedPlace(line, after) };
  });
  return [...words, copy && hint !== "" && stepButtons(steps)];
}

/** Return the text with the backticks of the literals replaced by spaces, so that all positions stay the same. */
function maskLiterals(words, literals) {
  let masked = words;
  for (const literal of literals) {
    if (literal?.includes("`")) masked = masked.split(literal).join(literal.replaceAll("`", " "));
  }
  return masked;
}

function paint(element) {
  const { message, step, options } = shownByElement.get(element);
  fill(element, messageChildren(message), message && step ? " · " : null, stepChildren(step, options));
  attr(element, "data-verbatim", message.includes("`"));
}

/** Unchanged content keeps its nodes, and so the focus and the selection. */
function show(element, content) {
  if (JSON.stringify(shownByElement.get(element)) === JSON.stringify(content)) return;
  shownByElement.set(element, content);
  paint(element);
}

/** Show a message in `element`, followed by any `hint` with its typed `steps`. The message keeps its backticks, except around a setting. */
export function messageText(element, message, hint, steps) {
  show(element, { message: message ?? "", step: hint ?? "", options: { about: message, steps } });
}

/**
 * Show a step in `element`, with the parts between backticks as code. A part that is a command gets a copy button.
 *
 * A step can repeat a name. A part therefore stays text if it is also in the message `about`, in one of the `literals`, or in quotation
 * marks. Pass `copy: false` inside a link, a button or a summary, which must not contain a button. Pass the typed `steps` if the response
 * has them: they give each command its node, and a step with the role `quoted` has no button, because any of its commands may lose data.
 * Pass `node` if the step is shown under the name of the node that gives it.
 */
export function commandText(element, step, options = {}) {
  show(element, { message: "", step: step ?? "", options });
}

/** Create a `<bdi>` that shows a message, as `messageText` does. */
export function messageView(message, attributes = {}, hint = "", steps = []) {
  const element = h("bdi", attributes);
  messageText(element, message, hint, steps);
  return element;
}

/** Create a `<bdi>` that shows a step, as `commandText` does. */
export function commandView(step, attributes = {}, options = {}) {
  const element = h("bdi", attributes);
  commandText(element, step, options);
  return element;
}

/** Remember users' texts that any message may contain, such as the labels of ports, and correct the messages that are already shown. */
export function noteLiterals(texts) {
  const added = texts.filter((literal) => literal?.includes("`") && !knownLiterals.has(literal));
  if (!added.length) return;
  for (const literal of added) knownLiterals.add(literal);
  for (const { parentElement } of document.querySelectorAll(".command, code.quoted")) {
    if (shownByElement.has(parentElement)) paint(parentElement);
  }
}
