// One trial: its progress, its evidence, and the buttons that end it.
//
//   state                           event                         effect
//   conducted (started here)        verdict passed or harmed      the page continues or aborts the trial, as the command would
//   conducted                       the user presses a button     watched
//   conducted or watched            this page ends the trial      ended; after an abort, the canaries' recovery is polled
//   conducted or watched            the trial ends elsewhere      the card is removed

import { get, Problem, segment, write } from "../api.js";
import { paintGroupedFindings } from "../configuration/findings.js";
import { removalsOf, removalsView } from "../configuration/removals.js";
import { dryRunWrites } from "../configuration/tabs/preview.js";
import { attr, button, fill, h, isolated, stateIcon, syncChildren, text } from "../dom.js";
import { loadingNote } from "../freshness.js";
import { shortEditId } from "../history/labels.js";
import { Rollout } from "../history/rollout.js";
import { lunNames } from "../lun_names.js";
import { formatTime, t } from "../strings.js";
import { messageText } from "../widgets/command.js";
import { dialog } from "../widgets/dialog.js";
import { formatError } from "../widgets/notices.js";
import { nodesText, notesView } from "./choice.js";

const POLL_MS = 1000;
/** How long the agent may wait for the nodes' reports. A loader would report such a request as lagging. */
const VERDICT_MS = 15_000;
const STYLES = { applying: "pending", soaking: "pending", passed: "healthy", harmed: "failed", undecided: "degraded", continued: "healthy", aborted: "degraded" };
const ACTIONS = { passed: "continue", harmed: "abort" };

const pause = () => new Promise((resolve) => setTimeout(resolve, POLL_MS));

export class TrialCard {
  #app;
  #path;
  #onRemoved;
  #state = "watched";
  #message = "";
  #verdict = "applying";
  #rollout = null;

