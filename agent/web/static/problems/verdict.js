// The page's one verdict on the cluster. The first row that applies decides:
//
// | condition                                   | kind                | style                       |
// |---------------------------------------------|---------------------|-----------------------------|
// | nothing has loaded yet                      | loading             | unknown                     |
// | the data may be out of date                 | stale               | unknown                     |
// | there is an error                           | problems            | failed                      |
// | there is a warning                          | problems            | degraded                    |
// | a LUN is down                               | down                | failed                      |
// | some state is unknown                       | unknown             | unknown                     |
// | a maintenance is open, which hides problems | maintenance         | pending                     |
// | otherwise                                   | the cluster's state | green only if it is healthy |

import { t } from "../strings.js";

const KINDS = { healthy: "healthy", unused: "unused", pending: "pending", degraded: "degraded", partial: "down", failed: "down" };
const STYLES = { healthy: "healthy", pending: "pending", maintenance: "pending", degraded: "degraded", down: "failed" };

/** Return `{kind, style, label}`. `style` is the state whose icon and colour it uses, and `label` is short enough for the header. */
export function verdictOf(headlines) {
  const counts = countsText(headlines);
  const verdict = (kind, label = t(`verdict.label.${kind}`)) => ({ kind, style: STYLES[kind] ?? "unknown", label });
  if (headlines.state === null) return verdict("loading", t("shell.loading"));
  if (!headlines.isCurrent) return verdict("stale", counts ? `${counts}?` : t("verdict.label.unknown"));
  if (counts) return { kind: "problems", style: headlines.count("error") > 0 ? "failed" : "degraded", label: counts };
  const kind = Object.hasOwn(KINDS, headlines.state) ? KINDS[headlines.state] : "unknown";
  return verdict(headlines.maintenance.length > 0 && kind !== "down" && kind !== "unknown" ? "maintenance" : kind);
}

/** Return the numbers of problems that are not zero, such as "1 error, 2 warnings", less those that are `shown`. */
export function countsText(headlines, { severities = ["error", "warning"], shown = [] } = {}) {
  const counts = [];
  for (const severity of severities) {
    const n = headlines.count(severity) - shown.filter((problem) => problem.severity === severity).length;
    if (n > 0) counts.push(t(`problem.count.${severity}`, { n }));
  }
  return counts.join(", ");
}

/** Return whether a problem deserves a place in view. Of the notes, only a cause does: its part is down for maintenance. */
export const isNotable = ({ severity, cause }) => severity !== "info" || cause !== null;
