// What admins have left open: conflicts, trials, maintenances and tasks. Each is a link to the panel in which it can be ended.

import { get } from "../api.js";
import { attr, h, isolated, stateIcon, syncChildren, text } from "../dom.js";
import { createLoader, throttle } from "../loaders.js";
import { formatTime, t } from "../strings.js";
import { isActive, taskStateLabel, taskStyle, taskTitle } from "../tasks/labels.js";

const TASK_EVENTS = ["task-created", "task-step", "task-finished", "node", "edit", "late-edit", "snapshot-taken", "resumed", "gap"];
const THROTTLE_MS = 1000;
/** Further items of a kind are counted. */
const MAX_OF_A_KIND = 3;

export class Activity {
  #app;
  #tasks = [];
  #loadTasks;
  #visible = false;

  constructor(app, root) {
    this.#app = app;
    this.list = h("ul", { "aria-label": t("overview.open") });
    root.append(this.list);
    this.#loadTasks = createLoader(async () => {
      this.#tasks = (await get("/v1/tasks")).tasks.filter((task) => isActive(task) || task.state === "manual");
      this.#paint();
    }, app.showError, () => this.#visible);
    const reload = throttle(() => this.#visible && this.#loadTasks(), THROTTLE_MS);
    for (const kind of TASK_EVENTS) app.live.on(kind, reload);
    for (const source of [app.headlines, app.conflicts, app.trials]) source.on("changed", () => this.#paint());
  }

  show() {
    this.#visible = true;
    this.#paint();
    this.#loadTasks();
  }

  hide() {
    this.#visible = false;
  }

  #paint() {
    if (!this.#visible) return;
    const { address, conflicts, trials, headlines } = this.#app;
    const n = conflicts.value?.conflicts.length ?? 0;
    const items = [
      ...(n > 0 ? [{ href: address("conflicts"), style: "degraded", title: t("overview.conflicts", { n }) }] : []),
      ...(trials.value?.trials ?? []).map(({ id, canaries }) => ({ key: id, href: address("history"), title: t("overview.trial", { nodes: canaries.join(", ") }) })),
      ...limited(headlines.maintenance.map((window) => maintenanceItem(window, address)), "overview.more-maintenances", address("nodes")),
      ...limited(this.#tasks.map((task) => taskItem(task, address)), "overview.more-tasks", address("tasks")),
    ];
    syncChildren(this.list, items, ({ key, href }) => key ?? href,
      ({ href }) => h("li", {}, h("a", { href }, stateIcon(""), h("span", {}, isolated(""), " ", isolated("", { class: "muted" })))),
      ({ firstElementChild: link }, { style = "pending", title, note = "" }) => {
        const [icon, { children: words }] = link.children;
        for (const styled of [link, icon]) attr(styled, "data-state", style);
        text(words[0], title);
        text(words[1], note);
      });
  }
}

function limited(items, moreKey, href) {
  if (items.length <= MAX_OF_A_KIND + 1) return items;
  return [...items.slice(0, MAX_OF_A_KIND), { href, title: t(moreKey, { n: items.length - MAX_OF_A_KIND }) }];
}

function maintenanceItem({ kind, id, title, reason, expires }, address) {
  const name = kind === "node" ? id : title;
  const until = expires ? t("nodes.maintenance.until", { until: formatTime(expires) }) : t("nodes.maintenance.no-end");
  const href = kind === "node" ? address("nodes", { node: id }) : address("san", { part: id });
  return { href, title: t("overview.maintenance", { name }), note: [reason, until].filter(Boolean).join(" · ") };
}

function taskItem(task, address) {
  return { href: address("tasks", { task: task.id }), style: taskStyle(task.state), title: taskTitle(task), note: taskStateLabel(task.state) };
}
