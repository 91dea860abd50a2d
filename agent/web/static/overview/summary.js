// The top of the Overview: the verdict as one sentence, and what is being watched.

import { attr, fill, h, isolated, stateIcon, syncChildren, text } from "../dom.js";
import { loadingNote } from "../freshness.js";
import { countsText, verdictOf } from "../problems/verdict.js";
import { formatNumber, t, tOr } from "../strings.js";

/**
 * For each count of the headlines, the panel that lists it, and the style of each state, the worst first.
 *
 * The last state is the usual one. It is named only if nothing has another.
 */
const TILES = {
  nodes: ["nodes", { offline: "failed", suspect: "degraded", maintenance: "pending", left: "unused", online: "healthy" }],
  luns: ["multipath", { failed: "failed", partial: "partial", degraded: "degraded", unknown: "unknown", pending: "pending", unused: "unused", healthy: "healthy" }],
  paths: ["san", { down: "failed", unknown: "unknown", up: "healthy" }],
  guests: ["guests", { "no-access": "failed", affected: "degraded", unknown: "unknown", running: "healthy" }],
};

export class Summary {
  #app;

  constructor(app) {
    this.#app = app;
    this.sentence = h("p", { class: "verdict-sentence" });
    this.detail = isolated("");
    this.setup = h("a", { href: app.address("configuration", { part: "luns" }) }, t("multipath.none-add"));
    const words = h("div", { role: "status" }, this.sentence, h("p", { class: "verdict-detail" }, this.detail, this.setup));
    this.verdict = h("div", { class: "verdict" }, h("span", { class: "verdict-icon", "aria-hidden": "true" }), words);
    this.tiles = h("ul", { class: "tiles", "aria-label": t("overview.watched") });
    this.element = h("div", { class: "card overview-summary" }, this.verdict, this.tiles);
  }

  paint() {
    const { headlines } = this.#app;
    const { kind, style } = verdictOf(headlines);
    attr(this.verdict, "data-state", style);
    if (kind === "loading") fill(this.sentence, loadingNote());
    else text(this.sentence, sentenceOf(kind, headlines));
    text(this.detail, this.#detailOf(kind));
    this.setup.hidden = kind !== "unused";
    const tiles = Object.keys(TILES).map((name) => ({ name, counts: headlines.watched[name] ?? {}, total: headlines.total(name) })).filter(({ total }) => total > 0);
    syncChildren(this.tiles, tiles, ({ name }) => name, ({ name }) => this.#createTile(name), paintTile);
  }

  #detailOf(kind) {
    const { headlines, me } = this.#app;
    const withoutAccess = headlines.watched.guests?.["no-access"] ?? 0;
    if (kind === "loading" || kind === "unused") return "";
    if (kind === "stale") return t("verdict.last-known", { counts: countsText(headlines) || tOr(`state.${headlines.state}`, headlines.state) });
    if (withoutAccess > 0) return t("verdict.no-access", { n: withoutAccess });
    return me ? t("verdict.seen-from", { cluster: me.cluster, node: me.node }) : "";
  }

  #createTile(name) {
    const link = h("a", { href: this.#app.address(TILES[name][0]) }, h("strong"), " ", h("span"));
    return h("li", { class: "tile", "data-count": name }, link, h("ul"));
  }
}

function sentenceOf(kind, headlines) {
  if (kind !== "problems") return t(`verdict.sentence.${kind}`);
  const [errors, warnings] = ["error", "warning"].map((severity) => countsText(headlines, { severities: [severity] }));
  const counts = errors && warnings ? t("verdict.and", { errors, warnings }) : errors || warnings;
  return t("verdict.sentence.problems", { n: headlines.count("error") + headlines.count("warning"), counts });
}

function paintTile({ children: [link, list] }, { name, counts, total }) {
  const styles = TILES[name][1];
  const usual = Object.keys(styles).at(-1);
  text(link.firstElementChild, formatNumber(total));
  text(link.lastElementChild, t(`overview.tile.${name}`, { n: total }));
  const unusual = [...new Set([...Object.keys(styles), ...Object.keys(counts)])].filter((state) => state !== usual && counts[state] > 0);
  syncChildren(list, unusual.length > 0 ? unusual : [usual], (state) => state, () => h("li", {}, stateIcon(""), h("span")), (item, state) => {
    const label = tOr(`overview.state.${state}`, tOr(`state.${state}`, tOr(`node.${state}`, state)));
    for (const styled of [item, item.firstElementChild]) attr(styled, "data-state", styles[state] ?? "unknown");
    text(item.lastElementChild, state === usual ? label : `${formatNumber(counts[state])} ${label}`);
  });
}
