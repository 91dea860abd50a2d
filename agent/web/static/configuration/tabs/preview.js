// The Preview tab: the file changes that the draft would cause on every node, and the saved changes that this host has yet to apply.

import { get, Problem, write } from "../../api.js";
import { button, fill, h, isolated } from "../../dom.js";
import { diffView, unifiedLines } from "../../history/diff.js";
import { createLoader } from "../../loaders.js";
import { lunNames } from "../../lun_names.js";
import { t } from "../../strings.js";
import { commandView, messageView } from "../../widgets/command.js";
import { findingsView } from "../findings.js";

/** Longer lists are collapsed. */
const MAX_LIST_ITEMS = 8;
/** In the confirmation dialog, diffs with more lines are collapsed. */
const MAX_DIFF_LINES = 30;

/** Dry-run each write. Return the response body of each, or the Problem that it was rejected with. */
export async function dryRunWrites(parts, query = {}) {
  const results = [];
  for (const part of parts) {
    try {
      results.push((await write(part.method, part.path, { ...part.content, digest: part.digest, dryRun: true, query })).body);
    } catch (error) {
      if (!(error instanceof Problem)) throw error;
      results.push(error);
    }
  }
  return results;
}

/** Render a diff file by file, each with a heading of the given level. */
function filesView(diff, level) {
  const files = diff.split(/^(?=--- )/m).filter(Boolean);
  return files.map((fileDiff) => {
    const [, from = "", to = ""] = /^--- (.*)\n\+\+\+ (.*)$/m.exec(fileDiff) ?? [];
    const name = to === "/dev/null" ? t("configuration.file-goes", { file: from }) : from === "/dev/null" ? t("configuration.file-comes", { file: to }) : to;
    return h("section", { class: "file" }, h(`h${level}`, { class: "file-name mono" }, name), diffView(unifiedLines(fileDiff)));
  });
}

/** Render a titled list. A long list is collapsed. */
function titledList(title, items) {
  if (!items.length) return null;
  const list = h("ul", { class: "plain-list" }, items.map((item) => h("li", {}, item)));
  if (items.length <= MAX_LIST_ITEMS) return h("section", {}, h("h3", { class: "file-name" }, title), list);
  return h("details", {}, h("summary", { class: "file-name" }, t("configuration.folded", { title, n: items.length })), list);
}

/** Render the diff of a node's files. With `brief`, a long diff is collapsed. */
function nodeFilesView(diff, brief) {
  const collapsed = brief && unifiedLines(diff).length > MAX_DIFF_LINES;
  return collapsed ? h("details", {}, h("summary", {}, t("configuration.files-change")), filesView(diff, 4)) : filesView(diff, 4);
}

/** Render the reason for a rejected dry run. If it lists problems, its own message and hint are those of the first one. */
function rejectionView({ message, hint, steps, problems }) {
  if (problems.length > 0) return [findingsView(problems)];
  return [h("p", { class: "fault" }, messageView(message)), hint ? h("p", {}, commandView(hint, {}, { about: message, steps })) : null];
}

/** Render a LUN's name, if it has one, and the WWID that the allow-list contains. */
const lunView = (wwid, name = wwid) => h("span", {}, name !== wwid && isolated(`${name} `), h("code", {}, wwid));

function effectView({ preview, aliases = {} }, brief) {
  const { append = [], disable = [] } = preview?.allow_list ?? {};
  return [
    ...(preview?.nodes ?? []).map(({ nodes, tools_version: version, diff, skipped }) => h("section", { class: "node-files" },
      h("h3", {}, isolated(nodes.join(", ")), " ", h("span", { class: "muted" }, version ? t("configuration.tools", { version }) : t("configuration.tools-unknown"))),
      findingsView(skipped), diff ? nodeFilesView(diff, brief) : h("p", { class: "muted" }, t("configuration.files-stay")))),
    titledList(t("configuration.allow-list-comes"), append.map((wwid) => lunView(wwid, aliases[wwid]))),
    titledList(t("configuration.allow-list-goes"), disable.map((wwid) => lunView(wwid, aliases[wwid]))),
  ];
}

/** Render dry-run results: errors and warnings first, then the changes. */
export function dryRunView(results, { brief = false } = {}) {
  const refused = results.filter((result) => result instanceof Problem);
  const accepted = results.filter((result) => !(result instanceof Problem));
  return [...refused.flatMap(rejectionView), findingsView(accepted.flatMap(({ warnings }) => warnings)), ...accepted.flatMap((result) => effectView(result, brief))].filter(Boolean);
}

export class PreviewTab {
  #parts;
  #active = false;

  /** `parts` returns the draft's writes as `{method, path, content, digest}`, or null if the draft must first be merged with a newer version. */
  constructor({ app, parts }) {
    this.#parts = parts;
    this.app = app;
    this.draft = h("div", { class: "answers" });
    this.host = h("div", { class: "answers" });
    this.load = createLoader(() => this.#load(), app.showError, () => this.#active);
    this.hostTitle = h("h2", {});
    this.element = h("div", { class: "part" },
      h("section", { class: "card previewed" }, h("h2", {}, t("configuration.preview-draft")), this.draft),
      h("section", { class: "card previewed" }, h("div", { class: "panel-head" }, this.hostTitle, button(t("configuration.preview-again"), () => this.load(), { class: "small quiet" })),
        h("p", { class: "muted" }, t("configuration.preview-host-what")), this.host));
  }

  /** Whether the tab is visible. It only sends requests while it is. */
  set active(active) {
    if (active && !this.#active) this.load();
    this.#active = active;
  }

  update() {
    if (this.#active) this.load();
  }

  async #load() {
    const parts = this.#parts();
    if (parts === null) fill(this.draft, h("p", { class: "muted" }, t("configuration.preview-moved")));
    else if (!parts.length) fill(this.draft, h("p", { class: "muted" }, t("configuration.preview-nothing")));
    else if (this.app.me?.may_write === false) fill(this.draft, h("p", { class: "muted" }, t("configuration.read-only")));
    else fill(this.draft, dryRunView(await dryRunWrites(parts, { preview: true })));
    this.hostTitle.textContent = t("configuration.preview-host", { node: this.app.me?.node ?? "" });
    fill(this.host, ...this.#hostView(await get("/v1/render")));
  }

  #hostView({ diff, skipped, allow_list: list, maps, refused }) {
    const name = (wwid) => lunView(wwid, lunNames(this.app).of(wwid));
    const problemText = ({ message, hint, steps }) => messageView(message, {}, hint, steps);
    const parts = [
      findingsView(refused.map((error) => ({ ...error, severity: "error" }))),
      findingsView(skipped),
      ...(diff ? filesView(diff, 3) : []),
      titledList(t("configuration.allow-list-comes"), list.append.map(name)),
      titledList(t("configuration.allow-list-goes"), list.disable.map(name)),
      titledList(t("configuration.allow-list-waits"), list.deferred.map(problemText)),
      titledList(t("configuration.maps-made"), maps.made.map(name)),
      titledList(t("configuration.maps-released"), maps.released.map(name)),
      titledList(t("configuration.maps-renamed"), Object.entries(maps.renamed).map(([, { from, to }]) => isolated(`${from} → ${to}`))),
      !maps.known && h("p", { class: "muted" }, t("configuration.maps-unknown")),
    ].filter(Boolean);
    return parts.length ? parts : [h("p", { class: "muted" }, t("configuration.host-in-sync"))];
  }
}
