// The two answers with which the Audit panel begins, in the words that the agent sends.

import { h, stateIcon } from "./dom.js";
import { abbreviate } from "./problems/text.js";
import { t, tOr } from "./strings.js";

/** The state whose icon and colour each answer uses. */
const STATES = { no: "failed", "cannot-tell": "unknown", yes: "healthy" };

/** Return one paragraph for failover and one for a reboot. */
export const answerViews = ({ answers }) => Object.entries(answers).map(answerView);

function answerView([question, { answer, summary, details }]) {
  const state = STATES[answer];
  const heading = `${t(`audit.question.${question}`)}: ${summary.map(words).join("; ")}.`;
  const label = h("span", { class: "state", "data-state": state }, stateIcon(state), heading);
  return h("p", { "data-question": question }, label, " ", details.map(words).join(" "));
}

/** Return the translation of a phrase, or else the agent's English text. */
function words({ key, text, parameters }) {
  const nodes = abbreviate(parameters.nodes ?? []);
  const checks = (parameters.checks ?? []).map((code) => tOr(`audit.beyond.${code}`, code)).join(", ");
  return tOr(`audit.phrase.${key}`, text, { ...parameters, nodes, checks });
}
