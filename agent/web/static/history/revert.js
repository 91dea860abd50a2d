// The dialog that reverts an edit. It shows a preview first, and a new preview if the configuration changes before the user confirms.

import { read, segment, write } from "../api.js";
import { findingsView } from "../configuration/findings.js";
import { dialog, fill, h } from "../dom.js";
import { t } from "../strings.js";
import { diffView, unifiedLines } from "./diff.js";
import { shortEditId } from "./labels.js";

/** Ask for confirmation and revert the edit. Return the id of the reverting edit, or null. Throw a Problem if the edit cannot be reverted. */
export async function revert(edit) {
  const path = `/v1/history/${segment(edit)}`;
  const preview = h("div", { class: "revert-preview", tabindex: 0, role: "group", "aria-label": t("history.revert.what") });
  let digest;

  async function loadPreview() {
    ({ digest } = await read(path));
    const { body } = await write("POST", `${path}/revert`, { body: {}, digest, dryRun: true });
    const lines = unifiedLines(body.diff);
    fill(preview,
      lines.length ? diffView(lines) : h("p", { class: "muted" }, t("history.revert.no-diff")),
      findingsView(body.warnings));
  }

  await loadPreview();
  const reason = h("input", { type: "text", maxlength: 4096, name: "reason", autocomplete: "off" });
  let revertingEdit = null;
  const confirmed = await dialog({
    title: t("history.revert.title", { edit: shortEditId(edit) }),
    content: [h("p", {}, t("history.revert.what")), preview, h("label", { class: "field" }, t("history.revert.reason"), reason)],
    action: t("history.revert.action"),
    cancel: t("shell.cancel"),
    collect: () => ({ reason: reason.value }),
    confirm: async (body) => {
      try {
        ({ body: { edit: revertingEdit } } = await write("POST", `${path}/revert`, { body, digest }));
      } catch (error) {
        if (error.status !== 412) throw error;
        await loadPreview();
        throw new Error(t("history.revert.stale"));
      }
    },
  });
  return confirmed ? revertingEdit : null;
}
