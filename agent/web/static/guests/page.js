// The page of one guest: its problems, its way to the array, the nodes on which its LUNs are healthy, and its recent incidents.

import { get, segment } from "../api.js";
import { h, isolated, syncChildren } from "../dom.js";
import { loadingNote } from "../freshness.js";
import { durationText, incidentStyle, unobservedText } from "../incidents/labels.js";
import { createLoader } from "../loaders.js";
import { guestLabel } from "../multipath/guests.js";
import { SanModel } from "../san/model.js";
import { sanSource } from "../san/source.js";
import { compare, formatTime, t } from "../strings.js";
import { messageView } from "../widgets/command.js";
import { abbreviated, gapItems, guestKey, stateView } from "./parts.js";
import { problemViews } from "./problems.js";
import { wayView } from "./way.js";

const MAX_INCIDENTS = 5;
const MAX_PERIODS = 3;
const MAX_VOLUMES_SHOWN = 8;
const ANSWER_STATES = new Map([["yes", "healthy"], ["no", "failed"]]);
const ANSWER_ORDER = ["yes", "unknown", "no"];

export class GuestPage {
  #app;
  #san;
  /** The URL parameters `guest` and `node`. */
  #query = { guest: "", node: "" };
  /** `{guest, error, recent}` for the query, or null while it loads. Either `guest` or `error` is set. */
  #result = null;

