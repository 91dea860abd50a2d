// The reasons of down paths in words. A reason is `{reason, candidates}`, as the agent lists it for a path, a link or a cause.

import { t, tOr } from "../strings.js";

/** Return the name of a reason. The reason of a later version is shown as its code. */
export const reasonName = (code) => tOr(`reason.name.${code}`, code);

/** Return the distinct reasons as one line, or "". Candidates are shown only while no reason is certain. */
export function reasonsText(reasons = []) {
  const certain = new Set(reasons.map(({ reason }) => reason).filter(Boolean));
  if (certain.size) return [...certain].map(reasonName).join("; ");
  const candidates = new Set(reasons.flatMap((item) => item.candidates ?? []));
  return candidates.size ? t("san.reason.candidates", { reasons: [...candidates].map(reasonName).join("; ") }) : "";
}
