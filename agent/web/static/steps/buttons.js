// The buttons of typed steps. widgets/command.js places them after the text of the steps.

import { attr, button, h } from "../dom.js";
import { loadStyles } from "../panels.js";
import { setStepButtons } from "../widgets/command.js";
import { OPERATIONS, offersOf } from "./operations.js";

/** Give all steps their buttons. command.css hides them unless the user may write, which is not known when the first steps are shown. */
export function offerSteps(app) {
  app.self.on("changed", (me) => attr(document.documentElement, "data-may-write", me?.may_write === true));
  setStepButtons((steps) => {
    const offers = offersOf(steps);
    return offers.length > 0 && h("span", { class: "step-buttons" }, offers.map((offer) => offerButton(app, offer, offers)));
  });
}

const labelOf = ({ name, words, options }) => OPERATIONS[name].label(words, options);

function offerButton(app, offer, offers) {
  const { name, words, options } = offer;
  const isAmbiguous = words.length > 0 && offers.some((other) => other !== offer && labelOf(other) === labelOf(offer));
  const label = isAmbiguous ? `${words.join(", ")}: ${labelOf(offer)}` : labelOf(offer);
  const attributes = { class: "small", lang: document.documentElement.lang, "data-command": name, "data-nests": OPERATIONS[name].nests };
  // The button is not disabled while its dialog loads, so that it gets the focus back afterwards.
  let isOpen = false;
  const element = button(label, async () => {
    if (isOpen) return;
    isOpen = true;
    try {
      await loadStyles();
      await OPERATIONS[name].open(app, words, options);
      element.dispatchEvent(new Event("pathmesh:step-closed", { bubbles: true }));
    } catch (error) {
      app.showError(error);
    } finally {
      isOpen = false;
    }
  }, attributes);
  return element;
}
