// The Tasks panel: rescans, resizes and retirements, each with the live progress of every node.

import { get } from "../api.js";
import { button, h, syncChildren, text } from "../dom.js";
import { loadingNote } from "../freshness.js";
import { createLoader } from "../loaders.js";
import { t } from "../strings.js";
import { taskAccess } from "../tasks/access.js";
import { rescanDialog } from "../tasks/dialogs.js";
import { TaskEntry } from "../tasks/entry.js";
import { isActive } from "../tasks/labels.js";
import { commandText } from "../widgets/command.js";

const RELOAD_EVENTS = ["task-created", "task-step", "task-finished", "node", "edit", "late-edit", "snapshot-taken", "more", "resumed", "gap"];
/** The polling interval while a task is active. No event announces the steps of a node that is working. */
const POLL_MS = 1000;
/** The list is expensive in a large cluster, so wait at least this many times as long as loading it took. */
const POLL_BACKOFF_FACTOR = 10;

export function mount(root, app) {
  return new Tasks(root, app);
}

class Tasks {
  #app;
  #access;
  #load;
  #tasks = null;
  #entries = new WeakMap();
  #open = new Set();
  /** The task in the URL, until the list has been loaded for it. */
  #requested = "";
  #visible = false;
  #timer = 0;

  constructor(root, app) {
    this.#app = app;
    this.#access = taskAccess(app);
    root.classList.add("tasks");
    this.summary = h("p", { class: "muted", role: "status" }, loadingNote());
    this.rescan = button(t("tasks.rescan.open"), () => this.#rescan(), { class: "primary", hidden: true });
    this.help = h("p", { class: "muted prose" });
    this.missing = h("p", { class: "fault", role: "alert", hidden: true });
    this.list = h("ul", { class: "card openable", "aria-label": t("nav.tasks"), hidden: true });
    root.append(h("div", { class: "panel-head" }, h("h1", {}, t("nav.tasks")), this.summary), h("div", { class: "row-of-controls" }, this.rescan, this.help), this.missing, this.list);
    this.#load = createLoader(() => this.#read(), app.showError, () => this.#visible);
    for (const kind of RELOAD_EVENTS) app.live.on(kind, () => this.#visible && this.#load());
    app.live.on("state", () => this.#schedulePoll(POLL_MS));
    this.#access.on("changed", () => this.#paint());
  }

  show({ task = "" }) {
    this.#visible = true;
    this.#requested = task;
    this.missing.hidden = true;
    if (task) this.#open.add(task);
    this.#paint();
    this.#load();
  }

  hide() {
    this.#visible = false;
    clearTimeout(this.#timer);
  }

  async #read() {
    const startedAt = performance.now();
    const requested = this.#requested;
    this.#tasks = (await get("/v1/tasks")).tasks.reverse(); // newest first
    this.#paint();
    if (requested && requested === this.#requested) this.#reveal(requested);
    this.#schedulePoll(Math.max(POLL_MS, POLL_BACKOFF_FACTOR * (performance.now() - startedAt)));
  }

  #schedulePoll(delayMs) {
    clearTimeout(this.#timer);
    if (!this.#visible || !this.#app.live.connected || !this.#tasks?.some(isActive)) return;
    this.#timer = setTimeout(() => (document.hidden ? this.#schedulePoll(delayMs) : this.#load()), delayMs);
  }

  /** Move the focus to the task in the URL, or report that there is no such task. */
  #reveal(id) {
    this.#requested = "";
    const element = [...this.list.children].find(({ dataset }) => dataset.task === id);
    this.missing.hidden = element !== undefined;
    text(this.missing, `${t("tasks.missing", { id })} ${t("shared.tasks-expire")}`);
    element?.firstElementChild.focus();
  }

  #paint() {
    this.rescan.hidden = !this.#access.allows("rescan");
    commandText(this.help, this.#access.obstacle("rescan") || t("tasks.help"));
    if (this.#tasks === null) return;
    const active = this.#tasks.filter(isActive).length;
    text(this.summary, this.#tasks.length ? t("tasks.summary", { n: this.#tasks.length, active }) : t("tasks.none"));
    this.list.hidden = this.#tasks.length === 0;
    syncChildren(this.list, this.#tasks, ({ id }) => id, (task) => this.#createEntry(task), (element, task) => this.#entries.get(element).update(task, this.#open.has(task.id)));
  }

  #createEntry(task) {
    const entry = new TaskEntry(this.#app, task, { onToggle: (open) => this.#toggle(task.id, open), onCancelled: this.#load });
    this.#entries.set(entry.element, entry);
    return entry.element;
  }

  #toggle(id, open) {
    if (open) this.#open.add(id);
    else this.#open.delete(id);
    this.#app.setParameters({ task: open ? id : "" });
    this.#paint();
  }

  async #rescan() {
    const task = await rescanDialog(this.#app);
    if (task !== null) this.#app.go("tasks", { task });
  }
}
