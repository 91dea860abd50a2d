// Commands as code with a copy button.
//
// The agent and the catalogues mark commands, settings and values with backticks. Only their texts may pass through this module. Show a
// user's text, such as a label, a reason or a guest's name, with `isolated()` or `text()`. A message can contain such texts too. Their
// backticks stay text if the message has them in quotation marks, if the caller lists them in `literals`, or after `noteLiterals()`.

import { fill, h, uniqueId } from "../dom.js";
import { t } from "../strings.js";
import { copyText } from "./copy_button.js";

/** A program with an argument, or a program that is useful without one. Settings such as `no_path_retry queue` are not worth copying. */
const COMMAND = /^(?!find_multipaths |failback |prio )[a-z][a-z\d-]*(?:[._][a-z]+fs)? [^={]|^\/\S+ -|^(?:dmesg|iscsi-iname|lsblk|lvs|pvs|vgs)$/;

/** A quotation, which is skipped, or a part between backticks that do not touch a word. */
const SPANS = /(?<!\w)(?:'[^']*'|"[^"]*"|`([^` ][^`]*)`)(?!\w)/g;

/** The list with which an error of the SAN ends. It can name guests that the caller does not know. */
const GUEST_LIST = /\(guests: .*\)/;

const shownByElement = new WeakMap();
const knownLiterals = new Set();

/** Return a command as it must be typed. On the page of a demo, a pasted command would otherwise reach the host's real agent. */
function pastable(line) {
  if (!document.documentElement.hasAttribute("data-demo")) return line;
  return line.replace(/(^|&& |\| )pathmesh (?!--demo |demo\b)/g, "$1pathmesh --demo ");
}

/** Create a command: its text as code, and a button that copies it. The button has no text, so that a selection contains only the command. */
export function command(written) {
  const line = pastable(written);
  const code = h("code", { id: uniqueId("command"), translate: "no" }, line);
  const copy = h("button", { type: "button", class: "copy", "aria-label": t("multipath.copy"), "aria-describedby": code.id, title: t("multipath.copy") });
  copy.addEventListener("click", () => copyText(code.textContent, code));
  return h("span", { class: "command" }, code, copy);
}

/**
 * Return the children that show `message`, with the parts between backticks as code. A part that is a command gets a copy button.
 *
 * Backticks inside one of the `literals` stay text, as does a backtick without a partner. Pass `copy: false` inside a link, a button or a
 * summary, which must not contain a button.
 */
export function withCommands(message, { literals = [], copy = true } = {}) {
  const words = String(message ?? "");
  const children = [];
  let end = 0;
  for (const match of maskLiterals(words, [GUEST_LIST.exec(words)?.[0], ...knownLiterals, ...literals]).matchAll(SPANS)) {
    if (match[1] === undefined) continue;
    const quoted = words.slice(match.index + 1, match.index + match[0].length - 1);
    children.push(words.slice(end, match.index), copy && COMMAND.test(quoted) ? command(quoted) : h("code", { class: "quoted" }, pastable(quoted)));
    end = match.index + match[0].length;
  }
  return [...children, words.slice(end)].filter((child) => child !== "");
}

/** Return the text with the backticks of the literals replaced by spaces, so that all positions stay the same. */
function maskLiterals(words, literals) {
  let masked = words;
  for (const literal of literals) {
    if (literal?.includes("`")) masked = masked.split(literal).join(literal.replaceAll("`", " "));
  }
  return masked;
}

/** Show `message` in `element`, as `withCommands` does. An unchanged message keeps its nodes, and so the focus and the selection. */
export function commandText(element, message, options = {}) {
  const signature = JSON.stringify([message ?? "", options]);
  if (shownByElement.get(element)?.signature === signature) return;
  shownByElement.set(element, { signature, message, options });
  fill(element, withCommands(message, options));
}

/** Create a `<bdi>` that shows a message, like `isolated()` but with its commands. */
export function messageView(message, attributes = {}, options = {}) {
  const element = h("bdi", attributes);
  commandText(element, message, options);
  return element;
}

/** Remember users' texts that any message may contain, such as the labels of ports, and correct the messages that are already shown. */
export function noteLiterals(texts) {
  const added = texts.filter((literal) => literal?.includes("`") && !knownLiterals.has(literal));
  if (!added.length) return;
  for (const literal of added) knownLiterals.add(literal);
  for (const { parentElement } of document.querySelectorAll(".command, code.quoted")) {
    const shown = shownByElement.get(parentElement);
    if (shown) fill(parentElement, withCommands(shown.message, shown.options));
  }
}
