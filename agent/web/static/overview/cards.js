// The parts of the Overview that load after the verdict: open work, the SAN, the audit and the incidents.

import { get } from "../api.js";
import { auditVerdict, openFindings, translated } from "../audit_verdict.js";
import { attr, fill, h, stateIcon, text } from "../dom.js";
import { loadingNote } from "../freshness.js";
import { createLoader, throttle } from "../loaders.js";
import { SanModel } from "../san/model.js";
import { sanSource } from "../san/source.js";
import { t } from "../strings.js";
import { commandView } from "../widgets/command.js";
import { Activity } from "./activity.js";
import { IncidentStrip, STRIP_MS } from "./incident_strip.js";
import { Sketch } from "./sketch.js";

/** No event announces the audit's new facts, or the recording of an incident. */
const POLL_MS = 15_000;
/** The audit of a large cluster takes a fifth of a second, so events must not trigger it more often. */
const THROTTLE_MS = 5000;
const MAX_INCIDENTS = 1000;
const MAX_FINDINGS = 3;

export class Cards {
  #app;
  #san;
  #visible = false;
  #loaders;
  /** The audit's findings that are displayed, as JSON. */
  #findings = "";

  constructor(app, root, activityRoot) {
    this.#app = app;
    this.#san = sanSource(app);
    this.activity = new Activity(app, activityRoot);
    this.sketch = new Sketch(app);
    this.strip = new IncidentStrip(app);
    this.verdict = h("p", { class: "audit-line" }, stateIcon("unknown"), h("span", {}, loadingNote()));
    this.findings = h("ul", { class: "overview-list" });
    root.append(createCard("san", t("nav.san"), app.address("san"), this.sketch.element),
      createCard("audit", t("nav.audit"), app.address("audit"), this.verdict, this.findings),
      createCard("incidents", t("overview.incidents"), app.address("incidents", { range: "week" }), this.strip.element));
    this.#loaders = [() => this.#loadAudit(), () => this.#loadIncidents()].map((load) => createLoader(load, app.showError, () => this.#visible));
    const refresh = throttle(() => this.#visible && app.live.connected && !document.hidden && this.#load(), THROTTLE_MS);
    for (const kind of ["event", "gap", "resumed"]) app.live.on(kind, refresh);
    setInterval(refresh, POLL_MS);
    for (const source of [this.#san, app.headlines]) source.on("changed", () => this.#paintSan());
  }

  show() {
    this.#visible = true;
    this.#san.setNeeded(this, true);
    this.#paintSan();
    this.activity.show();
    this.#load();
  }

  hide() {
    this.#visible = false;
    this.#san.setNeeded(this, false);
    this.activity.hide();
  }

  #load() {
    for (const load of this.#loaders) load();
  }

  #paintSan() {
    if (!this.#visible || this.#san.value === null) return;
    this.sketch.update(new SanModel(this.#san.value));
  }

  async #loadIncidents() {
    const parameters = new URLSearchParams({ since: new Date(Date.now() - STRIP_MS).toISOString(), limit: MAX_INCIDENTS });
    this.strip.update(await get(`/v1/incidents?${parameters}`));
  }

  async #loadAudit() {
    const report = await get("/v1/audit?refresh=0");
    const { style, words } = auditVerdict(report);
    const [icon, sentence] = this.verdict.children;
    attr(icon, "data-state", style);
    text(sentence, words);
    // The Overview already shows the problems of the status.
    const warnings = openFindings(report).filter((finding) => !finding.warnings);
    const titles = [...new Set(warnings.map((warning) => translated(warning, "title")))].slice(0, MAX_FINDINGS);
    if (JSON.stringify(titles) === this.#findings) return;
    this.#findings = JSON.stringify(titles);
    fill(this.findings, titles.map((title) => h("li", {}, commandView(title, {}, { copy: false }))));
  }
}

function createCard(name, title, href, ...content) {
  return h("section", { class: `card overview-card overview-${name}` }, h("h2", {}, h("a", { href }, title)), content);
}
