// The Configuration panel: a draft of the cluster's defaults, LUNs, storages and overrides, validated as the user types and saved as one edit.

import { get, Problem, read } from "../api.js";
import { DEFAULTS, Draft, parseDocument, STORAGE, WWID } from "../configuration/draft.js";
import { paintGroupedFindings } from "../configuration/findings.js";
import { mergeSectionsDialog, mergeTextDialog } from "../configuration/merge_dialogs.js";
import { SaveBar } from "../configuration/save_bar.js";
import { DefaultsTab } from "../configuration/tabs/defaults.js";
import { LunsTab } from "../configuration/tabs/luns.js";
import { OverridesTab } from "../configuration/tabs/overrides.js";
import { dryRunWrites, PreviewTab } from "../configuration/tabs/preview.js";
import { StoragesTab } from "../configuration/tabs/storages.js";
import { buildWrites, confirmTrial, confirmWrites, needsConfirmation } from "../configuration/writes.js";
import { attr, h, text } from "../dom.js";
import { focusIsLost, isShown } from "../focus.js";
import { loadingNote } from "../freshness.js";
import { affectsHosts, authorLabel, keyName } from "../history/labels.js";
import { createLoader } from "../loaders.js";
import { lunNames } from "../lun_names.js";
import { Matrix } from "../multipath/matrix.js";
import { formatNumber, t } from "../strings.js";
import { trialCards } from "../trials/cards.js";
import { dialog } from "../widgets/dialog.js";

const PARTS = ["luns", "defaults", "storages", "overrides", "preview"];
const OVERRIDES = "overrides";
const RELOAD_EVENTS = ["edit", "late-edit", "conflict-opened", "conflict-resolved", "snapshot-taken", "resumed", "gap"];
const DEBOUNCE_MS = 400;

export function mount(root, app) {
  return new Configuration(root, app);
}

/** Return the tab in which a key is edited. */
function partOf(key) {
  if (key.startsWith(WWID)) return "luns";
  if (key.startsWith(STORAGE)) return "storages";
  return key === OVERRIDES ? OVERRIDES : DEFAULTS;
}

class Configuration {
  #app;
  #names;
  #draft = new Draft();
  #parts = {};
  #part = PARTS[0];
  #focusTarget = null;
  /** The latest loaded versions, including changes by others: `{document, digest, text, textDigest}`. */
  #theirs = {};
  /** The authors of the edits that the draft lacks, for the sections and for the text of the overrides. */
  #editors = { sections: new Set(), text: new Set() };
  #savedProblems = [];
  #validation = { problems: [], error: null };
  /** The pending sections as they were last validated. */
  #validated = new Map();
  #timer = 0;
  #saving = false;
  /** Writes that were sent but whose outcome is unknown, each with its `error`. */
  #uncertainWrites = [];
  #visible = false;
  /** The control in a tab that last had the focus. */
  #lastFocused = null;

