// The requests that start and end the maintenance of a part.

import { write } from "../api.js";
import { button, fill, h } from "../dom.js";
import { maintenanceFields } from "../nodes/maintenance.js";
import { t } from "../strings.js";
import { messageView } from "../widgets/command.js";
import { dialog } from "../widgets/dialog.js";
import { FormError } from "../widgets/form_error.js";
import { partTitle } from "./model.js";
import { answerView } from "./stop_answer.js";

const PATH = "/v1/san/maintenance";

/** Return what the admin consents to: the answer, and each LUN that a node would lose. */
const risksOf = ({ answer, would_lose: losses }) => [answer, ...losses.map(({ node, lun }) => `${node} ${lun}`)];

export const endMaintenance = (part) => write("PUT", PATH, { body: { part: part.id, on: false } });

/** Ask for confirmation and end the maintenance of the part with this name or ID. Return whether the user confirmed. */
export async function confirmEnd(part) {
  return Boolean(await dialog({
    title: t("san.maintenance.end-title", { part }),
    content: h("p", {}, t("san.maintenance.end-what")),
    action: t("san.maintenance.end"),
    cancel: t("shell.cancel"),
    confirm: () => endMaintenance({ id: part }),
  }));
}

/**
 * Ask for the reason and the duration, and start the maintenance. Return whether it was started.
 *
 * The admin takes the part down next, so the agent refuses unless it can stop. A consent covers only the risks that were shown.
 */
export async function startMaintenance(part) {
  const { body: { warnings = [] } } = await write("PUT", PATH, { body: { part: part.id, on: true, even_if_unsafe: true }, dryRun: true });
  const fields = maintenanceFields();
  const objection = h("div", { class: "san-reasons" });
  const anyway = h("input", { type: "checkbox" });
  const checkError = new FormError();
  const again = button(t("tasks.retire.again"), checkAgain, { class: "small" });
  let shownRisks = null;

  function showObjection(check) {
    shownRisks = new Set([...(shownRisks ?? []), ...risksOf(check)]);
    anyway.checked = false;
    fill(objection, answerView(check), h("p", {}, again), h("label", { class: "choice" }, anyway, t("san.maintenance.anyway")),
      checkError.element);
    checkError.hide();
  }

  /** Replace the objection with the current one. If there is none, the agent still checks again at the start. */
  async function checkAgain() {
    const { form } = again;
    try {
      await write("PUT", PATH, { body: { part: part.id, on: true }, dryRun: true });
      shownRisks = null;
      fill(objection);
    } catch (error) {
      if (!error.check) return checkError.show(error);
      showObjection(error.check);
    }
    // These make the dialog hide its error and update its action.
    for (const type of ["input", "change"]) form.dispatchEvent(new Event(type));
    (shownRisks ? again : form.querySelector("[type=submit]")).focus();
  }

  return Boolean(await dialog({
    title: t("san.maintenance.title", { part: partTitle(part) }),
    content: [h("p", {}, t("san.maintenance.what")), ...warnings.map((warning) => h("p", { lang: "en" }, messageView(warning))),
      ...fields.elements, objection],
    action: t("nodes.maintenance.begin"),
    cancel: t("shell.cancel"),
    isReady: () => shownRisks === null || anyway.checked,
    collect: fields.collect,
    confirm: async (body) => {
      const start = (override) => write("PUT", PATH, { body: { ...body, part: part.id, ...override }, shown: warnings });
      try {
        await start({});
      } catch (error) {
        if (!error.check) throw error;
        if (!risksOf(error.check).every((risk) => shownRisks?.has(risk))) {
          showObjection(error.check);
          throw new Error(t("san.maintenance.not-started"));
        }
        await start({ even_if_unsafe: true });
      }
    },
  }));
}
