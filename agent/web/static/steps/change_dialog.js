// The dialog for a step that changes the configuration. It shows the change and its warnings, and writes only the version that it has shown.

import { read, write } from "../api.js";
import { removalsOf, removalsView } from "../configuration/removals.js";
import { dryRunView } from "../configuration/tabs/preview.js";
import { fill, h } from "../dom.js";
import { diffView, unifiedLines } from "../history/diff.js";
import { t } from "../strings.js";
import { reasonField } from "../tasks/dialogs.js";
import { dialog } from "../widgets/dialog.js";

/** Ask for confirmation and send the request. Return the ID of the edit, or null. Throw a Problem if the agent refuses the dry run. */
export async function changeDialog(method, path, body) {
  const preview = h("div", { class: "answers long", tabindex: 0, role: "group", "aria-label": t("configuration.sure-what") });
  let previewed;
  let removes;

  async function loadPreview() {
    const { digest, body: config } = await read("/v1/config");
    const { body: result } = await write(method, path, { body, digest, dryRun: true });
    previewed = { digest, shown: result.warnings };
    const lines = unifiedLines(result.diff);
    const names = { of: (wwid) => config.sections.find(({ id }) => id === wwid)?.options.alias ?? wwid };
    removes = result.removed.length > 0;
    fill(preview,
      removalsView(removalsOf(result), names),
      lines.length > 0 ? diffView(lines) : h("p", {}, t("history.revert.no-diff")),
      dryRunView([result], { brief: true }));
  }

  await loadPreview();
  const reason = reasonField();
  let edit = null;
  await dialog({
    title: t("configuration.sure"),
    content: [preview, reason.element],
    action: t("configuration.save"),
    cancel: t("shell.cancel"),
    danger: removes,
    confirm: async () => {
      try {
        ({ edit } = (await write(method, path, { body: { ...body, reason: reason.input.value }, ...previewed })).body);
      } catch (error) {
        if (error.status !== 412) throw error;
        await loadPreview();
        throw new Error(t("history.revert.stale"));
      }
    },
  });
  return edit;
}
