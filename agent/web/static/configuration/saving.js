// What a save writes: taken once, at the click. What is asked about is what is written, whatever is typed meanwhile.

import { read, write } from "../api.js";
import { dialog, h } from "../dom.js";
import { keyName } from "../history/keys.js";
import { t } from "../strings.js";
import { documentOf } from "./draft.js";
import { answersView } from "./preview.js";

/**
 * The writes that save a draft and the overrides, as both are now: `{method, path, content, digest, query}` with `removed`, the keys that go;
 * `unlisted`, those of LUNs that are taken off all hosts;
 * `send()`, after which what was typed since is wanted on top of what was saved; and for an answer that never came `isIn(theirs)`, whether all
 * of it is in what was read later, and `settle(theirs)`, which goes on from there.
 */
export function writesOf(draft, overrides, reason = "") {
  const found = [];
  if (draft.dirty) found.push(sectionsOf(draft, reason));
  if (overrides.dirty) found.push(textOf(overrides, reason));
  return found;
}

function sectionsOf(draft, reason) {
  const wanted = draft.snapshot();
  const one = { method: "POST", path: "/v1/config/edits", content: { body: { changes: draft.changes(), reason } }, digest: draft.digest };
  return {
    ...one,
    removed: draft.touched.filter((key) => draft.status(key) === "removed"),
    unlisted: draft.touched.filter((key) => draft.unlists(key)),
    async send() {
      const { digest } = await write(one.method, one.path, { ...one.content, digest: one.digest });
      const now = await read("/v1/config").catch(() => null);
      // If somebody wrote after it, or it cannot be read, the draft stands on what was sent until it is compared or read.
      draft.written(wanted, now?.digest === digest ? documentOf(now.body) : draft.document(wanted), digest);
    },
    isIn: ({ document }) => draft.isIn(wanted, document),
    settle: ({ document, digest }) => draft.written(wanted, document, digest),
  };
}

function textOf(overrides, reason) {
  const { text: typed, digest: from } = overrides;
  const text = typed.trim() === "" ? "" : typed;
  // No text is no overrides, which the agent wants said.
  const how = text === "" ? { method: "DELETE", content: {} } : { method: "PUT", content: { text } };
  const one = { ...how, path: "/v1/overrides", digest: from, query: reason ? { reason } : {} };
  return {
    ...one,
    removed: text === "" ? ["overrides"] : [],
    unlisted: [],
    async send() {
      const { digest } = await write(one.method, one.path, { ...one.content, digest: from, query: one.query });
      overrides.rebase(text, digest, overrides.text === typed ? text : overrides.text);
    },
    isIn: (theirs) => theirs.text === text,
    settle: ({ textDigest }) => overrides.rebase(text, textDigest, overrides.text),
  };
}

const takesAway = (writes) => writes.some(({ removed, unlisted }) => removed.length || unlisted.length);

/** Whether writes must be asked about: they take something away or are warned about. Notes alone are no question. */
export const needsAsking = (writes, answers) => takesAway(writes) || answers.some(({ warnings }) => warnings.some(({ severity }) => severity !== "info"));

/** Ask whether it is meant. `answers` are those of the dry runs. */
export function sure(writes, answers, names) {
  const told = (words, keys) => keys.length > 0 && h("p", {}, t(words, { what: keys.map((key) => keyName(key, names)).join(", ") }));
  return dialog({
    title: t("configuration.sure"),
    // It scrolls by itself, so that what it begins with, the warnings, and the buttons below it are in view.
    content: h("div", { class: "answers long", tabindex: 0, role: "group", "aria-label": t("configuration.sure-what") },
      told("configuration.sure-removed", writes.flatMap(({ removed }) => removed)),
      told("configuration.sure-unlisted", writes.flatMap(({ unlisted }) => unlisted)),
      answersView(answers, { brief: true })),
    action: t("configuration.save"), cancel: t("shell.cancel"), danger: takesAway(writes),
  });
}
