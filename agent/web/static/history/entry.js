// One edit in the history list, with its author, time and reason. When expanded, it shows the changed options and the rollout status.

import { get, Problem, segment } from "../api.js";
import { attr, button, fill, h, isolated, syncChildren, text, uniqueId } from "../dom.js";
import { createLoader } from "../loaders.js";
import { formatTime, t, tOr } from "../strings.js";
import { messageView } from "../widgets/command.js";
import { Expandable } from "../widgets/expandable.js";
import { diffView, optionLines } from "./diff.js";
import { actionLabel, authorLabel, changeName, isRevertible, shortEditId, summarizeEdit, TRIAL } from "./labels.js";
import { revert } from "./revert.js";
import { Rollout } from "./rollout.js";

/** The visual style for each state of an edit. */
const STATE_STYLES = { applied: "healthy", conflict: "degraded", "rolled-back": "degraded", superseded: "absent", partial: "absent", void: "absent" };
/** The options of a member that are shown without expanding the technical details. */
const MEMBER_SUMMARY_OPTIONS = ["state", "role", "endpoint", "evicted"];

/** Render a change's option diff. A member's keys and actor are collapsed. */
function optionsView({ key, options }) {
  if (!options.length) return h("p", { class: "muted" }, t("history.no-options"));
  const collapsed = key.startsWith("member/") ? options.filter(({ option }) => !MEMBER_SUMMARY_OPTIONS.includes(option)) : [];
  const plain = options.filter((option) => !collapsed.includes(option));
  return [
    plain.length ? diffView(optionLines(plain)) : null,
    collapsed.length ? h("details", { class: "folded" }, h("summary", {}, t("nodes.technical")), diffView(optionLines(collapsed))) : null,
  ];
}

export class HistoryEntry extends Expandable {
  #app;
  #names;
  #entry;
  #fullEntry = null;
  #fingerprint = null;
  #load;

