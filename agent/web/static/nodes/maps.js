// A read-only view of a node's multipath maps, path groups and paths, as the node last reported them.

import { get, segment } from "../api.js";
import { attr, button, h, isolated, stateIcon, syncChildren, text, uniqueId } from "../dom.js";
import { loadingNote } from "../freshness.js";
import { createLoader, throttle } from "../loaders.js";
import { flagsOf, queueingText } from "../multipath/cell_notes.js";
import { pathsText, stateLabel } from "../multipath/cells.js";
import { isCurrent, paintPath, pathLine, pathName } from "../multipath/paths.js";
import { followLabels } from "../san/names.js";
import { cellRank } from "../multipath/query.js";
import { codeText, compareLuns, formatNumber, formatSize, t } from "../strings.js";
import { LunSearch } from "../widgets/lun_search.js";

const THROTTLE_MS = 1000;
const PAGE_SIZE = 50;

/** Sort maps in place: worst state first, then by name. */
export function sortMaps(maps) {
  return maps.sort((a, b) => cellRank(a.state) - cellRank(b.state) || compareLuns([a.alias, a.wwid], [b.alias, b.wwid]));
}

/** Return the path groups of a map. Lost paths form an extra group at the end. */
export function pathGroupsOf(map) {
  const { path_groups: groups, missing_paths: missing } = map;
  const line = (path) => ({ ...path, known: isCurrent(map), group: null, target: pathName(path.id) });
  const presentIds = new Set(groups.flatMap(({ paths }) => paths.map(({ id }) => id)));
  const lost = missing.filter((id) => !presentIds.has(id)).map((id) => line({ id, class: "lost" }));
  return [
    ...groups.map(({ group, paths }) => ({ key: group, title: t("nodes.maps.group", { group }), paths: paths.map(line) })),
    ...(lost.length ? [{ key: "lost", title: t("nodes.maps.lost"), paths: lost }] : []),
  ];
}

export class NodeMaps {
  #app;
  #node;
  #maps = [];
  #open = new Set();
  #limit = PAGE_SIZE;
  #active = false;
  #throttledLoad;
  #unsubscribers;

