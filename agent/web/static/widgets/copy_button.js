// A button that copies text to the clipboard.

import { button } from "../dom.js";
import { t } from "../strings.js";
import { notice } from "./notices.js";

/** Create a button that copies `text`. If the browser denies clipboard access, the button selects the text in `sourceElement` instead. */
export function copyButton(text, sourceElement) {
  return button(t("multipath.copy"), async () => {
    try {
      await navigator.clipboard.writeText(text);
      notice(t("multipath.copied", { text }));
    } catch {
      getSelection().selectAllChildren(sourceElement);
    }
  }, { class: "quiet small" });
}
