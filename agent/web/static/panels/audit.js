// The Audit panel: the report of `pathmesh audit`, with its two answers first and then the worst findings.

import { get } from "../api.js";
import { allWarnings, auditVerdict, folded, openFindings, translated } from "../audit_verdict.js";
import { AcceptanceList } from "../audit_acceptances.js";
import { answerViews } from "../audit_answers.js";
import { button, fill, h, isolated, stateIcon, text } from "../dom.js";
import { loadingNote } from "../freshness.js";
import { createLoader } from "../loaders.js";
import { guestLabel } from "../multipath/guests.js";
import { abbreviate, describeProblem, nextStep, stepOptions } from "../problems/text.js";
import { sanSource } from "../san/source.js";
import { formatTime, language, t, tOr } from "../strings.js";
import { commandView, messageView } from "../widgets/command.js";

const HELP = `${t("audit.help")} ${t("shared.old-facts")}`;
/** The state whose icon and colour each status uses. */
const STATES = { error: "failed", "not-applicable": "unknown", warning: "degraded", "not-checked": "unknown", accepted: "pending", passed: "healthy", returns: "healthy", "does-not-return": "degraded" };
/** No event announces new facts. */
const POLL_MS = 15_000;
/** How long the agent waits for the nodes to read their facts again. */
const REFRESH_MS = 10_000;
/** How often the panel waits that long for slow nodes. */
const MAX_WAITS = 9;

export function mount(root, app) {
  return new Audit(root, app);
}

class Audit {
  #app;
  #san;
  #load;
  #report = null;
  #timer = 0;
  /** The displayed checks as JSON. An unchanged report is not painted again, so that selected text stays selected. */
  #painted = "";

