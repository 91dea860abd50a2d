// The warnings that follow a write. They are those that the command prints, and `write` of api.js announces them for every write.

import { guestList } from "./multipath/guests.js";
import { abbreviate } from "./problems/text.js";
import { t } from "./strings.js";
import { messageView } from "./widgets/command.js";
import { notice } from "./widgets/notices.js";

const MAX_GUESTS = 4;
/** The agent sends only a few warnings about kept queueing, and each names other maps, so they are not merged. */
const kindOf = ({ code, message }) => (!code || code === "queueing-kept" ? message : code);

/** Show a notice for each kind of warning in a response, except for the `shown` ones, which the user has confirmed in a preview. */
export function showWriteWarnings({ body, unreplicated, shown }) {
  if (unreplicated) notice(t("shared.unreplicated"), { warning: true });
  const confirmed = new Set(shown.map((warning) => asFinding(warning).message));
  const findings = findingsOf(body).filter(({ severity, message }) => severity !== "info" && !confirmed.has(message));
  for (const [first, ...alike] of Map.groupBy(findings, kindOf).values()) {
    const message = alike.length > 0 ? t("configuration.alike", { message: first.message, n: alike.length }) : first.message;
    notice(message, { warning: true, view: messageView(message, { lang: "en" }, first.hint, first.steps) });
  }
  if (body.unreached_nodes?.length) notice(t("shared.cancel-unreached", { nodes: abbreviate(body.unreached_nodes) }), { warning: true });
  for (const message of body.maintenance ? maintenanceWarnings(body) : []) {
    if (!confirmed.has(message)) notice(message, { warning: true });
  }
}

/** Return the sentences about what still uses a node's LUNs, from the response to the start of its maintenance or to a dry run of that. */
export function maintenanceWarnings({ name: node, guests, mounts = [] }) {
  const warnings = [];
  if (guests?.running.length) warnings.push(t("shared.guests-running", { node, guests: guestList(guests, MAX_GUESTS) }));
  if (mounts.length > 0) {
    const more = mounts.length - MAX_GUESTS;
    const names = [...mounts.slice(0, MAX_GUESTS), ...(more > 0 ? [t("multipath.guests-more", { n: more })] : [])];
    warnings.push(t("shared.still-mounted", { node, mounts: names.join(", ") }));
  }
  return warnings;
}

const asFinding = (warning) => (typeof warning === "string" ? { message: warning } : warning);

/** Return the warnings of a change, of a task's plan, and of accepted paths. */
function findingsOf({ warnings = [], plan, accepted }) {
  const findings = [...warnings, ...(plan?.risks ?? [])].map(asFinding);
  const risks = Array.isArray(accepted) ? accepted.filter(({ warning }) => warning) : [];
  for (const [warning, entries] of Map.groupBy(risks, (entry) => entry.warning)) {
    findings.push({ message: `${abbreviate(entries.map(({ node }) => node))}: ${warning}` });
  }
  return findings;
}
