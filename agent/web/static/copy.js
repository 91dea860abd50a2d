// Copying what the page shows.

import { button } from "./dom.js";
import { notice } from "./notices.js";
import { t } from "./strings.js";

/** A button that copies `text`. Where the browser does not allow that, `shown`, the element with the text, is marked. */
export function copyButton(text, shown) {
  return button(t("multipath.copy"), async () => {
    try {
      await navigator.clipboard.writeText(text);
      notice(t("multipath.copied", { text }));
    } catch {
      getSelection().selectAllChildren(shown);
    }
  }, { class: "quiet small" });
}