  /** `onToggle(edit, open)` is called when the user expands or collapses the entry. */
  constructor(app, names, entry, onToggle) {
    super();
    this.#app = app;
    this.#names = names;
    this.#entry = entry;
    const id = uniqueId("edit");
    this.opener = button("", () => onToggle(entry.edit, this.detail.hidden), { class: "opener", "aria-expanded": "false", "aria-controls": id });
    this.summary = isolated("", { class: "what" });
    this.reason = isolated("", { class: "why muted" });
    this.state = h("span", { class: "state" }, h("span", { class: "mark", "aria-hidden": "true" }), h("span"));
    this.late = h("span", { class: "late", hidden: true, title: t("history.late-why") }, t("history.late"));
    this.author = isolated("", { class: "author" });
    this.when = h("time", { class: "when muted" });
    this.opener.append(h("span", { class: "words" }, this.summary, this.reason), this.late, this.state, this.author, this.when);
    this.facts = h("dl", { class: "facts" });
    this.undo = button(t("history.revert.action"), () => this.#revert(), { class: "small", hidden: true });
    this.error = h("p", { class: "fault", role: "alert", hidden: true });
    this.changes = h("div", { class: "changes" });
    this.rolloutSection = h("div", {});
    this.detail = h("div", { class: "opened", id, hidden: true }, h("div", { class: "opened-head" }, this.facts, this.undo), this.error, this.changes, this.rolloutSection);
    this.element = h("li", { class: "entry", "data-edit": entry.edit }, this.opener, this.detail);
    this.#load = createLoader(async () => {
      this.#fullEntry = await get(`/v1/history/${segment(this.#entry.edit)}`);
      this.#paintOpen();
    }, (error) => app.showError(error), () => this.open && this.active);
  }

  createLiveView() {
    const rollout = new Rollout(this.#app);
    rollout.edit = this.#entry.edit;
    this.rolloutSection.append(h("h2", {}, t("history.rollout.title")), rollout.element);
    return rollout;
  }

  onOpen() {
    this.#paintOpen();
    this.#load();
  }

  /** Update the view from the agent's current version of the entry. */
  update(entry) {
    const fingerprint = JSON.stringify(entry);
    const changed = fingerprint !== this.#fingerprint;
    this.#fingerprint = fingerprint;
    this.#entry = entry;
    text(this.summary, summarizeEdit(entry, this.#names));
    text(this.reason, entry.reason);
    this.reason.hidden = !entry.reason;
    const style = STATE_STYLES[entry.state] ?? "absent";
    attr(this.state, "data-state", style);
    attr(this.state.firstElementChild, "data-state", style);
    text(this.state.lastElementChild, tOr(`history.state.${entry.state}`, entry.state));
    attr(this.state, "title", tOr(`history.state-why.${entry.state}`, "") || null);
    this.late.hidden = !entry.late;
    text(this.author, authorLabel(entry));
    text(this.when, formatTime(entry.wall));
    attr(this.when, "datetime", entry.wall);
    if (changed && this.open) this.#load();
  }

  #paintOpen() {
    const entry = this.#fullEntry ?? this.#entry;
    this.undo.hidden = this.#app.me?.may_write === false || entry.state === "void" || !isRevertible(entry.keys);
    const facts = [
      ["edit", t("history.edit"), h("code", { title: entry.edit }, shortEditId(entry.edit))],
      ["author", t("history.author"), isolated(authorLabel(entry))],
      ["wall", t("history.wall"), formatTime(entry.wall)],
    ];
    if (entry.kind !== "change") facts.push(["kind", t("history.kind"), isolated(tOr(`history.kind.${entry.kind}`, entry.kind))]);
    if (entry.concurrent_with.length) facts.push(["concurrent", t("history.concurrent"), entry.concurrent_with.map((other) => this.#link(other))]);
    syncChildren(this.facts, facts, ([key]) => key, ([, name]) => h("div", {}, h("dt", {}, name), h("dd")), (element, [, , content]) => {
      const fingerprint = [content].flat().map((part) => part.textContent ?? part).join(" ");
      if (element.dataset.fingerprint !== fingerprint) fill(element.lastElementChild, content);
      element.dataset.fingerprint = fingerprint;
    });
    syncChildren(this.changes, entry.changes, ({ key }) => key,
      () => h("section", { class: "change" }, h("header", {}, h("h2"), h("span", { class: "muted" })), h("div")),
      (element, change) => {
        const fingerprint = JSON.stringify(change) + changeName(change, this.#names);
        if (element.dataset.fingerprint === fingerprint) return;
        element.dataset.fingerprint = fingerprint;
        const [header, body] = element.children;
        fill(header.firstElementChild, isolated(changeName(change, this.#names)));
        attr(header.firstElementChild, "title", change.key);
        const words = [actionLabel(change)];
        if (change.state !== "applied" && change.state !== entry.state) words.push(tOr(`history.state.${change.state}`, change.state));
        if (change.state === "conflict" && change.key !== TRIAL) words.push(t(change.winner ? "history.winner" : "history.loser"));
        if (!change.before_known) words.push(t("history.before-unknown"));
        text(header.lastElementChild, words.join(" · "));
        fill(body, optionsView(change));
      });
  }

  #link(edit) {
    return h("a", { href: this.#app.address("history", { edit }) }, shortEditId(edit));
  }

  async #revert() {
    this.error.hidden = true;
    this.undo.disabled = true;
    try {
      const revertingEdit = await revert(this.#app, this.#entry.edit);
      if (revertingEdit) this.#app.notice(t("history.revert.done", { edit: shortEditId(revertingEdit) }));
    } catch (error) {
      if (!(error instanceof Problem) || error.status === 401) throw error;
      fill(this.error, messageView(error.message, {}, error.hint, error.steps), error.edit ? [" ", this.#link(error.edit)] : null);
      this.error.hidden = false;
    } finally {
      this.undo.disabled = false;
    }
  }
}
