// The live rollout status of one edit on each node.

import { get, segment } from "../api.js";
import { attr, fill, h, isolated, stateIcon, syncChildren, text } from "../dom.js";
import { createLoader } from "../loaders.js";
import { compare, formatNumber, t, tOr } from "../strings.js";
import { messageText } from "../widgets/command.js";

const MIN_POLL_MS = 500;
const MAX_POLL_MS = 5000;
const RELOAD_EVENTS = ["apply", "edit", "node", "member-joined", "member-left", "member-retired", "state", "resumed", "gap"];
/** The rollout states of a node, most urgent first, with the visual style of each. */
const STATE_STYLES = { failed: "failed", unknown: "unknown", waiting: "pending", committed: "pending", held: "pending", applied: "healthy", "not-applicable": "absent" };
const STATES = Object.keys(STATE_STYLES);
const MAX_NODES = 64;

/** Return whether a node may progress without an event and must be polled. An unreachable node causes an event when it returns. */
const needsPolling = ({ state, reporter }, hosts) => reporter === "fresh" && (["waiting", "unknown"].includes(state) || (hosts && state === "committed"));

/**
 * The view of one edit's rollout.
 *
 * While the view is active and the page is visible, it reloads on relevant events. It also polls while a node is in progress, and backs off
 * if nothing changes.
 */
export class Rollout {
  #app;
  #edit = null;
  #active = false;
  #timer = 0;
  #pollMs = MIN_POLL_MS;
  #lastCounts = "";
  #unsubscribers;
  #reload;

  constructor(app) {
    this.#app = app;
    this.state = h("p", { class: "rollout-sum" });
    this.bar = h("div", { class: "rollout-bar", "aria-hidden": "true" });
    this.nodes = h("ul", { class: "rollout-nodes", "aria-label": t("history.rollout.nodes") });
    this.more = h("p", { class: "muted", hidden: true });
    this.element = h("div", { class: "rollout", hidden: true }, this.state, this.bar, this.nodes, this.more);
    this.#reload = createLoader(() => this.#load(), (error) => (error.code === "trial-aborted" ? this.#paintAborted() : app.showError(error)), () => this.#active);
    this.#unsubscribers = RELOAD_EVENTS.map((kind) => app.live.on(kind, () => this.#restartPolling()));
  }

  /** Select the edit to show. */
  set edit(edit) {
    if (edit === this.#edit) return;
    this.#edit = edit;
    this.#restartPolling();
  }

  /** Whether the view is visible. */
  set active(active) {
    this.#active = active;
    clearTimeout(this.#timer);
    this.#restartPolling();
  }

  close() {
    this.active = false;
    for (const unsubscribe of this.#unsubscribers) unsubscribe();
  }

  #restartPolling() {
    this.#pollMs = MIN_POLL_MS;
    this.#poll();
  }

  #poll() {
    if (this.#active && this.#edit !== null && !document.hidden) this.#reload();
  }

  async #load() {
    const edit = this.#edit;
    const rollout = await get(`/v1/rollout/${segment(edit)}`);
    if (edit !== this.#edit) return;
    this.#paint(rollout);
    clearTimeout(this.#timer);
    const fingerprint = JSON.stringify(rollout.counts);
    this.#pollMs = fingerprint === this.#lastCounts ? Math.min(2 * this.#pollMs, MAX_POLL_MS) : MIN_POLL_MS;
    this.#lastCounts = fingerprint;
    if (this.#active && rollout.nodes.some((node) => needsPolling(node, rollout.hosts))) this.#timer = setTimeout(() => this.#poll(), this.#pollMs);
  }

  #paintAborted() {
    this.element.hidden = false;
    this.bar.hidden = this.nodes.hidden = this.more.hidden = true;
    this.state.dataset.fingerprint = "";
    fill(this.state, t("trial.verdict.aborted"));
  }

  #paint({ nodes, counts, hosts, done }) {
    this.element.hidden = this.bar.hidden = this.nodes.hidden = false;
    const reached = hosts ? counts.applied + counts["not-applicable"] : counts.committed;
    const style = counts.failed ? "failed" : done ? "healthy" : counts.unknown && reached + counts.unknown === nodes.length ? "unknown" : "pending";
    const summary = t(hosts ? "history.rollout.sum-applied" : "history.rollout.sum-committed", { done: reached, n: nodes.length });
    if (this.state.dataset.fingerprint !== style + summary) {
      fill(this.state, h("span", { class: "state", "data-state": style }, stateIcon(style), summary));
    }
    this.state.dataset.fingerprint = style + summary;
    const parts = STATES.filter((state) => counts[state] > 0).reverse();
    syncChildren(this.bar, parts, (state) => state, (state) => h("span", { "data-state": hosts || state !== "committed" ? STATE_STYLES[state] : "healthy" }), (part, state) => {
      part.style.flexGrow = counts[state];
    });
    const listed = [...nodes].sort((a, b) => (nodes.length > MAX_NODES ? STATES.indexOf(a.state) - STATES.indexOf(b.state) : 0) || compare(a.node, b.node));
    syncChildren(this.nodes, listed.slice(0, MAX_NODES), ({ node }) => node,
      ({ node }) => h("li", {}, h("span", { class: "state" }, h("span", { class: "mark", "aria-hidden": "true" })), isolated(node, { class: "strong" }), h("span"), isolated("", { class: "muted" })),
      (item, node) => {
        const [state, , label, message] = item.children;
        const nodeStyle = !hosts && node.state === "committed" ? "healthy" : STATE_STYLES[node.state] ?? "unknown";
        attr(item, "data-rollout", node.state);
        attr(state, "data-state", nodeStyle);
        attr(state.firstElementChild, "data-state", nodeStyle);
        text(label, !hosts && node.state === "committed" ? t("history.rollout.received") : tOr(`history.rollout.${node.state}`, node.state));
        messageText(message, node.message ? `${node.message}${node.code ? ` (${node.code})` : ""}` : "");
      });
    this.more.hidden = nodes.length <= MAX_NODES;
    text(this.more, t("history.rollout.more", { n: Math.max(0, nodes.length - MAX_NODES) }));
    attr(this.element, "data-done", done);
    attr(this.bar, "title", STATES.filter((state) => counts[state]).map((state) => `${tOr(`history.rollout.${state}`, state)}: ${formatNumber(counts[state])}`).join(", "));
  }
}
