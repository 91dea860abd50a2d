// The dialog that reverts an edit. It shows a preview first, and a new preview if the configuration changes before the user confirms.

import { read, segment, write } from "../api.js";
import { findingsView } from "../configuration/findings.js";
import { removalsOf, removalsView } from "../configuration/removals.js";
import { dryRunWrites } from "../configuration/tabs/preview.js";
import { fill, h, isolated } from "../dom.js";
import { lunNames } from "../lun_names.js";
import { t } from "../strings.js";
import { trialCards } from "../trials/cards.js";
import { CanaryChoice } from "../trials/choice.js";
import { dialog } from "../widgets/dialog.js";
import { diffView, optionLines, unifiedLines } from "./diff.js";
import { ACCEPTED, affectsHosts, changeName, shortEditId, TRIAL } from "./labels.js";

/** Ask for confirmation and revert the edit. Return the id of the reverting edit, or null if there is none or it is only a trial. Throws a Problem if it is refused. */
export async function revert(app, edit) {
  const path = `/v1/history/${segment(edit)}`;
  const preview = h("div", { class: "revert-preview", tabindex: 0, role: "group", "aria-label": t("history.revert.what") });
  let digest;
  let shown;
  const choice = new CanaryChoice(app, async (query) => (await dryRunWrites([{ method: "POST", path: `${path}/revert`, content: { body: {} }, digest }], query))[0]);

  async function loadPreview() {
    const original = await read(path);
    digest = original.digest;
    choice.element.hidden = !original.body.keys.some(affectsHosts);
    const { body } = await write("POST", `${path}/revert`, { body: {}, digest, dryRun: true });
    shown = body.warnings;
    const lines = unifiedLines(body.diff);
    const others = original.body.changes.filter(({ key }) => key !== TRIAL && !affectsHosts(key) && body.changed.includes(key));
    fill(preview,
      removalsView(removalsOf(body), lunNames(app)),
      others.flatMap((change) => revertedView(change, lunNames(app))),
      lines.length > 0 && diffView(lines),
      lines.length + others.length === 0 && h("p", { class: "muted" }, t("history.revert.no-diff")),
      findingsView(body.warnings));
  }

  await loadPreview();
  const reason = h("input", { type: "text", maxlength: 4096, name: "reason", autocomplete: "off" });
  let result = null;
  await dialog({
    title: t("history.revert.title", { edit: shortEditId(edit) }),
    content: [h("p", {}, t("history.revert.what")), preview, h("label", { class: "field" }, t("history.revert.reason"), reason), choice.element],
    action: t("history.revert.action"),
    cancel: t("shell.cancel"),
    isReady: () => !choice.query.canary || choice.accepted,
    collect: () => ({ reason: reason.value }),
    confirm: async (body) => {
      try {
        ({ body: result } = await write("POST", `${path}/revert`, { body, digest, query: choice.query, shown }));
      } catch (error) {
        if (error.status !== 412) throw error;
        await loadPreview();
        await choice.check();
        throw new Error(t("history.revert.stale"));
      }
    },
  });
  if (!result?.trial) return result?.edit ?? null;
  trialCards(app).conduct(result.trial);
  return null;
}

/** Show what the revert does to a key that is not part of the configuration's text, such as an acceptance or a label. */
function revertedView(change, names) {
  const isRemoved = change.action === "added";
  const heading = (textKey) => h("p", {}, isolated(t(textKey, { what: changeName(change, names) })));
  if (change.key.startsWith(ACCEPTED) && isRemoved) return [heading("history.revert.revokes"), h("p", {}, t("accept.revoke-what"))];
  if (change.key.startsWith(ACCEPTED)) return [heading("history.revert.restores")];
  const reversed = change.options.map(({ option, before, after }) => ({ option, before: after, after: before }));
  return [heading(isRemoved ? "history.revert.removes" : "history.revert.restores"), diffView(optionLines(reversed))];
}