  constructor(app, trial, onRemoved) {
    this.#app = app;
    this.#path = `/v1/trials/${segment(trial.id)}`;
    this.#onRemoved = onRemoved;
    this.origin = isolated("", { class: "muted" });
    this.status = h("p", { class: "state", role: "status" }, stateIcon("pending"), h("strong", {}, loadingNote()));
    this.message = isolated("", { lang: "en" });
    this.evidence = h("ul", { class: "faults", lang: "en" });
    this.progress = h("label", { class: "choice" }, h("progress", { max: trial.soak_seconds, value: 0 }), h("span"));
    this.nodes = isolated(nodesText(trial));
    this.notes = h("div");
    this.mode = h("p", { class: "muted" }, t("trial.manual"));
    this.buttons = Object.values(ACTIONS).map((action) => button(t(`trial.open.${action}`), () => this.#confirm(action)));
    this.body = h("div", { class: "trial-body" }, this.progress, this.nodes, h("div", { class: "row-of-controls" }, this.buttons, this.mode));
    const title = h("h2", {}, h("a", { href: app.address("history", { edit: trial.id }) }, t("trial.title", { edit: shortEditId(trial.id) })));
    this.element = h("div", { class: "card trial", "data-state": "pending" }, h("div", { class: "row-of-controls" }, title, this.origin), this.status, this.message, this.evidence, this.notes, this.body);
    this.#watch();
  }

  conduct() {
    this.#setState("conducted");
  }

  #setState(state) {
    if (this.#state === "ended") return;
    this.#state = state;
    text(this.mode, t(state === "conducted" ? "trial.automatic" : "trial.manual"));
  }

  async #watch() {
    await this.#poll();
    while (this.#state !== "ended") {
      await pause();
      if (this.#state === "conducted" || (this.#state === "watched" && !document.hidden && this.element.checkVisibility())) await this.#poll();
    }
  }

  async #poll() {
    try {
      const trial = await get(this.#path, { waitsMs: VERDICT_MS });
      if (this.#state === "ended") return;
      this.#paint(trial);
      if (this.#state === "conducted" && Object.hasOwn(ACTIONS, trial.verdict)) await this.#end(ACTIONS[trial.verdict], trial.message);
    } catch (error) {
      if (!(error instanceof Problem)) throw error;
      if (this.#state === "ended") return;
      if (error.status !== 404) this.#paintVerdict("undecided", formatError(error));
      else if (!document.querySelector("body > dialog")) this.remove(); // an open dialog may be ending this trial
    }
  }

  #paint(trial) {
    this.#paintVerdict(Object.hasOwn(STYLES, trial.verdict) ? trial.verdict : "undecided", trial.message);
    paintGroupedFindings(this.evidence, trial.problems.map((problem) => ({ ...problem, hint: "" }))); // the usual cure is the abort
    text(this.origin, `${t("nodes.maintenance.by", { who: trial.author })}, ${formatTime(trial.started)}`);
    attr(this.progress.firstElementChild, "value", trial.soaked_seconds);
    text(this.progress.lastElementChild, t("trial.progress", { done: trial.soaked_seconds, n: trial.soak_seconds }));
    text(this.nodes, nodesText(trial));
    syncChildren(this.notes, trial.notes, String, (note) => notesView([note])[0]);
    for (const control of this.buttons) control.disabled = this.#app.me?.may_write === false;
  }

  #paintVerdict(verdict, message) {
    this.#verdict = verdict;
    for (const styled of [this.element, this.status.firstElementChild]) attr(styled, "data-state", STYLES[verdict]);
    attr(this.element, "data-verdict", verdict);
    text(this.status.lastElementChild, t(`trial.verdict.${verdict}`));
    this.#message = message;
    messageText(this.message, message);
  }

  async #confirm(action) {
    this.#setState("watched"); // the page must not continue a trial while the user types the reason for aborting it
    const reason = h("input", { type: "text", maxlength: 4096, name: "reason", autocomplete: "off" });
    const shownVerdict = this.#verdict;
    const isRisky = action === "continue" && shownVerdict !== "passed";
    const effect = h("div", {}, h("p", {}, t(`trial.what.${action}`)));
    if (action === "abort") this.#showRemovals(effect);
    await dialog({
      title: t(`trial.ask.${action}`),
      content: [effect, isRisky && h("p", { class: "fault" }, t("trial.not-passed")), h("label", { class: "field" }, t("history.revert.reason"), reason)],
      action: t(`trial.do.${action}`),
      cancel: t("shell.cancel"),
      danger: isRisky,
      confirm: async () => {
        const gotWorse = this.#verdict !== shownVerdict && ["harmed", "undecided"].includes(this.#verdict);
        if (action === "continue" && gotWorse) throw new Error(t("trial.got-worse"));
        await this.#end(action, reason.value);
      },
    });
  }

  /** Add what an abort would remove. The dialog does not wait for this, because the abort may be the way out of an outage. */
  async #showRemovals(element) {
    const [preview] = await dryRunWrites([{ method: "POST", path: `${this.#path}/abort`, content: { body: {} } }]);
    if (!(preview instanceof Problem)) element.append(removalsView(removalsOf(preview), lunNames(this.#app)) ?? "");
  }

  async #end(action, reason) {
    const { body: { edit } } = await write("POST", `${this.#path}/${action}`, { body: { reason } });
    if (this.#state === "ended") return;
    this.#setState("ended");
    this.#paintVerdict(action === "abort" ? "aborted" : "continued", this.#verdict === "harmed" ? this.#message : "");
    if (!this.element.checkVisibility()) this.#app.notice(this.status.textContent, { action: { label: t("configuration.show"), onClick: () => this.#app.go("history") } });
    this.#rollout = new Rollout(this.#app);
    this.#rollout.edit = edit;
    this.#rollout.active = true;
    fill(this.body, this.#rollout.element, h("p", {}, button(t("shell.close"), () => this.remove(), { class: "small" })));
    if (action === "abort") this.#watchRecovery();
  }

  async #watchRecovery() {
    const [status, problems] = [h("p", { role: "status" }), h("ul", { class: "faults", lang: "en" })];
    this.body.prepend(status, problems);
    try {
      for (; this.element.isConnected; await pause()) {
        if (document.hidden || !this.element.checkVisibility()) continue;
        const recovery = await get(`${this.#path}/recovery`, { waitsMs: VERDICT_MS });
        messageText(status, recovery.recovered ? t("trial.recovered") : t("trial.recovery", { why: recovery.message }));
        paintGroupedFindings(problems, recovery.problems);
        if (recovery.recovered) return;
      }
    } catch (error) {
      messageText(status, t("trial.recovery", { why: error.message }), error.hint, error.steps);
    }
  }

  remove() {
    this.#setState("ended");
    this.#rollout?.close();
    this.element.remove();
    this.#onRemoved();
  }
}
