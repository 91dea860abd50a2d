// The Events panel: a live list of events, newest first, with filters for kind, node, object and text.

import { attr, button, escapeInvisible, h, isolated, syncChildren, text, uniqueId } from "../dom.js";
import { trackSymptoms } from "../events/cause_symptoms.js";
import { describeEvent, describeProgress, kindName } from "../events/descriptions.js";
import { trackEditProgress, withoutSteps } from "../events/edit_progress.js";
import { EventLog } from "../events/log.js";
import { eventFilter, eventStyle, formatQuery, GROUPS, hasFilters, nodeOf, objectsOf, parseQuery } from "../events/query.js";
import { EventSelection } from "../events/selection.js";
import { loadingNote } from "../freshness.js";
import { keyName, shortEditId } from "../history/labels.js";
import { lunNames } from "../lun_names.js";
import { followLabels } from "../san/names.js";
import { compare, formatNumber, formatTime, t } from "../strings.js";
import { messageText } from "../widgets/command.js";
import { LunSearch } from "../widgets/lun_search.js";

const PAGE_SIZE = 100;
const DEBOUNCE_MS = 150;
const MAX_LINKS = 4;

export function mount(root, app) {
  return new Events(root, app);
}

class Events {
  #app;
  #names;
  #log;
  #selection;
  #query = parseQuery({});
  #limit = PAGE_SIZE;
  #visible = false;
  #debounceTimer = 0;
  /** While the list is paused, the cursor of the newest visible event. null while the list follows new events. */
  #pausedAt = null;

