// The bar below the panel that lists unsaved changes and their findings, with the reason field and the buttons.

import { attr, button, h, text, uniqueId } from "../dom.js";
import { t } from "../strings.js";
import { messageText } from "../widgets/command.js";
import { paintGroupedFindings } from "./findings.js";

const MAX_CHANGES_SHOWN = 4;

export class SaveBar {
  constructor({ save, tryFirst, discard, preview, goTo }) {
    const id = uniqueId("reason");
    this.goTo = goTo;
    this.summary = h("p", { role: "status" });
    this.uncertain = h("p", { role: "alert", hidden: true }, h("strong", {}, t("configuration.uncertain-what")));
    this.findings = h("ul", { class: "findings", "aria-label": t("configuration.findings") });
    this.error = h("p", { class: "fault", role: "alert", hidden: true }, h("bdi"), " ", h("a", { href: "#/conflicts" }, t("configuration.to-conflict")));
    this.input = h("input", { id, type: "text", name: "reason", maxlength: 4096, autocomplete: "off", placeholder: t("configuration.reason-why") });
    this.discard = button(t("configuration.discard"), discard, { class: "quiet" });
    this.preview = button(t("configuration.part.preview"), preview);
    this.tryFirst = button(t("trial.try"), tryFirst);
    this.save = h("button", { type: "submit", class: "primary" }, t("configuration.save"));
    this.element = h("form", { class: "save-bar", hidden: true },
      this.summary, this.uncertain, this.findings, this.error,
      h("div", { class: "row-of-controls" }, h("label", { class: "reason", for: id }, t("configuration.reason"), this.input), this.discard, this.preview, this.tryFirst, this.save));
    this.element.addEventListener("submit", (event) => {
      event.preventDefault();
      save();
    });
  }

  get reason() {
    return this.input.value.trim();
  }

  set reason(value) {
    this.input.value = value;
  }

  update({ changeLabels, problems, error, uncertain, busy, locked, name }) {
    // Stay visible while the reason field contains text.
    this.element.hidden = changeLabels.length === 0 && this.reason === "";
    attr(this.element, "aria-label", t(uncertain ? "configuration.uncertain" : "configuration.unsaved"));
    this.uncertain.hidden = !uncertain;
    const more = changeLabels.length - MAX_CHANGES_SHOWN;
    text(this.summary, changeLabels.length === 0 ? t("configuration.preview-nothing") : `${t("configuration.changes", { n: changeLabels.length })}: ${[...changeLabels.slice(0, MAX_CHANGES_SHOWN), ...(more > 0 ? [t("configuration.more-changes", { n: more })] : [])].join(", ")}`);
    paintGroupedFindings(this.findings, problems, (finding) =>
      finding.key && button(t("configuration.show"), () => this.goTo(finding), { class: "small quiet", "aria-label": t("configuration.show-what", { what: [name(finding.key), finding.option].filter(Boolean).join(", ") }) }));
    this.findings.hidden = problems.length === 0;
    const [message, link] = this.error.children;
    link.hidden = error?.code !== "conflict-open";
    // Omit the hint if the link is shown, because the hint only lists the equivalent commands.
    messageText(message, error?.message, link.hidden ? error?.hint : "", error?.steps);
    if (!link.hidden) attr(link, "href", `#/conflicts?${new URLSearchParams({ key: error.key })}`);
    this.error.hidden = !error;
    this.save.disabled = busy || locked || changeLabels.length === 0 || problems.some(({ severity }) => severity === "error");
    this.tryFirst.disabled = this.save.disabled;
    this.discard.disabled = busy;
    text(this.save, t(busy ? "configuration.saving" : "configuration.save"));
  }
}
