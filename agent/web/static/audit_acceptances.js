// The acceptances that are in effect, as `pathmesh accept --list` shows them, and the dialog that revokes one.

import { write } from "./api.js";
import { button, h, isolated, syncChildren } from "./dom.js";
import { acceptedText } from "./multipath/cell_notes.js";
import { t } from "./strings.js";
import { reasonInput } from "./widgets/accept_form.js";
import { messageView } from "./widgets/command.js";
import { dialog } from "./widgets/dialog.js";

export class AcceptanceList {
  #app;
  #list = h("ul", { class: "card audit-checks" });
  element = h("section", { class: "acceptances", hidden: true }, h("h2", {}, t("accept.list")), this.#list);

  constructor(app) {
    this.#app = app;
  }

  update(acceptances) {
    const mayWrite = this.#app.me?.may_write === true;
    syncChildren(this.#list, acceptances, (acceptance) => JSON.stringify([acceptance, mayWrite]), (acceptance) => this.#item(acceptance, mayWrite));
    this.element.hidden = acceptances.length === 0;
  }

  #item(acceptance, mayWrite) {
    const { id, message, irrevocable } = acceptance;
    const attributes = { class: "small", "aria-label": `${t("accept.revoke-open")} ${message}` };
    return h("li", { "data-acceptance": id }, h("div", {}, describe(acceptance)),
      mayWrite && !irrevocable && button(t("accept.revoke-open"), () => this.#revoke(acceptance), attributes));
  }

  async #revoke(acceptance) {
    const reason = reasonInput({ required: false });
    const isRevoked = await dialog({
      title: t("accept.revoke-title"),
      content: [h("div", {}, describe(acceptance)), h("p", {}, t("accept.revoke-what")), h("label", { class: "field" }, t("history.revert.reason"), reason)],
      action: t("accept.revoke"),
      cancel: t("shell.cancel"),
      confirm: () => write("POST", "/v1/acceptances/revoke", { body: { ids: [acceptance.id], reason: reason.value } }),
    });
    if (isRevoked) this.#app.notice(t("accept.revoked"));
  }
}

function describe(acceptance) {
  return [h("p", {}, messageView(acceptance.message, { lang: "en" })), h("p", { class: "muted" }, isolated(acceptedText({ acked: acceptance })))];
}
