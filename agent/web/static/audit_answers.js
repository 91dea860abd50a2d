// The two answers with which the Audit panel begins.

import { h, stateIcon } from "./dom.js";
import { abbreviate } from "./problems/text.js";
import { formatNumber, t } from "./strings.js";

/** The state whose icon and colour each answer uses, the worst first. */
const STATES = { no: "failed", "cannot-tell": "unknown", yes: "healthy" };

/** Return one paragraph for failover and one for a reboot. */
export function answerViews({ answers: { failover, reboot } }) {
  return [answerView("failover", failover, [...caveats(failover), ...outageSentences(failover.outage)]), answerView("reboot", reboot, [])];
}

function answerView(question, answer, sentences) {
  const state = STATES[answer.answer];
  const words = `${t(`audit.question.${question}`)}: ${hosts(answer).join("; ") || t(`audit.nothing.${question}`)}.`;
  return h("p", { "data-question": question }, h("span", { class: "state", "data-state": state }, stateIcon(state), words), " ", sentences.join(" "));
}

function hosts({ by_node: byNode, accepted }) {
  const parts = [];
  for (const value of Object.keys(STATES)) {
    const nodes = Object.keys(byNode).filter((node) => byNode[node] === value);
    const [plain, others] = [nodes.filter((node) => !accepted.includes(node)), nodes.filter((node) => accepted.includes(node))];
    if (plain.length) parts.push(t(`audit.answer.${value}`, { nodes: abbreviate(plain) }));
    if (others.length) parts.push(t(`audit.accepted-answer.${value}`, { nodes: abbreviate(others) }));
  }
  return parts;
}

function* caveats({ answer, paths_down: pathsDown, not_checked: codes, reasons }) {
  if (pathsDown.length) yield t("audit.paths-down", { nodes: abbreviate(pathsDown) });
  else if (reasons.length) yield t("audit.doubt", { reason: reasons[0] });
  if (answer === "yes" && codes.length) yield t("audit.beyond", { list: codes.map((code) => t(`audit.beyond.${code}`)).join(", ") });
}

function* outageSentences({ seconds, shortest, is_uniform: isUniform, not_queued: notQueued, unknown }) {
  if (shortest) {
    const time = seconds === null ? t("audit.outage.unlimited") : `${formatNumber(seconds)} s`;
    const needsPlace = !isUniform && shortest.where !== notQueued?.where;
    yield t("audit.outage.shortest", { time: needsPlace ? `${time} (${shortest.where})` : time });
  }
  if (notQueued) yield t("audit.outage.not-queued", { place: notQueued.where });
  if (unknown) yield t("audit.outage.unknown", { place: unknown.where });
}
