// The Nodes panel: the status and details of each node, and the connectivity between nodes.

import { attr, h, syncChildren, text } from "../dom.js";
import { loadingNote } from "../freshness.js";
import { LiveResource } from "../live.js";
import { NodeCard } from "../nodes/card.js";
import { ConnectivityMatrix } from "../nodes/connectivity.js";
import { compare, t } from "../strings.js";

const MEMBER_EVENTS = ["node", "edit", "late-edit", "member-joined", "member-left", "member-retired"];
/** The polling interval for data that no event announces: ages and connectivity. */
const POLL_MS = 3000;
/** These requests are expensive in a large cluster, so wait at least this many times as long as they took. */
const POLL_BACKOFF_FACTOR = 20;

export function mount(root, app) {
  return new Nodes(root, app);
}

class Nodes {
  #app;
  #open = new Set();
  #cards = new Map();
  #visible = false;
  #timer = 0;

  constructor(root, app) {
    this.#app = app;
    root.classList.add("nodes");
    this.summary = h("p", { class: "muted", role: "status" }, loadingNote());
    this.list = h("ul", { class: "card openable", "aria-label": t("nodes.title"), hidden: true });
    this.connectivity = new ConnectivityMatrix();
    root.append(h("div", { class: "panel-head" }, h("h1", {}, t("nodes.title")), this.summary), this.list, this.connectivity.element);
    this.members = new LiveResource(app.live, "/v1/members", MEMBER_EVENTS);
    this.levels = new LiveResource(app.live, "/v1/cluster/level", ["member-joined", "member-left", "member-retired"]);
    this.reachability = new LiveResource(app.live, "/v1/members/reach", ["node", "member-joined", "member-left", "member-retired"]);
    for (const resource of [app.nodes, this.members, this.levels]) resource.on("changed", () => this.#paint());
    this.reachability.on("changed", (document) => this.connectivity.update(document));
    this.levels.reload();
    this.#paint();
  }

  show({ node = "" }) {
    const first = !this.#visible;
    this.#visible = true;
    if (node && !this.#open.has(node)) {
      this.#open.add(node);
      this.#paint();
      this.#cards.get(node)?.element.scrollIntoView({ block: "nearest" });
    }
    if (!first) return;
    for (const card of this.#cards.values()) card.active = true;
    this.#poll();
  }

  hide() {
    this.#visible = false;
    clearTimeout(this.#timer);
    for (const card of this.#cards.values()) card.active = false;
  }

  async #poll() {
    clearTimeout(this.#timer);
    const startedAt = performance.now();
    if (this.#app.live.connected && !document.hidden) await Promise.all([this.#app.nodes.reload(), this.members.reload(), this.reachability.reload()]);
    if (!this.#visible) return;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#poll(), Math.max(POLL_MS, POLL_BACKOFF_FACTOR * (performance.now() - startedAt)));
  }

  #paint() {
    const nodes = [...(this.#app.nodes.value?.nodes ?? [])].sort((a, b) => compare(a.node, b.node));
    if (!nodes.length) return;
    const members = new Map((this.members.value?.members ?? []).map((member) => [member.name, member]));
    const levels = new Map((this.levels.value?.members ?? []).map(({ name, level }) => [name, level]));
    syncChildren(this.list, nodes, ({ node }) => node,
      ({ node }) => {
        const card = new NodeCard(this.#app, node, (name, open) => this.#toggle(name, open));
        card.active = this.#visible;
        this.#cards.set(node, card);
        return card.element;
      },
      (_, node) => {
        const card = this.#cards.get(node.node);
        card.update(node, members.get(node.node) ?? null, levels.get(node.node) ?? null);
        card.open = this.#open.has(node.node);
      });
    const nodeNames = new Set(nodes.map(({ node }) => node));
    for (const [name, card] of this.#cards) {
      if (nodeNames.has(name)) continue;
      card.close();
      this.#cards.delete(name);
    }
    this.list.hidden = false;
    const online = nodes.filter(({ state }) => state === "online").length;
    const inMaintenance = nodes.filter(({ maintenance }) => maintenance).length;
    text(this.summary, [t("nodes.summary", { n: nodes.length, online }), inMaintenance ? t("nodes.summary-maintenance", { n: inMaintenance }) : ""].filter(Boolean).join(" · "));
    attr(this.list, "data-count", nodes.length);
  }

  #toggle(name, open) {
    if (open) this.#open.add(name);
    else this.#open.delete(name);
    this.#cards.get(name).open = open;
    this.#app.setParameters({ node: open ? name : "" });
  }
}
