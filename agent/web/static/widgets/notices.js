// Toast notices. A notice disappears after a few seconds. An error stays until it is closed or no longer applies.

import { button, h, stateIcon, text } from "../dom.js";
import { t } from "../strings.js";

const NOTICE_MS = 8000;
const WARNING_MS = 30_000;
const MAX_ERRORS = 5;

/** The visible notices, by message. */
const activeNotices = new Map();

/** Format an error and its hint as one line. */
export const formatError = ({ message, hint }) => [message, hint].filter(Boolean).join(" · ");

/**
 * Show a notice.
 *
 * With `error`, the notice stays, and repetitions only increase its counter. With `action` (`{label, onClick}`), it has a button and also
 * stays. A `warning` is shown for longer. `view` is an element to show instead of the plain message.
 */
export function notice(message, { error = null, action = null, warning = false, view = h("bdi", {}, message) } = {}) {
  const existing = activeNotices.get(message);
  if (existing && error) {
    existing.times += 1;
    existing.count.hidden = false;
    text(existing.count, t("shell.times", { n: existing.times }));
    return;
  }
  dismiss(message);
  const count = h("span", { class: "muted", hidden: true });
  const element = h("p", { class: error ? "notice fault" : "notice", "data-warning": warning ? "true" : null }, warning && stateIcon("degraded"), view, count,
    action && button(action.label, action.onClick, { class: "small" }), button("×", () => dismiss(message), { class: "quiet", "aria-label": t("shell.close") }));
  const timer = error || action ? 0 : setTimeout(() => dismiss(message), warning ? WARNING_MS : NOTICE_MS);
  activeNotices.set(message, { element, count, timer, error, times: 1 });
  document.getElementById("notices").append(element);
  const errors = [...activeNotices].filter(([, entry]) => entry.error);
  if (errors.length > MAX_ERRORS) dismiss(errors[0][0]);
}

/** Dismiss the error notices whose error satisfies `predicate`. */
export function dismissErrors(predicate) {
  for (const [message, { error }] of activeNotices) if (error && predicate(error)) dismiss(message);
}

function dismiss(message) {
  const { element, timer } = activeNotices.get(message) ?? {};
  clearTimeout(timer);
  element?.remove();
  activeNotices.delete(message);
}