  constructor(root, app) {
    this.#app = app;
    this.#names = lunNames(app);
    this.#log = new EventLog(app.live, (error) => app.showError(error));
    this.#selection = new EventSelection(app, () => this.#paint(), () => this.#visible);
    this.#build(root);
    this.#log.on("changed", () => this.#paint());
    this.#log.on("read", () => this.#search());
    this.#names.on("changed", () => this.#paint());
    followLabels(app, () => this.#paint());
    app.nodes.on("changed", () => this.#updateNodeChoices());
    app.live.on("resumed", () => this.#log.load());
    app.live.on("gap", ({ since, next }) => {
      if (next <= since) this.#log.forget(); // the agent's database was recreated, so this is a different log
      this.#log.load();
    });
    this.#log.load();
  }

  show(parameters) {
    this.#visible = true;
    this.#query = parseQuery(parameters);
    this.object.value = this.#query.object;
    this.text.value = this.#query.text;
    this.#limit = PAGE_SIZE;
    this.#syncControls();
    this.#search();
  }

  hide() {
    this.#visible = false;
    clearTimeout(this.#debounceTimer);
  }

  // -- layout ----------------------------------------------------------------------------------------------------------

  #build(root) {
    root.classList.add("events");
    this.summary = h("p", { class: "muted", role: "status" }, loadingNote());
    this.kind = h("select", { "aria-label": t("events.kind") }, h("option", { value: "" }, t("events.any-kind")),
      Object.entries(GROUPS).map(([group, kinds]) => h("optgroup", { label: t(`events.group.${group}`) },
        h("option", { value: group }, t(`events.all.${group}`)),
        kinds.map((kind) => h("option", { value: kind }, kindName(kind))))));
    this.kind.addEventListener("change", () => this.#setQuery({ kind: this.kind.value }));
    this.node = h("select", { "aria-label": t("events.node") });
    this.node.addEventListener("change", () => this.#setQuery({ node: this.node.value }));
    const list = uniqueId("objects");
    this.objects = h("datalist", { id: list });
    this.object = this.#searchField("object", t("events.object"), { list });
    this.lunSearch = new LunSearch(this.#app, this.object, () => this.#select(), { all: true });
    this.text = this.#searchField("text", t("events.text"));
    this.reset = button(t("events.reset"), () => this.#setQuery(parseQuery({})), { class: "quiet", hidden: true });
    this.pauseButton = button(t("events.hold"), () => this.#togglePause(), { "aria-pressed": "false" });
    this.empty = h("p", { class: "empty muted", hidden: true });
    this.list = h("ol", { class: "card event-list", "aria-label": t("events.list"), hidden: true });
    this.more = button(t("events.older"), () => this.#showOlder(), { hidden: true });
    root.append(
      h("div", { class: "panel-head" }, h("h1", {}, t("events.title")), this.summary),
      h("div", { class: "row-of-controls", role: "search", "aria-label": t("events.filters") }, this.kind, this.node, this.object, this.objects, this.text, this.reset, this.pauseButton),
      this.lunSearch.element, this.empty, this.list, h("div", { class: "row-of-controls" }, this.more));
    this.#updateNodeChoices();
  }

  #searchField(name, label, more = {}) {
    const input = h("input", { type: "search", class: "search", placeholder: label, "aria-label": label, autocomplete: "off", spellcheck: "false", ...more });
    input.addEventListener("input", () => {
      clearTimeout(this.#debounceTimer);
      this.#debounceTimer = setTimeout(() => this.#setQuery({ object: this.object.value, text: this.text.value }), DEBOUNCE_MS);
    });
    return input;
  }

  #syncControls() {
    const { kind, node, object, text: words } = this.#query;
    this.kind.value = kind;
    if (this.kind.selectedIndex < 0) this.kind.value = "";
    this.#updateNodeChoices();
    this.node.value = node;
    if (document.activeElement !== this.object) this.object.value = object;
    if (document.activeElement !== this.text) this.text.value = words;
    this.reset.hidden = !hasFilters(this.#query);
  }

  /** Update the node filter's choices: the members, plus the node in the URL. */
  #updateNodeChoices() {
    const names = [...new Set([...(this.#app.nodes.value?.nodes ?? []).map(({ node }) => node), ...(this.#query.node ? [this.#query.node] : [])])].sort(compare);
    syncChildren(this.node, ["", ...names.map((name) => `=${name}`)], (name) => name, (name) => h("option", { value: name.slice(1) }, name ? name.slice(1) : t("events.any-node")));
  }

  // -- filters ---------------------------------------------------------------------------------------------------------

  #setQuery(change) {
    clearTimeout(this.#debounceTimer);
    this.#query = { ...this.#query, ...change };
    this.#app.setParameters(formatQuery(this.#query));
    this.#limit = PAGE_SIZE;
    this.#syncControls();
    if (!hasFilters(this.#query)) this.object.value = this.text.value = "";
    this.#search();
  }

  /** Load the agent's whole log if a filter is active, so that the search covers all retained events. */
  #search() {
    this.lunSearch.follow();
    this.#select();
    if (this.#visible && hasFilters(this.#query) && this.#log.loaded) this.#log.loadAll();
  }

  #select() {
    this.#selection.select({ node: this.#query.node, lun: this.lunSearch.lun });
    this.#paint();
  }

  #showOlder() {
    this.#limit += PAGE_SIZE;
    this.#paint();
    if (this.list.childElementCount < this.#limit) this.#log.loadAll();
  }

  #togglePause() {
    this.#pausedAt = this.#pausedAt === null ? Math.max(0, ...this.#log.keys()) : null;
    attr(this.pauseButton, "aria-pressed", this.#pausedAt === null ? "false" : "true");
    this.#paint();
  }

  // -- rendering -------------------------------------------------------------------------------------------------------

  #paint() {
    if (!this.#visible || !this.#log.loaded) return;
    const all = this.#log.list();
    const query = this.lunSearch.lun ? { ...this.#query, object: "" } : this.#query;
    const reading = this.#log.reading || this.#selection.reading;
    const matches = eventFilter(query, (wwid) => this.#names.of(wwid), (event) => describeEvent(event, this.#names).words, this.lunSearch.matchesWwid);
    const matching = all.filter((event) => this.#selection.has(event) && matches(event));
    const isDue = ({ cursor }) => this.#pausedAt === null || cursor <= this.#pausedAt;
    const due = all.filter(isDue);
    const foldedByCursor = new Map([...trackEditProgress(due), ...trackSymptoms(due)]);
    const shown = withoutSteps(matching.filter(isDue), foldedByCursor);
    const waiting = matching.filter((event) => !isDue(event)).length;
    syncChildren(this.list, shown.slice(0, this.#limit), ({ cursor }) => cursor, (event) => this.#createLine(event), (line, event) => {
      this.#paintNames(line, event);
      this.#paintProgress(line, foldedByCursor.get(event.cursor));
    });
    this.list.hidden = shown.length === 0;
    this.empty.hidden = shown.length > 0;
    text(this.empty, t(reading ? "events.searching" : hasFilters(this.#query) ? "events.none-fits" : "events.none"));
    this.more.hidden = shown.length <= this.#limit && this.#log.complete;
    this.more.disabled = this.#log.reading;
    text(this.pauseButton, this.#pausedAt === null ? t("events.hold") : waiting ? t("events.go-on-new", { n: waiting }) : t("events.go-on"));
    const parts = [t(this.#log.complete ? "events.summary" : "events.summary-newest", { n: all.length })];
    if (hasFilters(this.#query)) parts.push(t("events.found", { n: matching.length }));
    if (reading) parts.push(t("events.searching"));
    text(this.summary, parts.join(" · "));
    this.#suggest(all);
  }

  /** Suggest the LUNs and keys of recent events in the object filter. */
  #suggest(all) {
    const names = new Set();
    for (const event of all.slice(0, PAGE_SIZE)) for (const { type, id } of objectsOf(event)) if (type !== "edit") names.add(type === "lun" ? this.#names.of(id) : id);
    syncChildren(this.objects, [...names].sort(compare), (name) => name, (name) => h("option", { value: name }));
  }

  /** Create the line for an event. Events are immutable, so only object names and an edit's progress are updated later. */
  #createLine(event) {
    const style = eventStyle(event);
    const node = nodeOf(event);
    const objects = objectsOf(event);
    return h("li", { class: "event", "data-cursor": event.cursor, "data-kind": event.kind },
      h("time", { class: "when muted", datetime: event.at, title: event.at }, formatTime(event.at)),
      h("span", { class: "state event-kind", "data-state": style }, h("span", { class: "mark", "data-state": style, "aria-hidden": "true" }), isolated(kindName(event.kind))),
      h("div", { class: "event-what" }, isolated("", { title: escapeInvisible(event.message ?? "") })),
      h("span", { class: "event-links" }, node ? this.#link("nodes", { node }, node) : null, objects.slice(0, MAX_LINKS).map((object) => this.#objectLink(object)),
        objects.length > MAX_LINKS || event.more_keys > 0 ? h("span", { class: "muted" }, `+${formatNumber(Math.max(0, objects.length - MAX_LINKS) + (event.more_keys ?? 0))}`) : null));
  }

  /** Render the follow-up events of an edit or a cause below its text. */
  #paintProgress(line, progress) {
    if (!progress?.steps.length) return;
    const description = line.querySelector(".event-what");
    const [summary, steps] = (description.querySelector("details") ?? description.appendChild(h("details", { class: "folded" }, h("summary"), h("ol")))).children;
    text(summary, progress.isCause ? t("events.symptoms", { n: progress.steps.length }) : describeProgress(progress));
    syncChildren(steps, [...progress.steps].sort((a, b) => a.cursor - b.cursor), ({ cursor }) => cursor, () => h("li"), (item, step) => text(item, `${formatTime(step.at)} ${describeEvent(step, this.#names).words}`));
  }

  #objectLink({ type, id }) {
    if (type === "task") return this.#link("tasks", { task: id }, "", { "data-object": "" });
    if (type === "lun") return this.#link("multipath", { q: id }, "", { "data-object": "" });
    return this.#link("history", type === "edit" ? { edit: id } : { key: id }, "", { "data-object": "" });
  }

  /** Update an event's text and links with the current names of its objects. */
  #paintNames(line, event) {
    const description = line.querySelector(".event-what").firstElementChild;
    const { words, localized } = describeEvent(event, this.#names);
    // The text of a change or a task ends with the reason that a user gave.
    if (event.reason) text(description, words);
    else messageText(description, words);
    attr(description, "lang", localized ? null : "en");
    const objects = objectsOf(event);
    line.querySelectorAll("[data-object]").forEach((link, index) => {
      const { type, id } = objects[index];
      text(link.firstElementChild, type === "lun" ? this.#names.of(id) : type === "edit" ? shortEditId(id) : keyName(type === "task" ? `task/${id}` : id, this.#names));
    });
  }

  #link(panel, parameters, label, attributes = {}) {
    return h("a", { href: this.#app.address(panel, parameters), ...attributes }, isolated(label));
  }
}
