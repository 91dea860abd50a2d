// The words of a problem. In English, the message and the next step are the agent's. In other languages they are built from its fields.

import { attr } from "../dom.js";
import { translateCause } from "../san/causes.js";
import { codeText, formatAge, formatTime, language, t, tOr } from "../strings.js";
import { capitalizedDescription, capitalizedMessage, endedHint } from "../typography.js";
import { commandText, messageText } from "../widgets/command.js";

/** The state whose icon and colour each severity uses, the worst first. */
export const SEVERITY_STATES = { error: "failed", warning: "degraded", info: "pending" };
const MAX_NAMES = 4;
/** A problem that may have begun earlier has no duration until it has been observed for this long. */
const MIN_INEXACT_SECONDS = 10;

/**
 * Return the title as `{words, localized, original}`. `parts` are those of the SAN, if they have been loaded.
 *
 * `original` is the agent's message if the translation omits details. Only a cause that has left some paths is translated in full.
 */
export function describeProblem(problem, cause, parts) {
  const title = language === "en" ? null : translate(problem, cause, parts);
  if (title === null) return { words: capitalizedMessage(problem.message), localized: false, original: "" };
  const isComplete = cause !== undefined && problem.severity !== "error";
  return { words: title, localized: true, original: isComplete ? "" : problem.message };
}

function translate(problem, cause, parts) {
  const title = cause ? parts && translateCause(cause, parts, problem) : codeTitle(problem);
  if (!title) return null;
  return [title, cause?.maintenance && t("shared.planned"), problem.io_waits && t("problem.hanging")].filter(Boolean).join(" ");
}

function codeTitle({ code, names, count, nodes }) {
  const where = [abbreviate(names, count), nodes.length > 0 && t("search.on", { nodes: abbreviate(nodes) })].filter(Boolean).join(" ");
  const title = capitalizedDescription(codeText(code));
  return where ? `${title}: ${where}.` : `${title}.`;
}

/** Return the next step as `{words, localized}`. Only known steps have a translation, because another one may advise against them. */
export function nextStep({ hint, standard_step: step, reason_step: ofReason }) {
  let translation = null;
  if (language !== "en" && ofReason) translation = translateReason(ofReason);
  else if (language !== "en" && step !== null) translation = tOr(`problem.next.${step}`, null);
  return { words: translation ?? endedHint(hint), localized: translation !== null };
}

function translateReason({ key, values, candidates, has_others: hasOthers }) {
  const names = candidates.map((name) => tOr(`reason.name.${name}`, name)).join("; ");
  const step = tOr(`reason.step.${key}`, null, { ...values, candidates: names });
  return step !== null && hasOthers ? `${step} ${t("reason.others", values)}` : step;
}

/** Return the start and the duration. `now` is the agent's time, because the browser's clock may differ. */
export function durationText({ since, since_before: mayBeOlder }, now) {
  const seconds = Math.max(0, (Date.parse(now) - Date.parse(since)) / 1000);
  if (mayBeOlder && seconds < MIN_INEXACT_SECONDS) return "";
  return t(mayBeOlder ? "problem.since-before" : "problem.since", { since: formatTime(since), duration: formatAge(seconds) });
}

/** Return the options of `commandText` for a problem's step: its typed steps, and the users' texts that it may repeat. */
export function stepOptions({ id, acceptable, message, steps = [], names = [], guests, storages }) {
  // The next step can omit the acceptance, which the agent offers for every problem that can be intended.
  const acceptance = { role: "accept", text: "", nodes: [], commands: [{ name: "accept", arguments: [id], placeholders: [] }] };
  return { about: message, steps: acceptable ? [...steps, acceptance] : steps, literals: [...names, ...storages, ...guests.map(({ name }) => name)] };
}

/** Show a result of `describeProblem`. */
export function paintTitle(element, { words, localized }) {
  messageText(element, words);
  attr(element, "lang", localized ? null : "en");
}

/** Show a result of `nextStep`. The options are those of `commandText`. */
export function paintStep(element, { words, localized }, options) {
  commandText(element, words, options);
  attr(element, "lang", localized ? null : "en");
}

/** Return the first names as a list, and the number of the others. */
export function abbreviate(names, total = names.length) {
  const shown = names.slice(0, MAX_NAMES);
  return shown.join(", ") + (total > shown.length ? t("events.text.and-more", { n: total - shown.length }) : "");
}
