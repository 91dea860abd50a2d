// Findings by kind: the worst first, and one line for all that are alike, which opens to each of them.

import { h, keyed, text } from "../dom.js";
import { t } from "../strings.js";

const RANK = { error: 0, warning: 1, info: 2 };
/** The codes that have words for many of them. Any other kind is told by its first finding. */
const WORDED = ["alias-changed", "alias-digit", "lun-not-seen", "map-removed"];

const kindOf = ({ severity, code, option, message }) => `${severity} ${code ?? message} ${option}`;
const idOf = ({ severity, key, option, message }) => `${severity} ${key} ${option} ${message}`;
const severityWord = (severity) => h("span", { class: "visually-hidden" }, `${t(`configuration.severity.${severity}`)}: `);

/** One finding as an item of a list; `more` stands behind its message. */
export function findingView({ severity, message, hint }, more = null) {
  return h("li", { class: "finding", "data-severity": severity }, severityWord(severity), h("bdi", {}, message), more, hint ? h("bdi", { class: "hint" }, hint) : null);
}

function kindView({ severity }) {
  return h("li", { class: "finding alike", "data-severity": severity }, h("details", {}, h("summary", {}, severityWord(severity), h("bdi")), h("ul", { class: "faults" })));
}

function kindText(alike) {
  const [{ code, message }] = alike;
  const n = new Set(alike.map(({ key }) => key)).size;
  return WORDED.includes(code) && n > 1 ? t(`configuration.kind.${code}`, { n }) : t("configuration.alike", { message, n: alike.length - 1 });
}

/** Keep a list of these findings; a kind that was opened stays open. `more(finding)` gives what stands behind a message. */
export function paintKinds(list, findings, more = () => null) {
  const kinds = new Map();
  for (const found of new Map(findings.map((each) => [idOf(each), each])).values()) {
    if (!kinds.has(kindOf(found))) kinds.set(kindOf(found), []);
    kinds.get(kindOf(found)).push(found);
  }
  const one = (found) => findingView(found, more(found));
  keyed(list, [...kinds.values()].sort(([a], [b]) => RANK[a.severity] - RANK[b.severity]),
    (alike) => (alike.length > 1 ? kindOf : idOf)(alike[0]),
    (alike) => (alike.length > 1 ? kindView : one)(alike[0]),
    (element, alike) => {
      if (alike.length === 1) return;
      text(element.querySelector("summary bdi"), kindText(alike));
      keyed(element.querySelector("ul"), alike, idOf, one);
    });
}

/** A new list of these findings; null if there are none. */
export function kindsView(findings) {
  if (!findings.length) return null;
  const list = h("ul", { class: "faults" });
  paintKinds(list, findings);
  return list;
}
