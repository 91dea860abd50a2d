// The error of a form or a dialog. It is in sight when it appears, and goes when the user corrects the input.

import { h } from "../dom.js";
import { messageText } from "./command.js";

export class FormError {
  element = h("p", { class: "fault", role: "alert", hidden: true });

  /** Hide the error at each input in `form`. */
  watch(form) {
    form.addEventListener("input", () => this.hide());
  }

  show({ message, hint, steps }) {
    messageText(this.element, message, hint, steps);
    this.element.hidden = false;
    this.element.scrollIntoView({ block: "center" }); // the save bar may cover the edge
  }

  hide() {
    this.element.hidden = true;
  }
}
