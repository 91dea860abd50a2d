// A button that copies text to the clipboard.

import { button } from "../dom.js";
import { t } from "../strings.js";
import { notice } from "./notices.js";

/** Copy `text`. If the browser denies clipboard access, select the text in `sourceElement` instead. */
export async function copyText(text, sourceElement) {
  try {
    await navigator.clipboard.writeText(text);
    notice(t("multipath.copied", { text }));
  } catch {
    getSelection().selectAllChildren(sourceElement);
  }
}

/** Create a button that copies `text`, which `sourceElement` shows. */
export function copyButton(text, sourceElement) {
  return button(t("multipath.copy"), () => copyText(text, sourceElement), { class: "quiet small" });
}