  constructor(root, app) {
    this.#app = app;
    this.#names = lunNames(app);
    this.load = createLoader(() => this.#load(), app.showError);
    this.check = createLoader(() => this.#check(), app.showError);
    this.#build(root);
    createLoader(() => this.#initialize(), app.showError)();
  }

  // -- called by the shell ---------------------------------------------------------------------------------------------

  show({ part, key = "", option = "" }) {
    // A user who returns to a draft gets the tab that was open before.
    const fallback = !this.#visible && this.#dirty ? this.#part : PARTS[0];
    this.#part = PARTS.includes(part) ? part : key ? partOf(key) : fallback;
    this.#focusTarget = key ? { key, option } : null;
    this.#visible = true;
    this.tabs.before(trialCards(this.#app).element);
    this.#paintParts();
    this.#focusRequested();
  }

  hide() {
    this.#visible = false;
    this.#paintParts();
  }

  unsaved() {
    return this.#dirty || this.bar.reason !== "" || Boolean(this.#parts.luns?.discovered.hasUnsavedInput || this.#parts.storages?.hasUnsavedInput);
  }

  get #dirty() {
    return this.#draft.dirty || Boolean(this.#parts.overrides?.dirty);
  }

  // -- layout ----------------------------------------------------------------------------------------------------------

  #build(root) {
    root.classList.add("configuration");
    this.summary = h("p", { class: "muted", role: "status" }, loadingNote());
    this.tabs = h("nav", { class: "tabs", "aria-label": t("configuration.parts") });
    for (const name of PARTS) this.tabs.append(h("a", { href: this.#app.address("configuration", { part: name }), "data-part": name }, h("span", {}, t(`configuration.part.${name}`)), h("span", { class: "count muted" })));
    this.readOnly = h("p", { class: "card told", hidden: true }, t("configuration.read-only"));
    this.changed = h("div", { class: "card told moved", role: "status", hidden: true }, h("span", {}), h("button", { type: "button", class: "small", on: { click: () => this.#mergeLatest() } }, t("configuration.compare")));
    this.problems = h("section", { class: "card told", "aria-label": t("configuration.standing"), hidden: true }, h("h2", {}, t("configuration.standing")), h("ul", { class: "faults" }));
    this.body = h("div", { class: "parts", on: { focusin: ({ target }) => (this.#lastFocused = target) } });
    this.bar = new SaveBar({ save: () => this.#save(), tryFirst: () => this.#save({ asTrial: true }), discard: () => this.#discard(), preview: () => this.#app.go("configuration", { part: "preview" }), goTo: (finding) => this.#app.go("configuration", { part: partOf(finding.key), key: finding.key, option: finding.option }) });
    root.append(h("div", { class: "panel-head" }, h("h1", {}, t("configuration.title")), this.summary), this.tabs, this.readOnly, this.problems, this.body, this.bar.element);
    this.bar.element.prepend(this.changed); // the top of a long form is out of sight
  }

  async #initialize() {
    const app = this.#app;
    const model = await get("/v1/options");
    const draft = this.#draft;
    const matrix = (app.matrix ??= new Matrix(app.live, app.showError));
    this.#parts = {
      defaults: new DefaultsTab({ draft, model: model.options.defaults }),
      luns: new LunsTab({ app, draft, model: model.options.wwid, matrix }),
      storages: new StoragesTab({ app, draft, model: model.options, types: model.storage_types, matrix }),
      overrides: new OverridesTab({ app, changed: () => this.#onEdit() }),
      preview: new PreviewTab({ app, parts: () => (this.#outdated.sections || this.#outdated.text ? null : this.#writes()) }),
    };
    for (const name of PARTS) {
      this.#parts[name].element.hidden = true;
      this.body.append(this.#parts[name].element);
    }
    draft.on("changed", () => this.#onEdit());
    matrix.on("changed", () => this.#visible && this.#part === "luns" && this.#parts.luns.refresh());
    for (const kind of RELOAD_EVENTS) app.live.on(kind, this.load);
    for (const kind of ["edit", "late-edit"]) app.live.on(kind, (edit) => this.#noteEditor(edit));
    app.conflicts.on("changed", () => this.#update());
    for (const kind of ["state", "me"]) app.live.on(kind, () => this.#update());
    matrix.load();
    await this.load();
    this.#paintParts();
    this.#focusRequested();
  }

  #paintParts() {
    for (const link of this.tabs.children) {
      const name = link.dataset.part;
      attr(link, "aria-current", name === this.#part ? "true" : null);
      if (this.#parts[name]) this.#parts[name].element.hidden = name !== this.#part;
    }
    if (!this.#parts.luns) return;
    for (const [name, part] of [["luns", this.#parts.luns.discovered], ["storages", this.#parts.storages], ["preview", this.#parts.preview]]) {
      part.active = this.#visible && this.#part === name;
    }
    this.#update();
  }

  /** Focus the key and option from the URL, once the configuration has loaded. */
  #focusRequested() {
    if (!this.#focusTarget || this.#draft.digest === null) return;
    const { key, option } = this.#focusTarget;
    this.#focusTarget = null;
    this.#parts[this.#part].focus?.(key, option);
  }

  // -- loading ---------------------------------------------------------------------------------------------------------

  async #load() {
    if (this.#saving) return;
    const [config, overrides] = await Promise.all([read("/v1/config"), read("/v1/overrides")]);
    if (this.#saving) return;
    this.#savedProblems = config.body.problems;
    this.#theirs = { document: parseDocument(config.body), digest: config.digest, text: overrides.body.text, textDigest: overrides.digest };
    this.#detectSaved();
    if (!this.#draft.dirty) this.#draft.rebase(this.#theirs.document, config.digest);
    if (!this.#parts.overrides.dirty) this.#parts.overrides.rebase(overrides.body.text, overrides.digest);
    for (const [part, isOutdated] of Object.entries(this.#outdated)) if (!isOutdated) this.#editors[part].clear();
    this.#update();
    this.#focusRequested();
  }

  /** Remember the author of an edit. Tasks, acceptances and maintenance are edits too, but change nothing that a draft is based on. */
  #noteEditor(edit) {
    for (const key of edit.keys.filter(affectsHosts)) this.#editors[key === OVERRIDES ? "text" : "sections"].add(authorLabel(edit));
  }

  #editorsOf(...parts) {
    return [...new Set(parts.flatMap((part) => [...this.#editors[part]]))].join(", ");
  }

  /** Treat pending changes that the latest version already contains as saved. Either the response was lost, or another user made the same change. */
  #detectSaved() {
    const { sections, text: overrides } = this.#outdated;
    if (!sections && !overrides) return;
    const savedWrites = [...this.#uncertainWrites, ...this.#writes()].filter((write) => write.isSavedIn(this.#theirs));
    if (!savedWrites.length) return;
    for (const write of savedWrites) write.settle(this.#theirs);
    this.#uncertainWrites = [];
    this.#validation = { problems: [], error: null };
    if (!this.#dirty) this.bar.reason = "";
    this.#showSaved({ unreplicated: this.#reachesNoPeer });
  }

  /** Whether the cluster has other nodes, and none of them is online. This stands in for a response that was lost. */
  get #reachesNoPeer() {
    const peers = (this.#app.nodes.value?.nodes ?? []).filter(({ node, state }) => node !== this.#app.me?.node && state !== "left" && state !== "retired");
    return peers.length > 0 && !peers.some(({ state }) => state === "online");
  }

  #showSaved({ unreplicated, asTrial = false }) {
    if (unreplicated) this.#app.notice(t("configuration.saved-here"));
    else this.#app.notice(t(asTrial || this.#app.trials.value?.trials.length ? "trial.saved" : "configuration.saved"));
  }

  get #outdated() {
    const { digest, textDigest } = this.#theirs;
    return { sections: digest !== undefined && digest !== this.#draft.digest, text: textDigest !== undefined && textDigest !== this.#parts.overrides.digest };
  }

  /** Show the three-way merge dialogs and rebase the draft onto the latest version. Return whether the user completed them all. */
  async #mergeLatest() {
    if (!this.#visible) return this.#postpone();
    const { sections, text: overrides } = this.#outdated;
    if (sections) {
      const { document, digest } = this.#theirs;
      const by = this.#editorsOf("sections");
      const merged = await mergeSectionsDialog({ base: this.#draft.base, mine: this.#draft.document(), theirs: document, names: this.#names, by });
      if (merged === null) return false;
      this.#draft.rebase(document, digest, merged);
      if (!this.#outdated.sections) this.#editors.sections.clear();
    }
    if (overrides) {
      const { text: theirs, textDigest } = this.#theirs;
      const part = this.#parts.overrides;
      const merged = await mergeTextDialog({ base: part.base, mine: part.text, theirs, by: this.#editorsOf("text") });
      if (merged === null) return false;
      part.rebase(theirs, textDigest, merged);
      if (!this.#outdated.text) this.#editors.text.clear();
    }
    this.#uncertainWrites = [];
    this.#onEdit();
    return true;
  }

  // -- editing ---------------------------------------------------------------------------------------------------------

  #onEdit() {
    if (!this.#draft.dirty) this.#validation = { problems: [], error: null };
    this.#update();
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      this.check();
      this.#parts.preview.update();
    }, DEBOUNCE_MS);
    // Without pending changes, switch to the latest version.
    const { sections, text: overrides } = this.#outdated;
    if ((sections && !this.#draft.dirty) || (overrides && !this.#parts.overrides.dirty)) this.load();
  }

  /** Validate the current draft with a dry run. */
  async #check() {
    if (!this.#draft.dirty || this.#locked || this.#saving) return;
    if (this.#outdated.sections) return this.#dropOldFindings();
    const validated = this.#draft.snapshot();
    const [result] = await dryRunWrites(this.#writes().slice(0, 1));
    const current = this.#draft.snapshot();
    if (current.size !== validated.size || [...current].some(([key, options]) => validated.get(key) !== options)) return;
    if (result instanceof Problem && result.code === "stale-digest") {
      this.#dropOldFindings();
      return void this.load();
    }
    this.#validation = result instanceof Problem ? { problems: result.problems, error: result.problems.length ? null : result } : { problems: result.warnings, error: null };
    this.#validated = validated;
    this.#update();
  }

  /** Drop the findings of the sections that have changed since their validation. The agent cannot validate an outdated draft. */
  #dropOldFindings() {
    const current = this.#draft.snapshot();
    const problems = this.#validation.problems.filter(({ key }) => current.has(key) && current.get(key) === this.#validated.get(key));
    this.#validation = { problems, error: null };
    this.#update();
  }

  get #locked() {
    return this.#app.me?.may_write === false || this.#app.live.state === "logged-out";
  }

  /** Return the findings for a section: those from the draft, and those in the saved configuration. */
  #findingsFor(key) {
    const untouched = this.#draft.status(key) === "";
    return [...this.#conflicts(), ...this.#validation.problems, ...(untouched ? this.#savedProblems : [])].filter((finding) => finding.key === key);
  }

  /** Return findings for the sections that cannot be changed until their conflict is resolved. */
  #conflicts() {
    const address = (key) => this.#app.address("conflicts", { key });
    return (this.#app.conflicts.value?.conflicts ?? []).map(({ key }) => ({ key, option: "", severity: "warning", message: t("configuration.in-conflict"), href: address(key) }));
  }

  #update() {
    if (!this.#parts.luns || this.#draft.digest === null) return;
    const locked = this.#locked;
    const findingsFor = (key) => this.#findingsFor(key);
    // Hidden tabs are updated when they are shown.
    if (this.#part === "overrides") this.#parts.overrides.update(findingsFor(OVERRIDES).filter(({ href }) => href), locked);
    else this.#parts[this.#part].update(findingsFor, locked);
    this.readOnly.hidden = this.#app.me?.may_write !== false;
    const { sections, text: overrides } = this.#outdated;
    this.changed.hidden = this.#saving || !((sections && this.#draft.dirty) || (overrides && this.#parts.overrides.dirty));
    text(this.changed.firstElementChild, t("configuration.moved", { by: this.#editorsOf("sections", "text") || t("configuration.three.somebody") }));
    paintGroupedFindings(this.problems.lastElementChild, this.#savedProblems);
    this.problems.hidden = this.#savedProblems.length === 0;
    this.#paintCounts();
    const touched = this.#draft.touched;
    const changeLabels = [...touched, ...(this.#parts.overrides.dirty ? [OVERRIDES] : [])].map((key) => `${keyName(key, this.#names)} (${t(`configuration.${this.#draft.unlists(key) ? "unlisted" : this.#draft.status(key) || "changed"}`)})`);
    const lint = this.#parts.overrides.dirty ? this.#parts.overrides.errors.map((finding) => ({ ...finding, key: OVERRIDES, option: "" })) : [];
    const uncertain = this.#uncertainWrites.length > 0;
    // The agent's error for a write with an unknown outcome stays visible across later validations.
    const error = this.#validation.error ?? this.#uncertainWrites.find((write) => write.error.status)?.error;
    const wasOpen = !this.bar.element.hidden;
    this.bar.update({ changeLabels, problems: [...this.#validation.problems.filter(({ key }) => key !== OVERRIDES), ...lint], error, uncertain, busy: this.#saving, locked, name: (key) => keyName(key, this.#names) });
    if (wasOpen && this.bar.element.hidden) this.#restoreFocus();
    this.#app.badge("configuration", this.#dirty ? "•" : "", t(uncertain ? "configuration.uncertain" : "configuration.unsaved"));
  }

  /** Restore the focus after the save bar disappears: to the last used control, else to the tab's search field, else to the tab's link. */
  #restoreFocus() {
    if (!this.#visible || !focusIsLost()) return;
    const candidates = [this.#lastFocused, this.#parts[this.#part].search, this.tabs.querySelector("[aria-current]")];
    candidates.find((control) => isShown(control) && !control.disabled)?.focus({ preventScroll: true });
  }

  #paintCounts() {
    const present = (prefix) => this.#draft.keys(prefix).filter((key) => this.#draft.get(key) !== null).length;
    const lines = this.#parts.overrides.text.split("\n").filter((line) => line.trim() && !line.trim().startsWith("#")).length;
    const counts = { defaults: Object.keys(this.#draft.get(DEFAULTS) ?? {}).length, luns: present(WWID), storages: present(STORAGE), overrides: lines };
    for (const link of this.tabs.children) text(link.lastElementChild, link.dataset.part in counts ? formatNumber(counts[link.dataset.part]) : "");
    text(this.summary, t("configuration.summary", { digest: this.#draft.digest.slice(0, 8) }));
  }

  // -- saving ----------------------------------------------------------------------------------------------------------

  #writes(reason = "") {
    return buildWrites(this.#draft, this.#parts.overrides, reason);
  }

  async #save({ asTrial = false } = {}) {
    if (!this.#dirty || this.#saving) return;
    this.#saving = true;
    const { reason } = this.bar;
    const writes = this.#writes(reason);
    const sent = JSON.stringify(this.#draft.changes());
    this.#update();
    try {
      const outcome = await this.#write(writes, asTrial);
      if (outcome) {
        if (this.bar.reason === reason) this.bar.reason = "";
        this.#showSaved({ ...outcome, asTrial });
      }
      this.#onEdit(); // the user may have typed during the save
    } catch (error) {
      await this.#handleRejection(error);
      if (JSON.stringify(this.#draft.changes()) !== sent) this.#onEdit(); // the user may have corrected the value during the save
    } finally {
      this.#saving = false;
      this.#update();
      await this.load();
    }
  }

  /** Return `{unreplicated}` if all writes were saved, or false if the user has not confirmed them. */
  async #write(writes, asTrial) {
    const results = await dryRunWrites(writes, { preview: true });
    const refused = results.find((result) => result instanceof Problem);
    if (refused) throw refused;
    let query = {};
    if (asTrial || needsConfirmation(writes, results)) {
      if (!this.#visible) return this.#postpone();
      if (asTrial) query = await confirmTrial(this.#app, writes, this.#names);
      else if (!(await confirmWrites(writes, results, this.#names))) return false;
      if (query === null) return false;
    }
    // A dry run with a warning has led to a dialog that lists it.
    const shown = results.flatMap(({ warnings }) => warnings);
    let unreplicated = false;
    for (const write of writes) {
      try {
        const result = await write.send(query, shown);
        unreplicated ||= result.unreplicated;
        if (result.body.trial) trialCards(this.#app).conduct(result.body.trial);
      } catch (error) {
        if (error.uncertain) this.#uncertainWrites = [{ ...write, error }];
        throw error;
      }
      this.#uncertainWrites = this.#uncertainWrites.filter(({ path }) => path !== write.path);
      this.#validation = { problems: [], error: null };
    }
    return { unreplicated };
  }

  /** Report that the save was postponed. No dialog opens over another panel, and the user must not assume that everything was saved. */
  #postpone() {
    this.#app.notice(t("configuration.put-off"));
    return false;
  }

  async #handleRejection(error) {
    if (!(error instanceof Problem)) throw error;
    if (error.code === "stale-digest") {
      this.#saving = false;
      await this.load();
      const { sections, text: overrides } = this.#outdated;
      if (!this.#dirty) return;
      if (sections || overrides) {
        if (await this.#mergeLatest()) this.#app.notice(t("configuration.compared"));
        return;
      } // otherwise the newer version could not be loaded, so show the rejection
    }
    const overrideProblems = error.problems.filter(({ key }) => key === OVERRIDES);
    if (overrideProblems.length) this.#parts.overrides.showProblems(overrideProblems);
    this.#validation = { problems: error.problems, error: error.problems.length ? null : error };
    const first = error.problems.find(({ severity }) => severity === "error");
    if (first) this.#app.go("configuration", { part: partOf(first.key), key: first.key, option: first.option });
  }

  async #discard() {
    const confirmed = await dialog({ title: t("configuration.discard-title"), content: [h("p", {}, t("configuration.discard-what")), this.#uncertainWrites.length > 0 && h("p", {}, t("configuration.uncertain-what"))], action: t("configuration.discard"), cancel: t("shell.cancel"), danger: true });
    if (!confirmed) return;
    this.#uncertainWrites = [];
    this.#draft.clear();
    this.#parts.overrides.clear();
    this.#parts.luns.discovered.clear();
    this.#parts.storages.clear();
    this.bar.reason = "";
    await this.load();
  }
}
