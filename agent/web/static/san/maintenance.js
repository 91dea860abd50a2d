// The requests that start and end the maintenance of a part.

import { get, write } from "../api.js";
import { fill, h } from "../dom.js";
import { maintenanceFields } from "../nodes/maintenance.js";
import { t } from "../strings.js";
import { messageView } from "../widgets/command.js";
import { dialog } from "../widgets/dialog.js";
import { formatError } from "../widgets/notices.js";
import { partTitle } from "./model.js";
import { answerView } from "./stop_answer.js";

const PATH = "/v1/san/maintenance";
/** How long the agent may wait for all nodes to poll their paths. */
const CONFIRM_MS = 20_000;

export const endMaintenance = (part) => write("PUT", PATH, { body: { part: part.id, on: false } });

/**
 * Ask for the reason and the duration, and start the maintenance. Return whether it was started.
 *
 * The admin takes the part down next, so all nodes poll their paths just before the write. Any answer but yes must be confirmed.
 */
export async function startMaintenance(part) {
  const { body: { warnings = [] } } = await write("PUT", PATH, { body: { part: part.id, on: true }, dryRun: true });
  const fields = maintenanceFields();
  const objection = h("div", { class: "san-reasons" });
  const anyway = h("input", { type: "checkbox" });
  let shownAnswer = null;
  return Boolean(await dialog({
    title: t("san.maintenance.title", { part: partTitle(part) }),
    content: [h("p", {}, t("san.maintenance.what")), ...warnings.map((warning) => h("p", { lang: "en" }, messageView(warning))), ...fields.elements, objection],
    action: t("nodes.maintenance.begin"),
    cancel: t("shell.cancel"),
    isReady: () => shownAnswer === null || anyway.checked,
    collect: fields.collect,
    confirm: async (body) => {
      const check = await get(`/v1/san/ok-to-stop?${new URLSearchParams({ parts: part.id, confirm: true })}`, { waitsMs: CONFIRM_MS })
        .catch((error) => ({ answer: "unknown", reasons: [formatError(error)] }));
      if (check.answer !== "yes" && check.answer !== shownAnswer) {
        shownAnswer = check.answer;
        anyway.checked = false;
        fill(objection, answerView(check), h("label", { class: "choice" }, anyway, t("san.maintenance.anyway")));
        throw new Error(t("san.maintenance.not-started"));
      }
      await write("PUT", PATH, { body: { ...body, part: part.id }, shown: warnings });
    },
  }));
}