  constructor(app, node) {
    this.#app = app;
    this.#node = node;
    this.summary = h("p", { class: "muted" }, loadingNote());
    this.search = h("input", { type: "search", class: "search", placeholder: t("nodes.maps.search"), "aria-label": t("nodes.maps.search"), autocomplete: "off", spellcheck: "false", hidden: true });
    this.search.addEventListener("input", () => {
      this.#limit = PAGE_SIZE;
      this.#paint();
    });
    this.lunSearch = new LunSearch(app, this.search, () => this.#paint(), { node });
    this.list = h("ul", { class: "maps" });
    this.more = button(t("nodes.maps.more"), () => this.#showMore(), { class: "small", hidden: true });
    const id = uniqueId("maps");
    attr(this.list, "aria-labelledby", id);
    this.element = h("section", { class: "maps-part" },
      h("div", { class: "row-of-controls" }, h("h2", { id }, t("nodes.maps.title")), this.summary, this.search), this.lunSearch.element, this.list, this.more);
    // The matrix can change many times per second, and a node's list of maps is large.
    this.#throttledLoad = throttle(createLoader(() => this.#read(), (error) => app.showError(error), () => this.#active), THROTTLE_MS);
    this.#unsubscribers = ["matrix", "resumed", "node"].map((kind) => app.live.on(kind, () => this.#active && this.#throttledLoad()));
    this.#unsubscribers.push(followLabels(app, () => this.#active && this.#throttledLoad()));
  }

  /** Whether the view is visible. */
  set active(active) {
    if (active === this.#active) return;
    this.#active = active;
    if (active) this.#throttledLoad();
  }

  close() {
    this.active = false;
    this.lunSearch.close();
    for (const unsubscribe of this.#unsubscribers) unsubscribe();
  }

  async #read() {
    this.#maps = sortMaps((await get(`/v1/nodes/${segment(this.#node)}/maps`)).maps);
    this.#paint();
  }

  #showMore() {
    this.#limit += PAGE_SIZE;
    this.#paint();
  }

  #paint() {
    const words = this.search.value.toLowerCase().split(/\s+/).filter(Boolean);
    const matches = (map) => {
      const haystack = [map.wwid, map.alias, map.vendor, map.product, map.device, stateLabel(map.state), ...flagsOf(map).map((flag) => flag.text)].join("\n").toLowerCase();
      return this.lunSearch.matchesWwid(map.wwid) || words.every((word) => haystack.includes(word));
    };
    const matching = this.#maps.filter(matches);
    this.search.hidden = this.#maps.length <= 1 && !words.length;
    text(this.summary, words.length ? t("nodes.maps.summary-found", { found: matching.length, n: this.#maps.length }) : this.#maps.length ? t("nodes.maps.summary", { n: this.#maps.length }) : t("nodes.maps.none"));
    syncChildren(this.list, matching.slice(0, this.#limit), ({ wwid }) => wwid, ({ wwid }) => this.#item(wwid), (item, map) => this.#paintItem(item, map));
    this.more.hidden = matching.length <= this.#limit;
  }

  #item(wwid) {
    const id = uniqueId("map");
    const body = h("div", { class: "map-groups", id, hidden: true });
    const opener = button("", () => {
      if (!this.#open.delete(wwid)) this.#open.add(wwid);
      this.#paint();
    }, { class: "opener", "aria-controls": id });
    opener.append(stateIcon("unknown"), h("span", { class: "words" }, isolated("", { class: "map-name" }), isolated("", { class: "map-sub muted mono" })),
      h("span", { class: "map-state" }, isolated(""), h("span", { class: "map-flags" })), h("span", { class: "map-paths" }), isolated("", { class: "muted map-more" }));
    return h("li", {}, opener, body);
  }

  #paintItem(item, map) {
    const [opener, body] = item.children;
    const [icon, words, state, paths, more] = opener.children;
    const open = this.#open.has(map.wwid);
    attr(opener, "aria-expanded", open ? "true" : "false");
    attr(opener, "data-state", map.state);
    attr(icon, "data-state", map.state);
    text(words.firstElementChild, map.alias ?? map.wwid);
    text(words.lastElementChild, map.alias ? map.wwid : "");
    const flags = flagsOf(map);
    const reasons = map.reasons.filter((code) => flags.every((flag) => flag.code !== code)).map(codeText);
    const last = map.last ? [t("multipath.cell-last", { state: stateLabel(map.last.state) })] : [];
    text(state.firstElementChild, [stateLabel(map.state), ...reasons, ...last].join(", "));
    syncChildren(state.lastElementChild, flags, (flag) => `${flag.code} ${flag.state}`, (flag) => h("span", { class: "state", "data-state": flag.state }, stateIcon(flag.state), isolated("")),
      (element, flag) => text(element.lastElementChild, flag.text));
    text(paths, isCurrent(map) ? pathsText(map.paths) : "");
    text(more, [[map.vendor, map.product].filter(Boolean).join(" "), map.size_bytes && formatSize(map.size_bytes), map.device].filter(Boolean).join(" · "));
    body.hidden = !open;
    if (!open) return;
    const groups = pathGroupsOf(map);
    if (queueingText(map)) groups.unshift({ key: "queueing", title: queueingText(map), paths: [] });
    syncChildren(body, groups, ({ key }) => key, () => h("section", { class: "port" }, h("h3", { class: "muted" }), h("ul")), (group, { title, paths: lines }) => {
      text(group.firstElementChild, lines.length > 1 ? `${title} (${formatNumber(lines.length)})` : title);
      syncChildren(group.lastElementChild, lines, (path) => path.id, pathLine, paintPath);
    });
  }
}
