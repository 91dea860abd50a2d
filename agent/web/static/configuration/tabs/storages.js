// The Storages tab: each storage's dependency chain down to its LUNs, its nodes and their status, and its options.

import { get } from "../../api.js";
import { attr, button, h, isolated, syncChildren, text, uniqueId } from "../../dom.js";
import { createLoader } from "../../loaders.js";
import { stateLabel } from "../../multipath/cells.js";
import { codeText, compare, formatSize, t } from "../../strings.js";
import { FormError } from "../../widgets/form_error.js";
import { STORAGE, WWID } from "../draft.js";
import { OptionForm, paintFindings } from "../option_form.js";

const RELOAD_EVENTS = ["edit", "late-edit", "lun", "cell", "cells", "node", "more", "resumed", "gap"];
const MAX_OPTIONS_SHOWN = 4;
const MAX_CHAIN_LUNS = 8;
const MAX_VOLUMES_SHOWN = 8;

export class StoragesTab {
  #draft;
  #model;
  #rows = new Map();
  #findingsFor = () => [];
  #locked = true;
  #reports = new Map();

  #active = false;

  constructor({ app, draft, model, types, matrix }) {
    this.#draft = draft;
    this.#model = model;
    this.matrix = matrix;
    this.load = createLoader(async () => {
      const { storages } = await get("/v1/storages");
      this.#reports = new Map(storages.map((storage) => [storage.id, storage]));
      this.#paint();
    }, app.showError, () => this.#active);
    for (const kind of RELOAD_EVENTS) app.live.on(kind, () => this.#active && this.load());
    this.list = h("ul", { class: "storages" });
    this.none = h("p", { class: "muted" }, t("configuration.no-storages"));
    const [type, id] = [uniqueId("type"), uniqueId("id")];
    this.type = h("select", { id: type }, types.map((word) => h("option", { value: word }, word)));
    this.id = h("input", { id, type: "text", autocomplete: "off", spellcheck: "false", maxlength: 100, required: true });
    this.error = new FormError();
    this.add = h("form", { class: "card add-form", "aria-label": t("configuration.add-storage") },
      h("label", { class: "field", for: type }, t("configuration.column.type"), this.type),
      h("label", { class: "field", for: id }, t("configuration.column.id"), this.id),
      h("button", { type: "submit" }, t("configuration.add-storage")), this.error.element);
    this.error.watch(this.add);
    this.add.addEventListener("submit", (event) => {
      event.preventDefault();
      this.#add();
    });
    this.element = h("div", { class: "part" }, this.none, this.list, this.add);
  }

  /** Whether the tab is visible. It is only kept up to date while it is. */
  set active(active) {
    if (active && !this.#active) this.load();
    this.#active = active;
  }

  /** Whether there is input that is not in the draft yet. */
  get hasUnsavedInput() {
    return this.id.value !== "";
  }

  clear() {
    this.add.reset();
  }

  update(findingsFor, locked) {
    this.#findingsFor = findingsFor;
    this.#locked = locked;
    this.#paint();
  }

  focus(key, option) {
    const row = this.#rows.get(key);
    if (!row) return false;
    row.toggle(true);
    this.#paint();
    row.element.scrollIntoView({ block: "center" });
    if (!row.form?.focus(option)) row.open.focus();
    return true;
  }

  #add() {
    const id = this.id.value.trim();
    const key = STORAGE + id;
    this.error.hide();
    if (this.#draft.get(key) !== null) {
      this.error.show({ message: t("configuration.there-already", { name: id }) });
      return;
    }
    this.#draft.put(key, { type: this.type.value });
    this.add.reset();
    this.focus(key, null);
  }

  #paint() {
    const keys = this.#draft.keys(STORAGE).sort(compare);
    const currentKeys = new Set(keys);
    for (const key of this.#rows.keys()) if (!currentKeys.has(key)) this.#rows.delete(key);
    syncChildren(this.list, keys, (key) => key, (key) => this.#row(key).element, (_, key) => this.#row(key).update(this.#reports.get(key.slice(STORAGE.length)), this.#findingsFor(key), this.#locked));
    this.none.hidden = keys.length > 0;
    for (const control of this.add.elements) control.disabled = this.#locked;
  }

  #row(key) {
    if (!this.#rows.has(key)) this.#rows.set(key, new StorageCard({ key, draft: this.#draft, model: this.#model, matrix: this.matrix, paint: () => this.#paint() }));
    return this.#rows.get(key);
  }
}

class StorageCard {
  #open = false;

  constructor({ key, draft, model, matrix, paint }) {
    const id = key.slice(STORAGE.length);
    const heading = uniqueId("storage");
    Object.assign(this, { key, draft, model, matrix, id, form: null });
    this.kind = h("span", { class: "muted" });
    this.badge = h("span", { class: "change" });
    this.state = h("span", { class: "state" }, h("span", { class: "mark", "aria-hidden": "true" }), h("span"));
    this.open = button(t("configuration.options"), () => {
      this.toggle(!this.#open);
      paint();
    }, { class: "small", "aria-expanded": "false", "aria-label": t("configuration.options-of", { wwid: id }) });
    this.remove = button(t("configuration.remove"), () => draft.put(key, null), { class: "small danger", "aria-label": t("configuration.remove-of", { name: id }) });
    this.undo = button(t("configuration.undo"), () => draft.revert(key), { class: "small", "aria-label": t("configuration.undo-of", { name: id }) });
    this.chain = h("ol", { class: "chain", "aria-label": t("configuration.chain") });
    this.nodes = h("ul", { class: "on-nodes", "aria-label": t("configuration.on-nodes") });
    this.nodeScope = h("p", { class: "muted" });
    this.reasons = h("ul", { class: "faults", "aria-label": t("configuration.node-reasons") });
    this.factList = h("ul", { class: "plain-list" });
    this.facts = h("details", { class: "node-facts" }, h("summary", {}, t("configuration.node-facts")), this.factList);
    this.optionSummary = h("p", { class: "muted said-options" });
    this.findings = h("ul", { class: "faults" });
    this.options = h("div", { class: "storage-options", hidden: true });
    this.element = h("li", { class: "card storage", "aria-labelledby": heading },
      h("header", {}, h("h2", { id: heading }, isolated(id)), this.kind, this.badge, this.state, h("div", { class: "row-of-controls" }, this.open, this.undo, this.remove)),
      this.findings, this.chain, h("div", { class: "nodes-line" }, this.nodeScope, this.nodes), this.reasons, this.facts, this.optionSummary, this.options);
  }

  toggle(open) {
    this.#open = open;
  }

  update(report, findings, locked) {
    const { draft, key } = this;
    const status = draft.status(key);
    const removed = draft.get(key) === null;
    const options = draft.get(key) ?? draft.base.get(key);
    const open = this.#open && !removed;
    text(this.kind, options.type ?? "");
    attr(this.element, "data-change", status || null);
    text(this.badge, status ? t(`configuration.${status}`) : "");
    const state = report?.state;
    this.state.hidden = !state;
    if (state) {
      attr(this.state, "data-state", state);
      attr(this.state.firstElementChild, "data-state", state);
      text(this.state.lastElementChild, stateLabel(state));
    }
    paintFindings(this.findings, findings.filter(({ option }) => !open || !option || option === "type"));
    this.#paintChain(options, report);
    this.#paintNodes(options, report);
    const optionTexts = Object.entries(options).filter(([name]) => !["type", "nodes", "base", "vgname"].includes(name)).map(([name, value]) => `${name} ${value}`);
    text(this.optionSummary, optionTexts.slice(0, MAX_OPTIONS_SHOWN).join(" · ") + (optionTexts.length > MAX_OPTIONS_SHOWN ? ` · ${t("configuration.more-options", { n: optionTexts.length - MAX_OPTIONS_SHOWN })}` : ""));
    this.optionSummary.hidden = optionTexts.length === 0 || open;
    attr(this.open, "aria-expanded", String(open));
    this.open.disabled = removed;
    this.remove.hidden = removed || locked;
    this.undo.hidden = !status || locked;
    this.options.hidden = !open;
    if (open) this.#paintForm(options, findings, locked);
  }

  #paintForm({ type }, findings, locked) {
    if (this.form === null) {
      this.form = new OptionForm({
        model: this.model[type] ?? [], skip: ["type"],
        read: () => this.draft.get(this.key), before: () => this.draft.base.get(this.key),
        write: (option, value) => this.draft.set(this.key, option, value),
      });
      this.options.append(this.form.element);
    }
    this.form.update(findings, locked);
  }

  /** Render the dependency chain: the storage, the base storage that provides its LUN (if any), and the LUNs. */
  #paintChain(options, report) {
    const links = [{ key: "own", kind: options.type ?? "", name: options.vgname ?? this.id }];
    const base = /^([^:]+):(.+)$/.exec(options.base ?? "");
    if (base) {
      links.push({ key: "base", kind: this.draft.get(STORAGE + base[1])?.type ?? "?", name: base[1] });
      links.push(this.#lun(base[2]));
    } else {
      const luns = (report?.luns ?? []).map(({ wwid }) => this.#lun(wwid));
      links.push(...luns.slice(0, MAX_CHAIN_LUNS));
      if (luns.length > MAX_CHAIN_LUNS) links.push({ key: "more", kind: "", name: t("configuration.more-luns", { n: luns.length - MAX_CHAIN_LUNS }) });
    }
    syncChildren(this.chain, links, ({ key }) => key, () => h("li", {}, h("span", { class: "muted" }), isolated("")), (item, { key, kind, name, title }) => {
      item.classList.toggle("beside", !base && key !== "own");
      text(item.firstElementChild, kind);
      text(item.lastElementChild, name);
      attr(item, "title", title);
    });
  }

  #lun(wwid) {
    const key = WWID + wwid;
    return { key: wwid, kind: "LUN", name: (this.draft.base.get(key) ?? this.draft.get(key))?.alias || wwid, title: wwid };
  }

  /** Render the storage's nodes, and the nodes on which its underlying LUN is expected. */
  #paintNodes(options, report) {
    const nodes = Object.entries(report?.status ?? {});
    syncChildren(this.nodes, nodes, ([node]) => node,
      () => h("li", { class: "state" }, h("span", { class: "mark", "aria-hidden": "true" }), isolated("")),
      (item, [node, { state }]) => {
        attr(item, "data-state", state);
        attr(item.firstElementChild, "data-state", state);
        text(item.lastElementChild, node);
        attr(item, "title", stateLabel(state));
        attr(item, "aria-label", `${node}: ${stateLabel(state)}`);
      });
    this.#paintReasons(nodes, report?.type === "nvmeof");
    const scope = options.nodes ? t("configuration.nodes-named", { nodes: options.nodes.replaceAll(",", ", ") }) : t("configuration.nodes-all");
    const baseLun = /:(.+)$/.exec(options.base ?? "");
    const expected = baseLun && this.matrix.get(`multipath.map ${baseLun[1]}`)?.expected;
    const luns = expected ? t("configuration.lun-expected", { lun: this.#lun(baseLun[1]).name, nodes: expected.join(", ") || t("multipath.nobody") }) : "";
    text(this.nodeScope, [options.disable ? t("configuration.disabled") : scope, luns].filter(Boolean).join(" · "));
  }

  /** Render the problems on each node, and each node's volume group or sessions. */
  #paintReasons(nodes, isNvme) {
    const reasons = nodes.flatMap(([node, { state, reasons: codes, sessions }]) => [
      ...(codes.length ? [{ severity: "warning", message: `${node}: ${stateLabel(state)}: ${codes.map(codeText).join("; ")}` }] : []),
      ...(sessions?.missing.length ? [{ severity: "warning", message: `${node}: ${t(isNvme ? "configuration.controllers-missing" : "configuration.portals-missing", { portals: sessions.missing.join(", ") })}` }] : []),
      ...(sessions?.errors ?? []).map((error) => ({ ...error, severity: "warning", message: `${node}: ${error.message}`, node })),
    ]);
    paintFindings(this.reasons, reasons);
    const facts = nodes.flatMap(([node, { vg, sessions }]) => [vg && [node, this.#volumeGroupText(vg)], sessions && [node, isNvme ? this.#controllersText(sessions) : t("configuration.sessions", sessions)]]).filter(Boolean);
    syncChildren(this.factList, facts, ([node]) => node, () => h("li"), (item, [node, fact]) => text(item, `${node}: ${fact}`));
    this.facts.hidden = facts.length === 0;
  }

  /** Describe the live NVMe controllers, and how long I/O waits without any. */
  #controllersText({ there, expected, wait_seconds: seconds }) {
    const wait = seconds === undefined ? "" : seconds < 0 ? t("configuration.waits-forever") : t("configuration.waits", { seconds });
    return [t("configuration.controllers", { there, expected }), wait].filter(Boolean).join(" · ");
  }

  /** Describe the active logical volumes, listing the first few by name. */
  #volumesText(volumes, active, names) {
    const nameList = `${names.slice(0, MAX_VOLUMES_SHOWN).join(", ")}${names.length > MAX_VOLUMES_SHOWN ? ", …" : ""}`;
    return t("configuration.vg-volumes", { n: volumes, active }) + (nameList && ` (${nameList})`);
  }

  #volumeGroupText({ name, size_bytes: bytes, free_bytes: free, missing_pvs: missing, on, volumes, active_volumes: active, active_names: names = [] }) {
    return [
      name,
      bytes && t("configuration.vg-free", { free: formatSize(free), size: formatSize(bytes) }),
      on.length && t("configuration.vg-on", { luns: on.map((wwid) => this.#lun(wwid).name).join(", ") }),
      missing && t("configuration.vg-missing", { n: missing }),
      this.#volumesText(volumes, active, names),
    ].filter(Boolean).join(" · ");
  }
}
