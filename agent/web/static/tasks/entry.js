// One task in the list. When expanded, it shows each node's progress and the result.

import { attr, button, fill, h, isolated, stateIcon, syncChildren, text, uniqueId } from "../dom.js";
import { authorLabel } from "../history/labels.js";
import { formatSize, formatTime, t } from "../strings.js";
import { command, commandText, commandView, messageText, messageView } from "../widgets/command.js";
import { taskAccess } from "./access.js";
import { cancelDialog } from "./dialogs.js";
import { FoundLuns } from "./found_luns.js";
import { taskStateLabel, taskStyle, taskTitle } from "./labels.js";
import { textList } from "./plan.js";

const FINAL_NODE_STATES = new Set(["done", "failed", "skipped"]);

/** Return whether cancelling has an effect. The other nodes continue after one has failed, and an invalid task is deleted. */
function isCancellable({ state, nodes }) {
  if (state === "failed") return nodes.some((node) => !FINAL_NODE_STATES.has(node.state));
  return ["running", "waiting", "conflict", "invalid"].includes(state);
}

export class TaskEntry {
  #app;
  #task;

  /** `onToggle(open)` is called when the user expands or collapses the entry, and `onCancelled()` after the user has cancelled the task. */
  constructor(app, { id }, { onToggle, onCancelled }) {
    this.#app = app;
    const detailId = uniqueId("task");
    this.title = isolated("", { class: "what" });
    this.reason = isolated("", { class: "why muted" });
    this.state = h("span", { class: "state" });
    this.author = isolated("", { class: "author" });
    this.when = h("time", { class: "when muted" });
    this.opener = button([h("span", { class: "words" }, this.title, this.reason), this.state, this.author, this.when], () => onToggle(this.detail.hidden),
      { class: "opener", "aria-expanded": "false", "aria-controls": detailId });
    this.facts = h("dl", { class: "facts" });
    this.cancel = button(t("tasks.cancel.open"), async () => (await cancelDialog(this.#task)) && onCancelled(), { class: "small" });
    this.message = h("strong", { lang: "en" });
    this.hint = isolated("", { class: "problem-hint" });
    this.nodes = h("ul", { class: "task-nodes", "aria-label": t("tasks.progress") });
    this.found = new FoundLuns(app);
    this.detail = h("div", { class: "opened", id: detailId, hidden: true }, h("div", { class: "opened-head" }, this.facts, this.cancel),
      h("p", { class: "task-message", role: "status" }, this.message, this.hint), this.nodes, this.found.element);
    this.element = h("li", { class: "entry", "data-task": id }, this.opener, this.detail);
  }

  update(task, open) {
    this.#task = task;
    const done = task.nodes.filter(({ state }) => state === "done").length;
    text(this.title, taskTitle(task));
    text(this.reason, [task.nodes.length > 0 && t("tasks.nodes-done", { done, n: task.nodes.length }), task.reason].filter(Boolean).join(" · "));
    paintState(this.state, task.state);
    text(this.author, authorLabel(task));
    text(this.when, task.created ? formatTime(task.created) : "");
    attr(this.when, "datetime", task.created);
    attr(this.opener, "aria-expanded", String(open));
    this.detail.hidden = !open;
    if (open) this.#paintDetail(task);
  }

  #paintDetail(task) {
    const facts = [[t("tasks.id"), task.id], [t("multipath.wwid"), task.wwid]].filter(([, value]) => value);
    syncChildren(this.facts, facts, String, ([name, value]) => h("div", {}, h("dt", {}, name), h("dd", {}, h("code", {}, value))));
    this.cancel.hidden = !isCancellable(task) || !taskAccess(this.#app).allows(task.operation);
    messageText(this.message, task.message);
    // The hint for found LUNs names a command, which the link below them replaces.
    const hasHint = task.hint && !(task.state === "done" && task.luns.length);
    commandText(this.hint, hasHint ? t("multipath.hint", { hint: task.hint }) : "", { about: task.message, steps: task.steps });
    syncChildren(this.nodes, task.nodes, ({ node }) => node, createNode, paintNode);
    this.found.update(task);
  }
}

function paintState(element, state) {
  if (element.dataset.fingerprint === state) return;
  element.dataset.fingerprint = state;
  attr(element, "data-state", taskStyle(state));
  fill(element, stateIcon(taskStyle(state)), taskStateLabel(state));
}

function createNode({ node }) {
  return h("li", { "data-node": node }, h("strong", {}, isolated(node)), h("span", { class: "state" }), h("div", { class: "task-step" }));
}

function paintNode(element, progress) {
  const [, state, details] = element.children;
  paintState(state, progress.state);
  // Unchanged details are kept, so that polling does not clear selected text or move the focus.
  const fingerprint = JSON.stringify(progress);
  if (details.dataset.fingerprint === fingerprint) return;
  details.dataset.fingerprint = fingerprint;
  const { node, reachable, ignored, step, message, hint, steps, notes, commands, size_bytes: bytes } = progress;
  const remarks = [
    !reachable && progress.state !== "unknown" && t("tasks.node.unreachable"),
    ignored && progress.state !== "done" && t("tasks.node.ignored"),
    bytes && t("tasks.node.size", { size: formatSize(bytes) }),
  ].filter(Boolean);
  fill(details,
    (message || step) ? h("p", { lang: "en" }, messageView(message || step)) : null,
    hint ? h("p", {}, commandView(t("multipath.hint", { hint }), {}, { about: message, steps, node })) : null,
    remarks.length > 0 && h("p", { class: "muted" }, remarks.join(" · ")),
    textList(notes),
    commands.length > 0 && commandsView(commands));
}

/** Render the commands for a node in monitor mode. Each has its own button, which copies exactly the text that is shown. */
function commandsView(commands) {
  return h("div", {}, h("p", {}, t("tasks.node.commands")), h("ol", { class: "task-lines" }, commands.map((line) => h("li", {}, command(line)))));
}
