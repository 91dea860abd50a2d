// One incident in the list. When expanded, it shows the course, the stopped I/O and the changes shortly before.

import { get, segment } from "../api.js";
import { attr, button, h, isolated, stateIcon, syncChildren, text, uniqueId } from "../dom.js";
import { loadingNote } from "../freshness.js";
import { createLoader } from "../loaders.js";
import { guestList, impactText } from "../multipath/guests.js";
import { nextStep } from "../problems/text.js";
import { reasonName } from "../san/reasons.js";
import { formatAge, formatTime, t } from "../strings.js";
import { withFullStop } from "../typography.js";
import { command, commandView } from "../widgets/command.js";
import { durationText, incidentStyle } from "./labels.js";

const MAX_LUNS_SHOWN = 12;

export class IncidentEntry {
  #fingerprint = "";
  #load;
  /** The incident as it is listed, with the figures of the selected guest, LUN or node. */
  #listed;

  constructor(app, id, onToggle) {
    this.loading = h("p", { class: "muted" }, loadingNote());
    this.detail = h("div", { class: "opened", id: uniqueId("incident"), hidden: true }, this.loading);
    this.opener = button("", onToggle, { class: "opener", "aria-controls": this.detail.id });
    this.opener.append(stateIcon("unknown"), h("span", { class: "words" }, isolated("", { class: "what", lang: "en" }), isolated("", { class: "why muted" })),
      h("span", { class: "duration" }), h("time", { class: "when muted" }));
    this.element = h("li", { class: "entry", "data-incident": id }, this.opener, this.detail);
    this.#load = createLoader(async () => this.#paintDetail(app, await get(`/v1/incidents/${segment(id)}`)), app.showError, () => this.detail.checkVisibility());
  }

  /** Show the incident. Return a promise that resolves once an expanded entry has its course. */
  async update(incident, open) {
    const fingerprint = JSON.stringify([incident, open]);
    if (fingerprint === this.#fingerprint) return;
    this.#fingerprint = fingerprint;
    this.#listed = incident;
    const [icon, { children: [what, why] }, duration, when] = this.opener.children;
    const style = incidentStyle(incident);
    attr(icon, "data-state", style);
    text(what, incident.what);
    text(why, [
      t(`incidents.style.${style}`),
      incident.lun_count > 0 && t("san.count.lun", { n: incident.lun_count }),
      impactText([incident]),
      incident.uncertain_match && t("incidents.uncertain"),
    ].filter(Boolean).join(" · "));
    text(duration, durationText(incident));
    text(when, formatTime(incident.start));
    attr(when, "datetime", incident.start);
    attr(this.opener, "aria-expanded", String(open));
    this.detail.hidden = !open;
    if (open) await this.#load();
  }

  /** Replace only the blocks that have changed. An ongoing incident is loaded again and again, which must not fold its changes. */
  #paintDetail(app, incident) {
    const blocks = detailView(app, incident, this.#listed).filter(Boolean);
    this.loading.remove();
    syncChildren(this.detail, blocks, (block) => block.textContent, (block) => block);
  }
}

function detailView(app, incident, listed) {
  const { subject, before, luns, stopped_io: stopped } = incident;
  const lunNames = luns.slice(0, MAX_LUNS_SHOWN).map(({ name }) => name);
  const facts = [
    [t("incidents.subject"), subjectLink(app, subject)],
    [t("incidents.fewest"), listed.fewest_paths],
    [t("nav.nodes"), incident.nodes.join(", ")],
    [t("incidents.guests"), guestList(incident.guests)],
    [t("incidents.mounts"), (incident.mounts ?? []).map(({ node, path }) => `${node}:${path}`).join(", ")],
    [t("san.column.luns"), lunNames.join(", ") + andMore(incident.lun_count - lunNames.length)],
  ].filter(([, value]) => value !== null && value !== "");
  return [
    section(t("incidents.course"), incident.course.map(stepLine), incident.omitted_steps),
    reasonView(app, incident),
    listed.partly_observed && h("p", {}, t("incidents.partly-observed")),
    listed.estimated && h("p", {}, t("shared.inexact-times"), " ", t("incidents.estimated")),
    section(t("incidents.stopped-io"), stopped.map(stoppedIoLine), incident.omitted_stopped_io),
    ...(incident.follow_up ?? []).map((step) => h("p", { lang: "en" }, `${step}.`)),
    h("dl", { class: "facts" }, facts.map(([name, value]) => h("div", {}, h("dt", {}, name), h("dd", {}, isolated(value))))),
    before.length > 0 && h("details", { class: "folded" }, h("summary", {}, `${t("incidents.before")} (${before.length})`), h("ol", { class: "course" }, before.map(stepLine))),
    h("p", { class: "muted" }, t("incidents.ticket", { node: incident.node }), " ", command(`pathmesh incidents show ${incident.id}`)),
  ];
}

/** Render why the paths were down. While the incident lasts, the sentence is the next step, which begins with the reason. */
function reasonView(app, { reason, reason_code: code, hint, steps }) {
  if (!reason && !hint) return null;
  const problem = app.headlines.problems.find((candidate) => candidate.hint === hint);
  const { words, localized } = problem ? nextStep(problem) : { words: hint ?? reason, localized: false };
  const sentence = withFullStop(words);
  const lang = localized ? null : "en";
  return h("div", { class: "incident-reason" },
    h("h2", {}, code ? t("incidents.why.named", { reason: reasonName(code) }) : t("incidents.why")),
    h("p", {}, hint ? commandView(sentence, { lang }, { about: reason, steps: problem?.steps ?? steps }) : isolated(sentence, { lang })));
}

function subjectLink(app, { kind, id, name }) {
  // The SAN panel cannot select a link, a node or several ports.
  const part = /^(host|link|node-controller|ports):/.test(id) ? "" : id;
  const targets = new Map([["part", ["san", { part }]], ["node", ["nodes", { node: id }]], ["lun", ["multipath", { q: id }]]]);
  return targets.has(kind) ? h("a", { href: app.address(...targets.get(kind)) }, name) : name;
}

const andMore = (n) => (n > 0 ? t("events.text.and-more", { n }) : "");

function section(title, lines, omitted = 0) {
  return lines.length > 0 && h("div", {}, h("h2", {}, title), h("ol", { class: "course" }, lines, omitted > 0 && h("li", {}, andMore(omitted))));
}

function stepLine({ at, kind, message }) {
  const words = h("span", {}, kind === "worst" && h("strong", {}, t("incidents.worst"), " "), isolated(message, { lang: "en" }));
  return h("li", { "data-step": kind }, h("time", { class: "muted", datetime: at }, formatTime(at)), words);
}

function stoppedIoLine({ name, nodes, queued_seconds: queued, failed_seconds: failed }) {
  const durations = [(queued > 0 || !failed) && t("incidents.queued", { duration: formatAge(queued) }), failed > 0 && t("incidents.failed", { duration: formatAge(failed) })];
  return h("li", { "data-step": "worst" }, isolated(name), isolated(`${durations.filter(Boolean).join(", ")} (${nodes.join(", ")})`));
}