  constructor(app) {
    this.#app = app;
    this.#san = sanSource(app);
    this.back = h("a", { class: "guest-back", href: "#/guests", hidden: true }, t("guests.all"));
    this.element = h("div", { class: "guest-page", tabindex: "-1", hidden: true });
    this.load = createLoader(() => this.#fetch(), app.showError, () => !this.element.hidden);
    for (const [source, kind] of [[this.#san, "changed"], [app.headlines, "changed"], [app.live, "state"]]) source.on(kind, () => this.#paint());
  }

  show({ guest, node = "" }) {
    [this.#query, this.#result] = [{ guest, node }, null];
    this.element.hidden = this.back.hidden = false;
    this.#san.setNeeded(this, true);
    this.#paint();
    this.load();
  }

  hide() {
    this.element.hidden = this.back.hidden = true;
    this.#san.setNeeded(this, false);
  }

  focus() {
    this.element.focus({ preventScroll: true });
  }

  async #fetch() {
    const query = this.#query;
    const result = await findGuest(query);
    const parameters = new URLSearchParams({ guest: result.guest ? guestKey(result.guest) : query.guest, since: "7d", limit: MAX_INCIDENTS });
    // A guest's state must be shown even if the record of incidents cannot be read.
    const recent = await get(`/v1/incidents?${parameters}`).catch((error) => ({ error }));
    if (query !== this.#query) return;
    this.#result = { ...result, recent };
    if (result.guest && query.node && result.guest.node !== query.node && !this.element.hidden) {
      query.node = result.guest.node;
      this.#app.setParameters(query);
    }
    this.#paint();
  }

  /** Replace only the blocks that have changed, so that a reload keeps the focus and the selection. */
  #paint() {
    if (this.element.hidden) return;
    const signature = (block) => block.textContent + [...block.querySelectorAll("[data-state], a")].map((part) => part.dataset.state ?? part.href).join();
    syncChildren(this.element, this.#blocks().filter(Boolean), signature, (block) => block);
  }

  #blocks() {
    const app = this.#app;
    if (this.#result === null) return [h("p", { class: "muted", role: "status" }, loadingNote())];
    const { guest, error, recent } = this.#result;
    if (error) return [notFoundView(app, this.#query.guest, error), incidentsView(app, this.#query.guest, recent)];
    const model = this.#san.value && new SanModel(this.#san.value);
    return [
      headView(app, guest),
      ...problemViews(app.headlines, guest, this.#san.value?.parts),
      section("way", t("guests.way"), wayView(app, guest, model),
        guest.volumes.length > 0 && h("p", { class: "muted" }, isolated(t("guests.volumes", { volumes: abbreviated(guest.volumes, MAX_VOLUMES_SHOWN) }))),
        guest.gaps.length > 0 && h("div", { class: "muted" }, h("p", {}, t("shared.further-luns")), h("ul", {}, gapItems(guest.gaps)))),
      guest.targets.length > 0 && targetsView(guest, app.live.state === "live"),
      incidentsView(app, guestKey(guest), recent),
    ];
  }
}

/** Return `{guest}` or `{error}`. A guest with an ID is followed to another node, because a migration keeps the ID. */
async function findGuest({ guest, node }) {
  try {
    return { guest: await get(`/v1/guests/${segment(guest)}${node ? `?${new URLSearchParams({ node })}` : ""}`) };
  } catch (error) {
    if (error.code !== "not-found" && error.code !== "malformed") throw error;
    return node && /^\d+$/.test(guest) ? findGuest({ guest, node: "" }) : { error };
  }
}

const section = (name, title, ...content) => h("section", { class: `card guest-section guest-${name}` }, h("h3", {}, title), ...content);

function notFoundView(app, key, { code, message }) {
  const isAmbiguous = code === "malformed";
  return h("div", { class: "guest-missing" }, h("h2", {}, isolated(t(isAmbiguous ? "guests.ambiguous" : "guests.not-found", { guest: key }))),
    h("p", { class: "muted" }, isolated(message, { lang: "en" })), isAmbiguous && h("a", { href: app.address("guests", { q: key }) }, t("guests.choose")));
}

function headView(app, guest) {
  return h("div", { class: "guest-head" }, h("h2", {}, isolated(guestLabel(guest))), stateView(guest.state),
    h("p", { class: "muted" }, t(guest.current ? "guests.runs-on" : "guests.last-seen-on"), " ", h("a", { href: app.address("nodes", { node: guest.node }) }, isolated(guest.node))));
}

/** Render the answers for the other nodes, with equal ones in one line. An outdated yes could send a guest to a broken node. */
function targetsView({ targets, scope }, isLive) {
  if (!isLive) return section("targets", t("guests.targets"), h("p", { class: "muted" }, t("san.stop.offline")));
  const answerOf = ({ answer }) => (ANSWER_STATES.has(answer) ? answer : "unknown");
  const groups = [...Map.groupBy(targets, ({ answer, reasons }) => JSON.stringify([answer, reasons])).values()];
  groups.sort(([a], [b]) => ANSWER_ORDER.indexOf(answerOf(a)) - ANSWER_ORDER.indexOf(answerOf(b)));
  const line = (group) => {
    const [answer, { reasons }] = [answerOf(group[0]), group[0]];
    return h("li", { "data-answer": answer }, stateView(ANSWER_STATES.get(answer) ?? "unknown", t(`guests.answer.${answer}`)),
      h("div", {}, h("strong", {}, isolated(group.map(({ node }) => node).sort(compare).join(", "))), reasons.map((reason) => h("p", { class: "muted" }, messageView(reason, { lang: "en" })))));
  };
  return section("targets", t("guests.targets"), h("ul", { class: "guest-lines" }, groups.map(line)), h("p", { class: "muted" }, isolated(scope, { lang: "en" })));
}

function incidentsView(app, key, { error, incidents, omitted, unobserved, node }) {
  if (error) return section("incidents", t("guests.incidents"), h("p", { class: "fault" }, messageView(error.message)));
  const address = (id) => app.address("incidents", { range: "week", by: "guest", q: key, id });
  const line = (incident) => {
    const when = h("time", { datetime: incident.start }, formatTime(incident.start));
    return h("li", {}, stateView(incidentStyle(incident), t(`incidents.style.${incidentStyle(incident)}`)),
      h("div", {}, h("a", { href: address(incident.id) }, isolated(incident.what, { lang: "en" })),
        h("p", { class: "muted" }, when, ` · ${durationText(incident)}`, incident.uncertain_match && ` · ${t("guests.uncertain")}`)));
  };
  return section("incidents", t("guests.incidents"),
    incidents.length ? h("ul", { class: "guest-lines" }, incidents.toReversed().map(line)) : h("p", {}, t("guests.no-incidents", { node })),
    omitted > 0 && h("a", { href: address("") }, t("guests.earlier-incidents", { n: omitted })),
    unobserved.slice(-MAX_PERIODS).reverse().map((period) => h("p", { class: "muted" }, unobservedText(period))));
}
