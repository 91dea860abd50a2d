// The Audit panel: the report of `pathmesh audit`, with the warnings first.

import { get } from "../api.js";
import { button, fill, h, isolated, stateIcon, text } from "../dom.js";
import { createLoader } from "../loaders.js";
import { formatTime, language, t } from "../strings.js";

/** The state whose icon and colour each status uses, in display order. */
const STATES = { warning: "degraded", "not-checked": "unknown", accepted: "pending", passed: "healthy" };
/** No event announces new facts. */
const POLL_MS = 15_000;
/** How long the agent waits for the nodes to read their facts again. */
const REFRESH_MS = 10_000;

export function mount(root, app) {
  return new Audit(root, app);
}

class Audit {
  #app;
  #load;
  #timer = 0;
  /** The displayed checks as JSON. An unchanged report is not painted again, so that selected text stays selected. */
  #painted = "";

  constructor(root, app) {
    this.#app = app;
    root.classList.add("audit");
    this.summary = h("p", { class: "muted", role: "status" }, t("multipath.loading"));
    this.refresh = button(t("audit.refresh"), () => this.#refresh(), { class: "primary" });
    this.help = h("p", { class: "muted prose" }, t("audit.help"));
    this.list = h("ul", { class: "card audit-checks", "aria-label": t("nav.audit"), hidden: true });
    root.append(h("div", { class: "panel-head" }, h("h1", {}, t("nav.audit")), this.summary), h("div", { class: "row-of-controls" }, this.refresh, this.help), this.list);
    this.#load = createLoader(async () => this.#paint(await get("/v1/audit?refresh=0")), app.showError, () => this.#timer !== 0);
  }

  show() {
    this.#timer ||= setInterval(() => document.hidden || this.#load(), POLL_MS);
    this.#load();
  }

  hide() {
    clearInterval(this.#timer);
    this.#timer = 0;
  }

  async #refresh() {
    text(this.help, t("audit.refreshing"));
    try {
      const report = await get("/v1/audit?refresh=1", { waitsMs: REFRESH_MS });
      this.#paint(report);
      text(this.help, t("audit.refreshed", { time: formatTime(new Date()) }));
    } catch (error) {
      text(this.help, t("audit.help"));
      this.#app.showError(error);
    }
  }

  #paint({ summary, checks }) {
    const encoded = JSON.stringify(checks);
    if (encoded === this.#painted) return;
    this.#painted = encoded;
    text(this.summary, t("audit.summary", { ...summary, unchecked: summary.not_checked }));
    fill(this.list, ...Object.keys(STATES).flatMap((status) => checks.filter((check) => check.status === status)).map(checkItem));
    this.list.hidden = false;
  }
}

function checkItem(check) {
  const state = STATES[check.status];
  const title = language === "de" ? check.title_de : check.title;
  const located = (where, message) => (where ? `${where}: ${message}` : message);
  return h("li", { "data-code": check.code },
    h("h2", {},
      h("span", { class: "state", "data-state": state }, stateIcon(state), t(`audit.status.${check.status}`)),
      h("span", {}, withCommands(check.warnings.length ? t("audit.expected", { title }) : title), " ", h("code", { class: "muted" }, check.code))),
    ...check.warnings.map(warningDetails),
    ...check.not_checked.map(({ where, reason }) => details([t("audit.unchecked"), located(where, reason)])),
    ...check.notes.map((note) => details([t("audit.note"), located(note.where, note.text)])));
}

function warningDetails({ accept_command: command, evidence, where, consequence, cure, accepted }) {
  const facts = [[t("audit.evidence"), evidence], [t("audit.where"), where]];
  if (accepted) return details(...facts, [t("audit.accepted"), accepted.reason]);
  return details(...facts, [t("audit.consequence"), consequence], [t("audit.cure"), cure], [t("audit.accept"), `\`${command}\``]);
}

function details(...entries) {
  return h("dl", {}, ...entries.flatMap(([label, value]) => [h("dt", { class: "muted" }, label), h("dd", { lang: "en" }, withCommands(value))]));
}

/** Show the parts between backticks as code. */
function withCommands(message) {
  return h("span", {}, ...message.split("`").map((part, index) => (index % 2 ? h("code", {}, part) : isolated(part))));
}
