// The two answers with which the Audit panel begins.

import { h, stateIcon } from "./dom.js";
import { abbreviate } from "./problems/text.js";
import { formatNumber, t } from "./strings.js";

/** The state whose icon and colour each answer uses, the worst first. */
const STATES = { no: "failed", "cannot-tell": "unknown", yes: "healthy" };
const MAX_REASONS = 3;

/** Return one paragraph for failover and one for a reboot. */
export function answerViews({ answers: { failover, reboot } }) {
  return [answerView("failover", failover, [...caveats(failover), ...outageSentences(failover.outage)]), answerView("reboot", reboot, [...doubtSentences(reboot)])];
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

function* doubtSentences({ doubts, paths_down: pathsDown = [] }) {
  const doubted = Object.keys(doubts).filter((node) => !pathsDown.includes(node));
  const reasons = [...new Set(doubted.map((node) => doubts[node]))];
  for (const reason of reasons.slice(0, MAX_REASONS)) {
    const nodes = doubted.filter((node) => doubts[node] === reason);
    const isUnambiguous = nodes.length === Object.keys(doubts).length && pathsDown.length === 0;
    yield t(isUnambiguous ? "audit.doubt" : "audit.doubt-on", { reason, nodes: abbreviate(nodes) });
  }
  if (reasons.length > MAX_REASONS) yield t("audit.more-doubts");
}

function* caveats(failover) {
  const { answer, paths_down: pathsDown, not_checked: codes } = failover;
  if (pathsDown.length) yield t("audit.paths-down", { nodes: abbreviate(pathsDown) });
  yield* doubtSentences(failover);
  if (answer === "yes" && codes.length) yield t("audit.beyond", { list: codes.map((code) => t(`audit.beyond.${code}`)).join(", ") });
}

function* outageSentences({ seconds, shortest, is_uniform: isUniform, not_queued: notQueued, unknown }) {
  if (shortest) {
    const needsPlace = !isUniform && shortest.where !== notQueued?.where;
    if (seconds === null) yield t("audit.outage.unlimited");
    else yield t(needsPlace ? "audit.outage.shortest-for" : "audit.outage.shortest", { time: `${formatNumber(seconds)} s`, place: shortest.where });
  }
  if (notQueued) yield t("audit.outage.not-queued", { place: notQueued.where });
  if (unknown) yield t("audit.outage.unknown", { place: unknown.where });
}
