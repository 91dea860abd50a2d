// The dialogs that start a rescan or a resize, and the one that cancels a task.

import { segment, write } from "../api.js";
import { h } from "../dom.js";
import { compare, t } from "../strings.js";
import { dialog } from "../widgets/dialog.js";
import { retires } from "./access.js";
import { IgnoredNodes } from "./ignored_nodes.js";
import { taskTitle } from "./labels.js";
import { checkbox, INSPECTION_MS, PlanPreview } from "./plan.js";

/** Create the field for the reason. Return `{input, element}`. */
export function reasonField() {
  const input = h("input", { type: "text", maxlength: 4096, name: "reason", autocomplete: "off" });
  return { input, element: h("label", { class: "field" }, t("tasks.reason"), input) };
}

/**
 * Show a dialog that posts the result of `collect()` to `path`. Return the ID of the new task, or null if the user cancels.
 *
 * If the agent refuses, `onRefused()` is called and the dialog stays open. `preview` is the dialog's `PlanPreview`, if it has one. The other
 * options are those of `dialog`.
 */
export async function startTask({ path, preview = null, onRefused = () => {}, ...options }) {
  let id = null;
  const confirm = async (body) => {
    try {
      ({ id } = (await write("POST", path, { body, waitsMs: INSPECTION_MS, shown: preview?.plan?.risks })).body.task);
    } catch (error) {
      if (error.uncertain) throw new Error(t("tasks.uncertain", { why: error.message }));
      onRefused();
      throw error;
    }
  };
  await dialog({ ...options, cancel: t("shell.cancel"), confirm });
  return id;
}

/** Ask which nodes to scan, with all or the `preselected` ones checked, and start the scan. Return the ID of the task, or null. */
export function rescanDialog(app, preselected) {
  const members = (app.nodes.value?.nodes ?? []).filter(({ state }) => state !== "left" && state !== "retired");
  const names = members.map(({ node }) => node).sort(compare);
  const boxes = names.map((node) => checkbox(node, { value: node, checked: preselected?.includes(node) ?? true }));
  const chosen = () => boxes.filter(({ input }) => input.checked).map(({ input }) => input.value);
  const reason = reasonField();
  return startTask({
    path: "/v1/tasks/rescan",
    title: t("tasks.title.rescan"),
    content: [
      h("p", {}, t("tasks.rescan.what")),
      h("fieldset", { class: "task-choices inline" }, h("legend", {}, t("nav.nodes")), boxes.map(({ element }) => element)),
      reason.element,
    ],
    action: t("tasks.rescan.do"),
    isReady: () => chosen().length > 0,
    collect: () => ({ nodes: chosen().length === boxes.length ? [] : chosen(), reason: reason.input.value }),
  });
}

/** Show the plan for growing a LUN, and start the task. Return its ID, or null. */
export function resizeDialog({ id, name }, { withVolume = false } = {}) {
  const path = "/v1/tasks/resize";
  const ignored = new IgnoredNodes(t("tasks.resize.unknown-what"), (node) => t("tasks.resize.ignore", { node }));
  const preview = new PlanPreview(path, (plan) => ignored.offer(plan?.unknown_nodes ?? []));
  const pvresize = checkbox(t("tasks.resize.pvresize"), { checked: withVolume });
  const reason = reasonField();
  const request = () => ({ lun: id, pvresize: pvresize.input.checked, ignore_nodes: pvresize.input.checked ? ignored.chosen : [] });
  const loadPlan = () => preview.load(request());
  for (const control of [pvresize.input, ignored.element]) control.addEventListener("change", loadPlan);
  loadPlan();
  return startTask({
    path,
    preview,
    title: t("tasks.resize.title", { name }),
    content: [h("p", {}, t("tasks.resize.what")), pvresize.element, preview.element, ignored.element, reason.element],
    action: t("tasks.resize.do"),
    isReady: () => preview.plan !== null,
    collect: () => ({ ...request(), reason: reason.input.value }),
    onRefused: loadPlan,
  });
}

/** Ask for confirmation and cancel a task. Return whether the user confirmed. */
export async function cancelDialog(task) {
  const reason = reasonField();
  const confirmed = await dialog({
    title: t("tasks.cancel.title", { title: taskTitle(task) }),
    content: [h("p", {}, t("tasks.cancel.what")), retires(task.operation) && h("p", {}, t("tasks.cancel.retire")), reason.element],
    action: t("tasks.cancel.do"),
    cancel: t("tasks.cancel.keep"),
    danger: true,
    collect: () => ({ reason: reason.input.value }),
    confirm: (body) => write("POST", `/v1/tasks/${segment(task.id)}/cancel`, { body }),
  });
  return confirmed !== null;
}
