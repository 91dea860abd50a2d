// The answer to "can this part be taken down now?".
//
// An outdated yes could make an admin cut the last path of a LUN. A yes is therefore withdrawn as soon as anything changes, and is shown
// again only if it was requested after that change. Every answer is withdrawn while the page is not live.

import { get } from "../api.js";
import { attr, fill, h, isolated, stateIcon, text } from "../dom.js";
import { createLoader, throttle } from "../loaders.js";
import { guestLabel } from "../multipath/guests.js";
import { compare, t } from "../strings.js";
import { commandView, messageView } from "../widgets/command.js";

const THROTTLE_MS = 300;
/** Time alone changes the answer: a path settles, a report gets old, a maintenance period expires. */
const POLL_MS = 3000;
const MAX_LOSSES_SHOWN = 8;
const STYLES = { yes: "healthy", no: "failed", unknown: "degraded", checking: "pending", offline: "unknown" };

export class StopAnswer {
  #live;
  #part = "";
  /** Counts the changes, so that a response can be recognized as older than the last one. */
  #generation = 0;
  #answer = null;
  #painted = "";
  #timer = 0;
  #load;

  constructor(live) {
    this.#live = live;
    this.verdict = h("p", { class: "san-verdict", role: "status" }, stateIcon("pending"), h("strong"));
    this.details = h("div", { class: "san-reasons" });
    this.element = h("div", { class: "san-answer" }, h("h3", {}, t("san.stop.question")), this.verdict, this.details);
    this.#load = createLoader(() => this.#fetch(), () => {}, () => this.#part !== "");
    const reload = throttle(this.#load, THROTTLE_MS);
    for (const kind of ["matrix", "event", "gap", "resumed", "state"]) {
      live.on(kind, () => {
        if (!this.#part) return this.#show(null); // without an agent, a panel that is opened again shows this placeholder
        this.#generation += 1;
        if (live.state !== "live" || this.#answer?.answer === "yes") this.#show(null);
        else this.#show(this.#answer);
        if (live.connected) reload();
      });
    }
  }

  /** Show the answer for a part and keep it current. "" stops that. */
  follow(part) {
    if (part === this.#part) return;
    this.#part = part;
    this.#generation += 1;
    this.#show(null);
    this.#load();
  }

  async #fetch() {
    clearTimeout(this.#timer);
    const [part, generation] = [this.#part, this.#generation];
    if (!part) return;
    try {
      const answer = await get(`/v1/san/ok-to-stop?${new URLSearchParams({ parts: part })}`);
      if (part === this.#part && (generation === this.#generation || answer.answer !== "yes")) this.#show(answer);
    } catch (error) {
      if (part === this.#part) this.#show({ answer: "unknown", causes: [error] });
      throw error;
    } finally {
      this.#timer = setTimeout(() => this.#live.connected && !document.hidden && this.#load(), POLL_MS);
    }
  }

  #show(answer) {
    const isLive = this.#live.state === "live";
    this.#answer = isLive ? answer : null;
    const verdict = !isLive ? "offline" : answer === null ? "checking" : answer.answer === "yes" || answer.answer === "no" ? answer.answer : "unknown";
    const fingerprint = JSON.stringify([verdict, this.#answer]);
    if (fingerprint === this.#painted) return;
    this.#painted = fingerprint;
    attr(this.element, "data-answer", verdict);
    for (const styled of [this.verdict, this.verdict.firstElementChild]) attr(styled, "data-state", STYLES[verdict]);
    text(this.verdict.lastElementChild, t(`san.stop.${verdict}`));
    fill(this.details, this.#answer === null ? [] : explain(this.#answer));
  }
}

/** Render an answer other than yes, for a dialog. */
export function answerView(answer) {
  const verdict = answer.answer === "no" ? "no" : "unknown";
  return [h("p", { class: "san-verdict", "data-state": STYLES[verdict] }, stateIcon(STYLES[verdict]), h("strong", {}, t(`san.stop.${verdict}`))), ...explain(answer)];
}

function explain({ answer, causes = [], reconnections = [], warnings = [], would_lose: losses = [], not_checked: omissions = [] }) {
  const luns = [...Map.groupBy(losses, ({ lun }) => lun).values()];
  return [
    ...causes.map(causeView),
    ...reconnections.map((step) => h("p", { lang: "en" }, commandView(step.text, {}, { steps: [step] }))),
    luns.length > 0 && h("p", {}, t("san.stop.would-lose", { n: luns.length })),
    luns.length > 0 && h("ul", {}, luns.slice(0, MAX_LOSSES_SHOWN).map(describeLoss),
      luns.length > MAX_LOSSES_SHOWN && h("li", {}, t("search.more", { n: luns.length - MAX_LOSSES_SHOWN }))),
    ...warnings.map((warning) => h("p", { lang: "en" }, stateIcon("degraded"), " ", messageView(warning))),
    ...(answer === "yes" ? omissions : []).map(({ message }) => h("p", { class: "muted" }, t("san.stop.not-checked"), " ", messageView(message, { lang: "en" }))),
    answer === "yes" && h("p", { class: "muted" }, t("san.stop.scope"), " ", t("san.stop.confirm")),
  ];
}

/** Render a cause or an error with its steps. The page asks again by itself, so it omits a step that only waits. */
function causeView({ message, steps = [], while_waiting: whileWaiting }) {
  const hint = whileWaiting === message ? "" : steps.map((step) => step.text).join(". ");
  return h("p", { lang: "en" }, messageView(message), hint !== "" && ". ", commandView(hint, {}, { about: message, steps }));
}

/** Describe the nodes, guests and mount points that would lose one LUN. */
function describeLoss(losses) {
  const [{ lun, name }] = losses;
  const users = losses.flatMap((loss) => [...(loss.guests?.running ?? []).map(guestLabel), ...(loss.mounts ?? [])]);
  return h("li", {}, h("strong", {}, isolated(name || lun)), " ", isolated(t("search.on", { nodes: losses.map(({ node }) => node).sort(compare).join(", ") })),
    users.length > 0 && isolated(` · ${users.join(", ")}`, { class: "muted" }));
}
