// One node in the list, with its status. When expanded, it shows the node's details, apply problems, maintenance switch and maps.

import { attr, button, fill, h, isolated, stateIcon, syncChildren, text, uniqueId } from "../dom.js";
import { stateLabel } from "../multipath/cells.js";
import { CELL_STATES } from "../multipath/query.js";
import { SEVERITY_STATES } from "../problems/text.js";
import { codeMessage, codeSeverity, formatAge, formatNumber, formatTime, orUnknown, t, tOr } from "../strings.js";
import { commandText, messageText } from "../widgets/command.js";
import { Expandable } from "../widgets/expandable.js";
import { MaintenanceSwitch, maintenanceText } from "./maintenance.js";
import { NodeMaps } from "./maps.js";

const STALE_SECONDS = 5;
const APPLY_STYLES = { "in-sync": "healthy", monitor: "healthy", held: "healthy", pending: "pending", failed: "failed", teardown: "pending", "not-applicable": "absent" };
const DAEMON_STYLES = { running: "healthy", busy: "pending", "not-installed": "absent", unknown: "unknown" };

export class NodeCard extends Expandable {
  #app;
  #name;
  #node = null;
  #member = null;
  #level = null;

  /** `onToggle(name, open)` is called when the user expands or collapses the card. */
  constructor(app, name, onToggle) {
    super();
    this.#app = app;
    this.#name = name;
    const id = uniqueId("node");
    this.opener = button("", () => onToggle(name, this.detail.hidden), { class: "opener", "aria-expanded": "false", "aria-controls": id });
    this.state = stateBox();
    this.role = h("span", { class: "muted role" });
    this.badge = h("span", { class: "badge", hidden: true }, t("nodes.maintenance"));
    this.daemon = stateBox();
    this.apply = stateBox();
    this.luns = h("span", { class: "tallies" });
    this.opener.append(h("span", { class: "words" }, isolated(name, { class: "node-title" }), h("span", { class: "row" }, this.state, this.role, this.badge)),
      labelled(t("nodes.column.daemon"), this.daemon), labelled(t("nodes.column.apply"), this.apply), labelled(t("nodes.column.luns"), this.luns));
    this.errors = h("ul", { class: "problems", "aria-label": t("nodes.errors"), hidden: true });
    this.maintenance = new MaintenanceSwitch(app, name);
    this.facts = h("dl", { class: "facts" });
    this.technical = h("dl", { class: "facts" });
    this.detail = h("div", { class: "opened", id, hidden: true }, this.maintenance.element, this.errors, this.facts,
      h("details", { class: "folded" }, h("summary", {}, t("nodes.technical")), this.technical));
    this.element = h("li", { class: "node", "data-node": name }, this.opener, this.detail);
  }

