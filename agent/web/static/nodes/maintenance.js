// The switch for a node's maintenance mode. Turning it on asks for a reason and a duration.

import { segment, write } from "../api.js";
import { attr, h, isolated, stateIcon, text, uniqueId } from "../dom.js";
import { authorLabel } from "../history/labels.js";
import { formatTime, t } from "../strings.js";
import { dialog } from "../widgets/dialog.js";
import { maintenanceWarnings } from "../write_warnings.js";

const HOUR = 3600;
/** The available durations, in seconds. */
const DURATIONS = [["1h", HOUR], ["4h", 4 * HOUR], ["1d", 24 * HOUR], ["1w", 7 * 24 * HOUR], ["open", null]];
/** The same as in the command line. */
const DEFAULT_DURATION = "1d";

export class MaintenanceSwitch {
  #app;
  #node;
  #path;
  #current = null;
  #isBusy = false;

  constructor(app, node) {
    this.#app = app;
    this.#node = node;
    this.#path = `/v1/members/${segment(node)}/maintenance`;
    const label = uniqueId("maintenance");
    this.toggle = h("button", { type: "button", class: "switch", role: "switch", "aria-checked": "false", "aria-labelledby": label, on: { click: () => this.#toggle() } });
    this.description = h("bdi", { class: "muted" });
    this.element = h("div", { class: "maintenance" }, this.toggle, h("span", { id: label }, t("nodes.maintenance")), this.description);
  }

  /** `member.maintenance` is `{reason, since, expires, author, person}` or null. `member` is null if the node has left. */
  update(member) {
    this.#current = member?.maintenance ?? null;
    attr(this.toggle, "aria-checked", this.#current ? "true" : "false");
    this.toggle.disabled = this.#app.me?.may_write === false || member?.state !== "joined";
    text(this.description, maintenanceText(this.#current) || t("nodes.maintenance.off"));
  }

  async #toggle() {
    if (this.#isBusy) return;
    this.#isBusy = true;
    try {
      if (this.#current) await this.#write({ on: false });
      else await this.#begin();
    } catch (error) {
      this.#app.showError(error);
    } finally {
      this.#isBusy = false;
    }
  }

  async #begin() {
    const warnings = await this.#preview();
    const warningViews = warnings.map((warning) => h("p", {}, stateIcon("degraded"), " ", isolated(warning)));
    const { elements, collect } = maintenanceFields();
    const confirmed = await dialog({
      title: t("nodes.maintenance.title", { node: this.#node }),
      content: [h("p", {}, t("shared.node-maintenance")), ...warningViews, ...elements],
      action: t("nodes.maintenance.begin"),
      cancel: t("shell.cancel"),
      collect,
      confirm: (body) => this.#write(body, warnings),
    });
    if (confirmed) this.toggle.focus();
  }

  /** Return the warnings that the start would cause. Without a connection, they can only follow the write as notices. */
  async #preview() {
    if (!this.#app.live.connected) return [];
    const { body } = await write("PUT", this.#path, { body: { on: true }, dryRun: true });
    return maintenanceWarnings(body);
  }

  async #write(body, shown = []) {
    await write("PUT", this.#path, { body, shown });
    this.#app.notice(t(body.on ? "nodes.maintenance.begun" : "nodes.maintenance.ended", { node: this.#node }));
  }
}

/** Create the fields for the reason and the duration. `collect()` returns the request that starts the maintenance. */
export function maintenanceFields() {
  const reason = h("input", { type: "text", maxlength: 4096, name: "reason", autocomplete: "off" });
  const duration = h("select", { name: "length" }, DURATIONS.map(([name]) => h("option", { value: name }, t(`nodes.maintenance.for.${name}`))));
  duration.value = DEFAULT_DURATION;
  return {
    elements: [h("label", { class: "field" }, t("nodes.maintenance.reason"), reason), h("label", { class: "field" }, t("nodes.maintenance.length"), duration)],
    collect: () => ({ on: true, reason: reason.value, expires_seconds: DURATIONS.find(([name]) => name === duration.value)[1] }),
  };
}

/** Describe the reason and the end of a node's maintenance in one line. Return "" if the node is not in maintenance. */
export function maintenanceText(maintenance) {
  if (!maintenance) return "";
  const until = maintenance.expires ? t("nodes.maintenance.until", { until: formatTime(maintenance.expires) }) : t("nodes.maintenance.no-end");
  const by = maintenance.author && t("nodes.maintenance.by", { who: authorLabel(maintenance) });
  return [by, t("nodes.maintenance.since", { since: formatTime(maintenance.since) }), until, maintenance.reason].filter(Boolean).join(" · ");
}
