// The problems of a guest. The cluster's problems come first, each once, with one next step and with their harm to this guest.
//
// The guest's findings repeat them in detail and have dangerous steps, so they are folded. A finding that no problem covers is not: the
// cluster's list is bounded, and omits nodes in maintenance.

import { h, stateIcon } from "../dom.js";
import { describeProblem, nextStep, SEVERITY_STATES } from "../problems/text.js";
import { codeText, language, t } from "../strings.js";
import { commandView, messageView } from "../widgets/command.js";

const severityRank = ({ severity }) => Object.keys(SEVERITY_STATES).indexOf(severity);

/** Return the blocks for a guest. `parts` are those of the SAN, if they have loaded. */
export function problemViews({ problems, causes }, guest, parts) {
  const own = (guest.problems ?? problems).filter((problem) => guest.findings.some((finding) => concerns(problem, finding, guest.node)));
  const isCovered = (finding) => own.some((problem) => concerns(problem, finding, guest.node) && severityRank(problem) <= severityRank(finding));
  const entries = [
    ...own.map((problem) => ({ severity: problem.severity, title: describeProblem(problem, causes.find(({ id }) => id === problem.cause), parts), step: nextStep(problem), steps: problem.steps })),
    ...guest.findings.filter((finding) => !isCovered(finding)).map(findingEntry),
  ];
  const details = guest.findings.filter((finding) => isCovered(finding) && !own.some(({ message }) => message === finding.message)).map(findingEntry);
  const list = (items) => h("ul", { class: "guest-problems" }, items.map((entry) => entryView(entry, guest)));
  return [
    entries.length > 0 && list(entries.sort((a, b) => severityRank(a) - severityRank(b))),
    details.length > 0 && h("details", { class: "folded" }, h("summary", {}, t("guests.findings", { n: details.length })), list(details)),
  ];
}

/** Return whether a problem of the cluster accounts for a finding on a node. */
function concerns(problem, finding, node) {
  if (!problem.nodes.includes(node)) return false;
  if (finding.cause) return problem.cause === finding.cause;
  return problem.ids.some((id) => finding.ids.includes(id));
}

function findingEntry({ severity, code, message, hint, steps }) {
  const title = language === "en" ? { words: message, localized: false, original: "" } : { words: codeText(code), localized: true, original: message };
  return { severity, title, step: { words: hint, localized: false }, steps };
}

function entryView({ severity, title, step, steps }, guest) {
  const state = SEVERITY_STATES[severity] ?? "unknown";
  const wordsView = ({ words, localized }) => messageView(words, { lang: localized ? null : "en" });
  const stepView = commandView(step.words, { lang: step.localized ? null : "en" }, { about: title.original || title.words, steps, literals: [guest.name] });
  return h("li", { "data-state": state }, stateIcon(state), h("div", {},
    h("strong", {}, h("span", { class: "visually-hidden" }, `${t(`configuration.severity.${severity}`)}: `), wordsView(title)),
    Boolean(title.original) && h("p", { class: "muted" }, wordsView({ words: title.original, localized: false })),
    Boolean(step.words) && h("p", {}, t("multipath.hint", { hint: "" }), stepView)));
}