  createLiveView() {
    const maps = new NodeMaps(this.#app, this.#name);
    this.detail.append(maps.element);
    return maps;
  }

  onOpen() {
    this.#paintOpen();
  }

  /** `node` is an item of /v1/nodes and `member` an item of /v1/members. `member` and the feature `level` are null until they are known. */
  update(node, member, level) {
    this.#node = node;
    this.#member = member;
    this.#level = level;
    const showAge = node.state !== "online" && node.age_seconds !== null;
    paintState(this.state, node.state, tOr(`node.${node.state}`, node.state) + (showAge ? ` · ${t("nodes.heard", { age: formatAge(node.age_seconds) })}` : ""));
    text(this.role, tOr(`nodes.role.${node.role}`, node.role));
    this.badge.hidden = !node.maintenance;
    attr(this.badge, "title", maintenanceText(member?.maintenance) || null);
    const reachable = isReachable(node);
    paintState(this.daemon, reachable ? DAEMON_STYLES[node.daemon] ?? "failed" : "unknown", daemonLabel(node) + (node.tools_version ? ` · ${node.tools_version}` : ""));
    paintState(this.apply, reachable ? APPLY_STYLES[node.apply.state] ?? "unknown" : "unknown", applyLabel(node, node.apply.errors.map(({ code }) => code).join(", ")));
    const cellStates = CELL_STATES.filter((state) => node.cells[state] && state !== "absent");
    syncChildren(this.luns, cellStates, (state) => state, (state) => h("span", { class: "marked state", "data-state": state }), (tally, state) => text(tally, t("nodes.tally", { count: node.cells[state], state: stateLabel(state) })));
    attr(this.luns, "data-none", cellStates.length === 0 && orUnknown(reachable && node.daemon === "running" && "–"));
    if (this.open) this.#paintOpen();
  }

  #paintOpen() {
    const node = this.#node;
    const member = this.#member;
    if (node === null) return;
    this.maintenance.update(member);
    const problems = [
      ...node.apply.errors.map((problem) => ({ ...problem, state: applyErrorState(problem) })),
      ...node.apply.notes.map((problem) => ({ ...problem, state: problem.code === "find-multipaths-host" ? "healthy" : noteState(problem.code) })),
      ...node.notes.map((note, index) => ({ code: note, message: codeMessage(note), state: noteState(node.note_codes[index]) })),
    ];
    this.errors.hidden = problems.length === 0;
    syncChildren(this.errors, problems, ({ state, code, message }) => `${state} ${code} ${message}`,
      () => h("li", {}, stateIcon(""), h("div", {}, isolated("", { class: "problem-title" }), isolated("", { class: "problem-hint" })), h("span", { class: "muted" })),
      (item, problem) => {
        const [icon, description, when] = item.children;
        for (const element of [item, icon]) attr(element, "data-state", isReachable(node) ? problem.state : "unknown");
        messageText(description.firstElementChild, problem.message === problem.code ? problem.code : `${problem.message} (${problem.code})`);
        const options = { about: problem.message, steps: problem.steps, node: this.#name };
        commandText(description.lastElementChild, problem.hint ? t("multipath.hint", { hint: problem.hint }) : "", options);
        text(when, problem.since ? t("multipath.times", { n: problem.count, since: formatTime(problem.since) }) : "");
      });
    const { desired, applied, at } = node.apply;
    const facts = [
      ["tools", t("nodes.fact.tools"), orUnknown(node.tools_version)],
      ["daemon", t("nodes.fact.daemon"), isolated(daemonLabel(node))],
      ["apply", t("nodes.fact.apply"), isolated(applyLabel(node, at ? formatTime(at) : ""))],
      ["applied", t("nodes.fact.applied"), applied ? h("code", { title: applied }, applied.slice(0, 12)) : orUnknown(isReachable(node) && "–")],
    ];
    if (desired && desired !== applied) facts.push(["desired", t("nodes.fact.desired"), h("code", { title: desired }, desired.slice(0, 12))]);
    if (node.age_seconds > STALE_SECONDS) facts.push(["age", t("nodes.fact.age"), t("nodes.heard", { age: formatAge(node.age_seconds) })]);
    if (node.observed_at) facts.push(["observed", t("nodes.fact.observed"), formatTime(node.observed_at)]);
    if (member !== null) {
      facts.push(["connected", t("nodes.fact.connected"), t(!member.connected ? "nodes.no" : isReachable(node) ? "nodes.yes" : "nodes.silent")]);
      facts.push(["endpoints", t("nodes.fact.endpoints"), member.endpoints.map((endpoint) => isolated(endpoint, { class: "mono" }))]);
    }
    const technical = [];
    if (this.#level !== null) technical.push(["level", t("nodes.fact.level"), formatNumber(this.#level)]);
    if (member !== null) {
      technical.push(["key", t("nodes.fact.key"), h("code", {}, member.public_key)]);
      technical.push(["actor", t("nodes.fact.actor"), h("code", {}, member.actor)]);
    }
    paintFacts(this.facts, facts);
    paintFacts(this.technical, technical);
  }
}

function paintFacts(list, facts) {
  syncChildren(list, facts, ([key]) => key, ([, name]) => h("div", {}, h("dt", {}, name), h("dd")), (element, [, , content]) => {
    const fingerprint = [content].flat().map((part) => part.textContent ?? part).join(" ");
    if (element.dataset.fingerprint !== fingerprint) fill(element.lastElementChild, content);
    element.dataset.fingerprint = fingerprint;
  });
}

/** Return whether the node's report is current. It is not once the node may be unreachable. */
const isReachable = ({ state, last }) => state === "online" && !last;

/** Return `label`, marked as the last known value if the node is unreachable. `label` is "" if the node has reported nothing. */
function currentOrLastKnown(node, label) {
  if (isReachable(node)) return label || t("nodes.unknown");
  return label ? t("nodes.unknown-last", { last: label }) : t("nodes.unknown");
}

function daemonLabel(node) {
  const daemon = node.last?.daemon ?? node.daemon;
  return currentOrLastKnown(node, daemon === "unknown" ? "" : tOr(`nodes.daemon.${daemon}`, daemon));
}

function applyLabel(node, more) {
  const { state: currentState, desired, applied, at } = node.apply;
  const state = node.last?.apply ?? currentState;
  const hasReported = isReachable(node) || desired || applied || at; // a node that has never reported also appears as "pending"
  return currentOrLastKnown(node, hasReported ? [tOr(`nodes.apply.${state}`, state), more].filter(Boolean).join(" · ") : "");
}

function stateBox() {
  return h("span", { class: "state" }, h("span", { class: "mark", "aria-hidden": "true" }), isolated(""));
}

function paintState(box, state, label) {
  attr(box, "data-state", state);
  attr(box.firstElementChild, "data-state", state);
  text(box.lastElementChild, label);
}

function labelled(label, content) {
  return h("span", { class: "labelled" }, h("span", { class: "label" }, label), content);
}

/** Return the state of an apply error, with the severity that it has in the status. There, a postponed apply is only a warning. */
function applyErrorState({ code, severity }) {
  if (severity === "info") return "pending";
  return code === "map-at-risk" ? "degraded" : "failed";
}

function noteState(code) {
  return SEVERITY_STATES[codeSeverity(code) ?? "warning"];
}
