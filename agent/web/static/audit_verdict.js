// The verdict of an audit report and its open warnings, for the Audit panel and the Overview.

import { language, tOr } from "./strings.js";

/** Errors come first, then what is broken now, then the weaknesses. */
const rank = ({ severity, broken }) => (severity === "error" ? 0 : 2) + (broken ? 0 : 1);

/** Return a field of the report in the page's language. */
export const translated = (item, field) => item[language === "de" ? `${field}_de` : field];

/** Return warnings or gaps without those that the agent has folded into an earlier one, which then has the fields of its fold. */
export const folded = (entries) => entries.filter((entry) => !entry.is_repeat)
  .map((entry) => ({ text: entry.evidence ?? entry.reason, ...entry, ...entry.fold, cures: curesOf(entry) }));

/** Return `{hint, steps}` for each cure. An entry's typed steps do not describe a fold whose members have different cures. */
function curesOf({ cure, steps, fold }) {
  if (!fold) return [{ hint: cure, steps }];
  return fold.steps.map((hint) => ({ hint, steps: hint === cure ? steps : [] }));
}

/** Return all warnings, each with the `code` of its check. */
export const allWarnings = ({ checks }) => checks.flatMap((check) => folded(check.warnings).map((warning) => ({ ...warning, code: check.code })));

/** Return the warnings that are not accepted, the worst first. */
const openWarnings = (report) => allWarnings(report).filter(({ accepted }) => !accepted).sort((a, b) => rank(a) - rank(b));

/** Return the problems of the status that open warnings repeat, each with these `warnings`, and then the other open warnings. */
export function openFindings(report) {
  const open = openWarnings(report);
  const problems = report.problems.map((problem) => ({ ...problem, broken: true, warnings: open.filter(({ problems }) => problems.includes(problem.id)) }));
  return [...problems.filter(({ warnings }) => warnings.length > 0), ...open.filter(({ problems }) => problems.length === 0)].sort((a, b) => rank(a) - rank(b));
}

/** Return the verdict as `{words, style}`. `style` is the state whose icon and colour it uses. */
export function auditVerdict(report) {
  const open = openFindings(report);
  // An acceptance may stand for a layer that was not checked.
  const isSound = Object.values(report.answers).every(({ answer }) => answer === "yes");
  const { key, text, parameters } = report.conclusion;
  const words = tOr(`audit.conclusion.${key}`, text, parameters);
  if (open.length > 0) return { words, style: open[0].severity === "error" ? "failed" : "degraded" };
  return { words, style: report.verdict === "passed" && isSound ? "healthy" : "unknown" };
}
