// The SAN panel: hosts, fabrics and controllers as a diagram and a table, and whether the selected part can be taken down.

import { h, text } from "../dom.js";
import { loadingNote } from "../freshness.js";
import { Diagram } from "../san/diagram.js";
import { SanModel } from "../san/model.js";
import { Selection } from "../san/selection.js";
import { sanSource } from "../san/source.js";
import { PartTable } from "../san/table.js";
import { Traffic } from "../san/traffic.js";
import { t } from "../strings.js";

export function mount(root, app) {
  return new SanPanel(root, app);
}

class SanPanel {
  #app;
  #source;
  #selected = "";
  #visible = false;

  constructor(root, app) {
    this.#app = app;
    this.#source = sanSource(app);
    root.classList.add("san");
    const toggle = (id) => this.#select(id === this.#selected ? "" : id);
    this.summary = h("p", { class: "muted", role: "status" }, loadingNote());
    this.diagram = new Diagram(toggle, (wwid) => app.headlines.deadLunName(wwid));
    this.traffic = new Traffic(app);
    this.table = new PartTable(toggle);
    this.selection = new Selection(app, () => this.#select(""));
    this.empty = h("p", { class: "empty muted", hidden: true }, t("san.none"));
    this.layout = h("div", { class: "san-layout", hidden: true }, this.diagram.element, this.selection.element, this.traffic.element, this.table.element);
    this.layout.addEventListener("keydown", ({ key }) => key === "Escape" && this.#select(""));
    root.append(h("div", { class: "panel-head" }, h("h1", {}, t("nav.san")), this.summary), this.empty, this.layout);
    this.#source.on("changed", () => this.#paint());
    app.headlines.on("changed", () => this.#paint());
    app.live.on("me", () => this.#paint());
  }

  show({ part = "" }) {
    this.#visible = true;
    this.traffic.active = true;
    this.#source.setNeeded(this, true);
    this.#select(part);
  }

  hide() {
    this.#visible = false;
    this.traffic.active = false;
    this.#source.setNeeded(this, false);
    this.selection.suspend();
  }

  #select(id) {
    this.#selected = id;
    this.#app.setParameters({ part: id });
    this.#app.setLinkParameters("multipath", { part: id });
    this.#paint();
  }

  #paint() {
    if (!this.#visible || this.#source.value === null) return;
    const model = new SanModel(this.#source.value, this.#app.headlines.maintenance);
    this.empty.hidden = model.parts.length > 0;
    this.layout.hidden = model.parts.length === 0;
    const nodes = new Set(model.links.map(({ node }) => node)).size;
    const counts = ["fabric", "controller", "array-port"].map((kind) => [kind, model.ofKind(kind).length]).filter(([, n]) => n > 0);
    const { headlines } = this.#app;
    const down = headlines.watched.paths?.down;
    const paths = down ? [t("san.paths-down", { down, n: headlines.total("paths") }), model.maintenanceNote(model.links)].filter(Boolean) : [];
    text(this.summary, [t("san.count.node", { n: nodes }), ...counts.map(([kind, n]) => t(`san.count.${kind}`, { n })), ...paths].join(" · "));
    for (const view of [this.selection, this.table, this.traffic, this.diagram]) view.update(model, this.#selected);
  }
}
