// The History panel: edits with their authors and reasons, newest first, the rollout of the latest edit, and reverting.

import { button, h, text } from "../dom.js";
import { loadingNote } from "../freshness.js";
import { EditList } from "../history/edit_list.js";
import { EditLog } from "../history/edit_log.js";
import { HistoryFilters } from "../history/filters.js";
import { affectsHosts } from "../history/labels.js";
import { NewestCard } from "../history/newest_card.js";
import { createLoader, throttle } from "../loaders.js";
import { lunNames } from "../lun_names.js";
import { followLabels } from "../san/names.js";
import { t } from "../strings.js";
import { trialCards } from "../trials/cards.js";
import { messageText } from "../widgets/command.js";

const THROTTLE_MS = 300;
const RELOAD_EVENTS = ["edit", "late-edit", "conflict-opened", "conflict-resolved", "member-retired", "snapshot-taken", "resumed", "gap"];
/** An unknown key or edit is shown as a persistent error next to the filters, instead of as a notice. */
const FILTER_ERRORS = ["not-found", "ambiguous-edit", "history-gone"];

export function mount(root, app) {
  return new History(root, app);
}

class History {
  #summary = h("p", { class: "muted", role: "status" }, loadingNote());
  #error = h("p", { class: "fault", role: "alert", hidden: true });
  #more = button(t("history.older"), () => this.#loadOlder(), { hidden: true });
  #log = new EditLog((edit) => this.#list.expand(edit));
  #app;
  #newest;
  #filters;
  #list;
  #load;
  #isVisible = false;
  #isLoaded = false;

  constructor(root, app) {
    const names = lunNames(app);
    this.#app = app;
    this.#newest = new NewestCard(app, names);
    this.#filters = new HistoryFilters(app, names, () => this.#search());
    this.#list = new EditList(app, names, (edit, open) => this.#rememberToggle(edit, open));
    this.#load = createLoader(() => this.#loadNewest(), (error) => this.#showRejection(error), () => this.#isVisible);

    root.classList.add("history");
    root.append(h("div", { class: "panel-head" }, h("h1", {}, t("history.title")), this.#summary), this.#newest.element);
    root.append(...this.#filters.elements, this.#error, this.#list.element, h("div", { class: "row-of-controls" }, this.#more));

    // Edits can arrive in bursts, and one response covers all of them.
    const throttledLoad = throttle(() => this.#isVisible && this.#load(), THROTTLE_MS);
    for (const kind of RELOAD_EVENTS) app.live.on(kind, throttledLoad);
    names.on("changed", () => this.#paint());
    followLabels(app, () => this.#paint());
  }

  show({ key = "", edit = "", q = "" }) {
    this.#newest.element.before(trialCards(this.#app).element);
    this.#filters.show(key, q);
    this.#log.key = key;
    this.#log.linked = edit || null;
    if (edit) this.#list.expand(edit);
    this.#setVisible(true);
    if (this.#log.entries.length) this.#paint(); // the search applies even if the agent does not respond
    this.#load().then(() => edit && this.#list.scrollTo(edit));
  }

  hide() {
    this.#setVisible(false);
  }

  #setVisible(isVisible) {
    this.#isVisible = isVisible;
    this.#list.active = isVisible;
    this.#newest.active = isVisible;
  }

  #search() {
    this.#paint();
    if (this.#filters.searchText) this.#load();
  }

  #rememberToggle(edit, open) {
    this.#log.linked = null;
    this.#app.setParameters({ ...this.#filters.parameters, edit: open ? edit : "" });
  }

  async #loadNewest() {
    const isCurrent = await this.#log.loadNewest({ forSearch: this.#filters.searchText !== "" });
    if (isCurrent) this.#showResult({ hasFailed: false });
    else this.#load();
  }

  async #loadOlder() {
    this.#more.disabled = true;
    try {
      await this.#log.loadOlder();
      this.#paint();
    } catch (error) {
      this.#app.showError(error);
    } finally {
      this.#more.disabled = false;
    }
  }

  #showRejection(error) {
    if (!FILTER_ERRORS.includes(error.code)) return this.#app.showError(error);
    this.#log.linked = null;
    messageText(this.#error, error.message, error.hint, error.steps);
    this.#showResult({ hasFailed: true });
  }

  #showResult({ hasFailed }) {
    this.#error.hidden = !hasFailed;
    this.#isLoaded = true;
    this.#paint();
  }

  #paint() {
    if (!this.#isLoaded) return;
    const { entries, linked, pinned, hasOlder } = this.#log;
    const shown = entries.filter((entry) => entry.edit === linked || this.#filters.matches(entry));
    this.#list.paint(shown);
    this.#more.hidden = !hasOlder;
    const counts = [t(hasOlder ? "history.summary-more" : "history.summary", { n: entries.length })];
    if (this.#filters.searchText) counts.push(t("history.found", { n: shown.length }));
    text(this.#summary, counts.join(" · "));
    this.#filters.suggestKeys(entries);
    const newest = entries.find(({ edit, keys }) => edit !== pinned && keys.some(affectsHosts));
    this.#newest.paint(this.#filters.isActive ? undefined : newest);
  }
}
