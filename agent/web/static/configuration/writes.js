// The write requests of a save. They are captured when the user clicks Save, so later input cannot change what the user confirms.

import { read, write } from "../api.js";
import { h } from "../dom.js";
import { t } from "../strings.js";
import { CanaryChoice } from "../trials/choice.js";
import { dialog } from "../widgets/dialog.js";
import { parseDocument } from "./draft.js";
import { removalsView, removesAnything } from "./removals.js";
import { dryRunView, dryRunWrites } from "./tabs/preview.js";

/**
 * Return the writes that save the current draft and overrides. Each has `{method, path, content, digest, query}` and these members:
 *
 * `removed` lists the deleted keys, and `unlisted` the LUNs that are removed from the allow-list on all hosts.
 *
 * `send(query, shown)` performs the write and returns the result of `write`. Input since the capture stays pending on top of the saved version.
 *
 * If the response is lost, `isSavedIn(theirs)` returns whether a version loaded later contains the whole write, and `settle(theirs)`
 * rebases onto that version.
 */
export function buildWrites(draft, overrides, reason = "") {
  const writes = [];
  if (draft.dirty) writes.push(sectionsWrite(draft, reason));
  if (overrides.dirty) writes.push(overridesWrite(overrides, reason));
  return writes;
}

function sectionsWrite(draft, reason) {
  const pending = draft.snapshot();
  const request = { method: "POST", path: "/v1/config/edits", content: { body: { changes: draft.changes(), reason } }, digest: draft.digest };
  return {
    ...request,
    removed: draft.touched.filter((key) => draft.status(key) === "removed"),
    unlisted: draft.touched.filter((key) => draft.unlists(key)),
    async send(query, shown) {
      const result = await write(request.method, request.path, { ...request.content, digest: request.digest, query, shown });
      const { digest } = result;
      const latest = await read("/v1/config").catch(() => null);
      // If another write followed or the reload failed, base the draft on what was sent until the next merge or reload.
      draft.markSaved(pending, latest?.digest === digest ? parseDocument(latest.body) : draft.document(pending), digest);
      return result;
    },
    isSavedIn: ({ document }) => draft.isSavedIn(pending, document),
    settle: ({ document, digest }) => draft.markSaved(pending, document, digest),
  };
}

function overridesWrite(overrides, reason) {
  const { text: typed, digest: baseDigest } = overrides;
  const text = typed.trim() === "" ? "" : typed;
  // Empty text means no overrides, which the agent requires as an explicit DELETE.
  const operation = text === "" ? { method: "DELETE", content: {} } : { method: "PUT", content: { text } };
  const request = { ...operation, path: "/v1/overrides", digest: baseDigest, query: reason ? { reason } : {} };
  return {
    ...request,
    removed: text === "" ? ["overrides"] : [],
    unlisted: [],
    async send(query, shown) {
      const result = await write(request.method, request.path, { ...request.content, digest: baseDigest, query: { ...request.query, ...query }, shown });
      overrides.rebase(text, result.digest, overrides.text === typed ? text : overrides.text);
      return result;
    },
    isSavedIn: (theirs) => theirs.text === text,
    settle: ({ textDigest }) => overrides.rebase(text, textDigest, overrides.text),
  };
}

const removalsIn = (writes) => ({ removed: writes.flatMap(({ removed }) => removed), unlisted: writes.flatMap(({ unlisted }) => unlisted) });

/** Return whether the writes need confirmation because they remove something or cause warnings. Informational findings do not count. */
export const needsConfirmation = (writes, results) => removesAnything(removalsIn(writes)) || results.some(({ warnings }) => warnings.some(({ severity }) => severity !== "info"));

/** Ask the user to confirm the writes. `results` are their dry-run results. */
export function confirmWrites(writes, results, names) {
  return dialog({
    title: t("configuration.sure"),
    // The content scrolls separately, so that both the warnings at its top and the buttons below it are visible.
    content: h("div", { class: "answers long", tabindex: 0, role: "group", "aria-label": t("configuration.sure-what") },
      removalsView(removalsIn(writes), names),
      dryRunView(results, { brief: true })),
    action: t("configuration.save"), cancel: t("shell.cancel"), danger: removesAnything(removalsIn(writes)),
  });
}

/** Ask for the canaries and the soak time. Return them as the query of the write, or null if the user cancels. */
export function confirmTrial(app, writes, names) {
  const choice = new CanaryChoice(app, async (query) => (await dryRunWrites(writes, query))[0]);
  return dialog({
    title: t("trial.try-title"),
    content: writes.length > 1 ? h("p", {}, t("trial.one-write")) : [removalsView(removalsIn(writes), names), choice.element],
    action: t("trial.start"), cancel: t("shell.cancel"), danger: removesAnything(removalsIn(writes)),
    isReady: () => choice.accepted,
    collect: () => choice.query,
  });
}