  constructor(root, app) {
    this.#app = app;
    this.#san = sanSource(app);
    root.classList.add("audit");
    this.summary = h("p", { class: "muted", role: "status" }, loadingNote());
    this.refresh = button(t("audit.refresh"), () => this.#refresh(), { class: "primary" });
    this.help = h("p", { class: "muted prose" }, HELP);
    this.list = h("ul", { class: "card audit-checks", "aria-label": t("nav.audit"), hidden: true });
    this.answers = h("div", { class: "card audit-answers", hidden: true });
    this.stacks = h("ul", { class: "card audit-checks" });
    this.layers = h("details", { hidden: true }, h("summary", {}, t("audit.layers")), this.stacks);
    this.examined = h("p", { class: "muted prose" });
    this.passed = h("ul", { class: "card audit-checks" });
    this.passedCount = h("summary");
    this.more = h("details", { hidden: true }, this.passedCount, this.passed);
    this.blindSpots = h("section", { class: "prose" });
    this.acceptances = new AcceptanceList(app);
    root.append(h("div", { class: "panel-head" }, h("h1", {}, t("nav.audit")), this.summary), this.answers, this.examined, h("div", { class: "row-of-controls" }, this.refresh, this.help), this.list, this.acceptances.element, this.layers, this.more, this.blindSpots);
    this.#load = createLoader(async () => {
      const [report, { acceptances }] = await Promise.all([get("/v1/audit?refresh=0"), get("/v1/acceptances")]);
      this.#paint(report);
      this.acceptances.update(acceptances);
    }, app.showError, () => this.#timer !== 0);
    const concernsAcceptances = ({ keys }) => keys.some((key) => key.startsWith("san/") || key.startsWith("ack/"));
    for (const kind of ["edit", "late-edit"]) app.live.on(kind, (edit) => this.#timer !== 0 && concernsAcceptances(edit) && this.#load());
    for (const source of [app.headlines, this.#san]) source.on("changed", () => this.#translateAgain());
  }

  show() {
    this.#san.setNeeded(this, language !== "en"); // the translation of a cause needs the names of its parts
    this.#timer ||= setInterval(() => document.hidden || this.#load(), POLL_MS);
    this.#load();
  }

  hide() {
    this.#san.setNeeded(this, false);
    clearInterval(this.#timer);
    this.#timer = 0;
  }

  async #refresh() {
    text(this.help, t("audit.refreshing"));
    try {
      let report = await get("/v1/audit?refresh=1", { waitsMs: REFRESH_MS });
      for (let waits = 1; waits < MAX_WAITS && report.refresh.waiting.length; waits += 1) {
        text(this.help, t("audit.waiting", { nodes: report.refresh.waiting.join(", ") }));
        report = await get(`/v1/audit?resume=${report.refresh.request}`, { waitsMs: REFRESH_MS });
      }
      this.#paint(report);
      text(this.help, t("audit.refreshed", { time: formatTime(new Date()) }));
    } catch (error) {
      text(this.help, HELP);
      this.#app.showError(error);
    }
  }

  /** The facts for a translation can arrive after the report. A problem that has ended keeps its words until the next report. */
  #translateAgain() {
    if (language === "en" || this.#timer === 0 || this.#report === null) return;
    const problems = openFindings(this.#report).filter((finding) => finding.warnings);
    if (problems.every((problem) => headlineOf(problem, this.#app.headlines))) this.#paint(this.#report);
  }

  #paint(report) {
    this.#report = report;
    const { answers, layers, verdict, examined, checks, cannot_see: blindSpots } = report;
    const [warnings, open] = [allWarnings(report), openFindings(report)];
    const wordsOf = (problem) => problemWords(problem, this.#app.headlines, this.#san.value?.parts);
    const problems = open.filter((finding) => finding.warnings).map((problem) => [wordsOf(problem), problem.guests]);
    const encoded = JSON.stringify([answers, report.conclusion, layers, verdict, examined, checks, blindSpots, problems]);
    if (encoded === this.#painted) return;
    this.#painted = encoded;
    text(this.summary, auditVerdict(report).words);
    fill(this.answers, answerViews(report));
    this.answers.hidden = false;
    fill(this.stacks, layers.map(stackItem));
    this.layers.hidden = !layers.length;
    const counts = Object.entries(examined).filter(([kind, n]) => n || kind === "nodes");
    text(this.examined, t("audit.examined", { list: counts.map(([kind, n]) => t(`audit.count.${kind}`, { n })).join(", ") }));

    const gaps = verdict === "nothing-to-check" ? [] : gapItems(checks);
    const findings = open.map((finding) => (finding.warnings ? problemItem(finding, wordsOf(finding)) : warningItem(finding)));
    const items = [...findings, ...gaps, ...noteItems(checks, false), ...warnings.filter(({ accepted }) => accepted).map(warningItem)];
    fill(this.list, ...items);
    this.list.hidden = !items.length;

    const passed = checks.filter((check) => check.status === "passed" && check.examined !== 0);
    const idle = checks.filter((check) => check.status === "passed" && check.examined === 0);
    const rest = [...noteItems(checks, true), ...passed.map(checkItem), ...idle.map(checkItem)];
    text(this.passedCount, t("audit.summary", { passed: passed.length, idle: idle.length }));
    fill(this.passed, ...rest);
    this.more.hidden = !rest.length;
    fill(this.blindSpots, h("h2", {}, t("audit.cannot-see")), h("ul", {}, ...limitItems(checks), ...blindSpots.map((spot) => h("li", {}, commandView(translated(spot, "text"))))));
  }
}

const located = (where, message) => (where ? `${where}: ${message}` : message);

function item(status, code, title, ...content) {
  const state = STATES[status];
  const label = state ? h("span", { class: "state", "data-state": state }, stateIcon(state), t(`audit.status.${status}`)) : h("span", { class: "muted" }, t("audit.note"));
  return h("li", { "data-code": code }, h("h2", {}, label, h("span", {}, title, " ", code ? h("code", { class: "muted" }, code) : null)), ...content);
}

function warningItem(warning) {
  return item(warning.accepted ? "accepted" : warning.severity, warning.code, commandView(translated(warning, "title"), {}, { copy: false }), warningDetails(warning));
}

const headlineOf = (problem, headlines) => headlines.problems.find(({ id, message }) => id === problem.id && message === problem.message);

/** Return the title and the step of a problem as the Overview has them. Only the `headlines` have the facts for a translation. */
function problemWords(problem, headlines, parts) {
  const headline = headlineOf(problem, headlines);
  const cause = headlines.causes.find(({ id }) => id === headline?.cause);
  const title = headline ? describeProblem(headline, cause, parts) : { words: problem.message };
  return { title, step: nextStep(headline ?? { hint: problem.hint, standard_step: null }) };
}

function problemItem(problem, { title, step }) {
  const langOf = ({ localized }) => ({ lang: localized ? language : "en" });
  const consequences = new Set(problem.warnings.filter(({ code }) => code === problem.code).map(({ consequence }) => consequence));
  const acceptable = problem.acceptable ? [] : problem.warnings.filter((warning) => warning.accept_command);
  return item(problem.severity, problem.code, messageView(title.words, langOf(title)), details(
    ...(title.original ? [[t("audit.evidence"), messageView(title.original)]] : []),
    ...guestEntries(problem),
    ...[...consequences].map((consequence) => [t("audit.consequence"), messageView(consequence)]),
    ...(problem.hint ? [[t("audit.step"), commandView(step.words, langOf(step), stepOptions(problem))]] : []),
    ["ID", h("code", { class: "problem-id" }, problem.id)],
    ...acceptable.map((warning) => [t("audit.accept"), acceptView(warning.accept_command, warning.accept_step)])));
}

function guestEntries({ guests, more_guests: omitted, guests_without_disk: withoutDisk }) {
  const names = (list) => list.map((guest) => `${guestLabel(guest)} ${t("search.on", { nodes: guest.node })}`);
  const rows = [
    ["no-disk", guests.filter(({ harm }) => harm === "no-disk"), withoutDisk],
    [withoutDisk > 0 ? "also-affected" : "guests", guests.filter(({ harm }) => harm !== "no-disk"), guests.length + omitted - withoutDisk],
  ];
  return rows.filter(([, , count]) => count > 0).map(([key, list, count]) => [t(`problem.row.${key}`), isolated(abbreviate(names(list), count), { lang: language })]);
}

function checkItem(check) {
  const count = check.examined ? ` (${t("audit.objects", { n: check.examined })})` : "";
  return item(check.examined === 0 ? "not-applicable" : "passed", check.code, commandView(translated(check, "title") + count, {}, { copy: false }));
}

/** Show each reason once, with all checks that it affects. */
function gapItems(checks) {
  const gaps = new Map();
  for (const check of checks) {
    for (const { where, text: reason, cures, accept = [], accept_step: step, fold } of folded(check.not_checked.filter((gap) => !gap.is_limit))) {
      const message = located(where, reason);
      if (!gaps.has(message)) gaps.set(message, { cures, affected: [], commands: [] });
      gaps.get(message).affected.push(check);
      const lines = fold ? [fold.accept_command].filter(Boolean) : accept.map((entry) => entry.command);
      // The step accepts all of these layers, so its button follows the last command.
      gaps.get(message).commands.push(...lines.map((line, index) => acceptView(line, index === lines.length - 1 && step)));
    }
  }
  return [...gaps].map(([message, { cures, affected, commands }]) => {
    const titles = affected.length === checks.length ? [t("audit.all-checks")] : affected.map((check) => translated(check, "title"));
    const unproven = h("div", { lang: language }, titles.map((title) => h("div", {}, title)));
    const entries = [...stepEntries(cures, message), ...commands.map((view) => [t("audit.vouch"), view]), [t("audit.unproven"), unproven]];
    return item("not-checked", affected.length === 1 ? affected[0].code : "", inEnglish(message), details(...entries));
  });
}

/** Show the gaps that no repair can settle, and that affect neither answer. */
function limitItems(checks) {
  const limits = checks.flatMap((check) => check.not_checked.filter((gap) => gap.is_limit));
  const cures = new Map(limits.map(({ where, reason, cure }) => [located(where, reason), cure]));
  return [...cures].map(([about, cure]) => h("li", {}, inEnglish(`${about}. `), commandView(`${cure}.`, { lang: "en" }, { about })));
}

const stepEntries = (cures, about) => cures.map(({ hint, steps }) => [t("audit.step"), commandView(hint, {}, { about, steps })]);

/** Show equal mounts or guests with their layers, from top to bottom. */
function stackItem({ nodes, layers }) {
  const statusOf = ({ accepted, result }) => (accepted ? "accepted" : result);
  // `count` includes a layer once for each node, so it does not give the number of further names.
  const nameOf = ({ kind, names, count }) => `${tOr(`layer.${kind}`, kind)} ${names.join(", ")}${count > names.length * nodes.length ? ", …" : ""}`;
  const worst = ["does-not-return", "not-checked", "accepted", "returns"].find((status) => layers.some((layer) => statusOf(layer) === status));
  const rows = layers.map((layer) => [t(`audit.status.${statusOf(layer)}`), [isolated(`${nameOf(layer)}: `, { lang: language }), messageView(layer.evidence)]]);
  return item(worst, "", isolated(`${nameOf(layers[0])} ${t("search.on", { nodes: abbreviate(nodes) })}`), details(...rows));
}

function noteItems(checks, isDetail) {
  return checks.flatMap(({ code, notes }) => notes.filter(({ detail }) => detail === isDetail).map((note) => noteItem(code, note)));
}

function noteItem(code, { where, text: whole, statement = whole, hint, steps }) {
  const message = located(where, statement);
  return item("note", code, inEnglish(message), hint ? details(...stepEntries([{ hint, steps }], message)) : null);
}

const inEnglish = (message) => messageView(message, { lang: "en" });

/** Show the command that accepts a finding, with the button of its typed step. */
const acceptView = (line, step) => commandView(`\`${line}\``, {}, { steps: step ? [step] : [] });

function warningDetails({ accept_command: acceptCommand, accept_step: step, text: evidence, where, consequence, cures, accepted }) {
  const facts = [[t("audit.evidence"), messageView(evidence)], [t("audit.where"), isolated(where)]];
  if (accepted) return details(...facts, [t("audit.accepted"), isolated(accepted.reason)]);
  const acceptance = acceptCommand ? [[t("audit.accept"), acceptView(acceptCommand, step)]] : [];
  return details(...facts, [t("audit.consequence"), messageView(consequence)], ...stepEntries(cures, located(where, evidence)), ...acceptance);
}

function details(...entries) {
  return h("dl", {}, ...entries.flatMap(([label, value]) => [h("dt", { class: "muted" }, label), h("dd", { lang: "en" }, value)]));
}
