// Lists of findings, most severe first. Similar findings are grouped into one expandable line.

import { h, syncChildren } from "../dom.js";
import { t } from "../strings.js";
import { commandView, messageText, messageView } from "../widgets/command.js";

const SEVERITY_RANK = { error: 0, warning: 1, info: 2 };
/** The codes that have their own summary text. Any other group is summarized by its first finding. */
const CODES_WITH_SUMMARY = ["alias-changed", "alias-digit", "lun-not-seen", "map-removed"];

const groupKey = ({ severity, code, option, message }) => `${severity} ${code ?? message} ${option}`;
const idOf = ({ severity, key, option, message }) => `${severity} ${key} ${option} ${message}`;
const severityLabel = (severity) => h("span", { class: "visually-hidden" }, `${t(`configuration.severity.${severity}`)}: `);

/** Render one finding as a list item. `suffix` is placed after the message. */
export function findingView({ severity, message, hint, steps, node }, suffix = null) {
  const stepView = hint ? commandView(hint, { class: "hint" }, { about: message, steps, node }) : null;
  return h("li", { class: "finding", "data-severity": severity }, severityLabel(severity), messageView(message), suffix, stepView);
}

function groupView({ severity }) {
  return h("li", { class: "finding alike", "data-severity": severity }, h("details", {}, h("summary", {}, severityLabel(severity), h("bdi")), h("ul", { class: "faults" })));
}

function groupSummary(group) {
  const [{ code, message }] = group;
  const n = new Set(group.map(({ key }) => key)).size;
  return CODES_WITH_SUMMARY.includes(code) && n > 1 ? t(`configuration.kind.${code}`, { n }) : t("configuration.alike", { message, n: group.length - 1 });
}

/** Update a list with grouped findings. Expanded groups stay expanded. `suffix(finding)` returns content to place after a message. */
export function paintGroupedFindings(list, findings, suffix = () => null) {
  const groups = new Map();
  for (const finding of new Map(findings.map((item) => [idOf(item), item])).values()) {
    if (!groups.has(groupKey(finding))) groups.set(groupKey(finding), []);
    groups.get(groupKey(finding)).push(finding);
  }
  const itemView = (finding) => findingView(finding, suffix(finding));
  syncChildren(list, [...groups.values()].sort(([a], [b]) => SEVERITY_RANK[a.severity] - SEVERITY_RANK[b.severity]),
    (group) => (group.length > 1 ? groupKey : idOf)(group[0]),
    (group) => (group.length > 1 ? groupView : itemView)(group[0]),
    (element, group) => {
      if (group.length === 1) return;
      messageText(element.querySelector("summary bdi"), groupSummary(group));
      syncChildren(element.querySelector("ul"), group, idOf, itemView);
    });
}

/** Create a list of grouped findings, or return null if there are none. */
export function findingsView(findings) {
  if (!findings.length) return null;
  const list = h("ul", { class: "faults" });
  paintGroupedFindings(list, findings);
  return list;
}
