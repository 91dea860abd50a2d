// The dialog that accepts a LUN's current paths as its expected paths.
//
// It first shows, per node, which paths stay expected and which do not. It shows a new preview if the paths change before the user
// confirms.

import { segment, write } from "../api.js";
import { fill, h, isolated, stateIcon } from "../dom.js";
import { t } from "../strings.js";
import { DEFAULT_DURATION, durationSelect, GoneNote, reasonInput, selectedSeconds, sendAcceptance } from "../widgets/accept_form.js";
import { dialog } from "../widgets/dialog.js";
import { isCurrent, pathName } from "./paths.js";

/** Return whether a node has lost paths whose loss can be accepted. If paths exist but none is usable, accepting would hide a failure. */
export function canAcceptPaths(cell) {
  const { usable = 0, visible = 0 } = cell.paths ?? {};
  const lost = (cell.missing_paths ?? []).length > 0 || cell.reasons.some((code) => code === "below-expected" || code === "map-vanished");
  return isCurrent(cell) && lost && (usable > 0 || visible === 0);
}

/**
 * Ask for confirmation and accept the current paths on these nodes. Return whether the user confirmed. Throw a Problem if there is nothing
 * to accept.
 */
export async function acceptPaths({ id, name }, nodes) {
  const path = `/v1/luns/${segment(id)}/accept`;
  const list = h("div", { class: "accept-list" });
  const gone = new GoneNote();
  const dryRun = async () => (await write("POST", path, { body: { nodes }, dryRun: true })).body.accepted;
  let shown;
  let showsLostPaths = false;

  async function loadPreview() {
    const accepted = await dryRun();
    showsLostPaths = givesUpPaths(accepted);
    shown = Object.fromEntries(accepted.map(({ node, paths }) => [node, paths]));
    fill(list, h("p", {}, t("multipath.accept-what")), accepted.map(nodePreview));
  }

  async function whyGone() {
    const haveReturned = showsLostPaths && !givesUpPaths(await dryRun());
    return haveReturned ? { message: t("multipath.accept-gone") } : null;
  }

  await loadPreview();
  gone.watch(list, whyGone);
  const reason = reasonInput({ required: false });
  const duration = durationSelect(DEFAULT_DURATION);
  const confirmed = await dialog({
    title: t("multipath.accept-title", { name }),
    content: [
      list,
      gone.element,
      h("label", { class: "field" }, t("multipath.accept-length"), duration),
      h("label", { class: "field" }, t("multipath.accept-reason"), reason),
    ],
    action: t("multipath.accept-do"),
    cancel: t("shell.cancel"),
    isReady: () => gone.canAccept,
    collect: () => ({ nodes, shown, reason: reason.value, expires_seconds: selectedSeconds(duration) }),
    confirm: (body) => sendAcceptance(path, body, loadPreview, t("multipath.accept-stale")),
  });
  return confirmed !== null;
}

const givesUpPaths = (accepted) => accepted.some(({ given_up: lost }) => lost.length > 0);

function nodePreview({ node, paths, given_up: lost, failing = [] }) {
  const usable = paths.filter((id) => !failing.includes(id));
  const part = (title, ids, state) => ids.length > 0 && [
    h("p", { class: "muted" }, title),
    h("ul", {}, ids.map((id) => h("li", { class: "path", "data-state": state }, stateIcon(state), isolated(pathName(id), { class: "target mono" })))),
  ];
  return h("section", { "data-node": node },
    h("h3", {}, isolated(node)),
    h("p", { class: "accept-left" }, stateIcon(usable.length > 1 ? "degraded" : "failed"), " ",
      h("strong", {}, usable.length > 0 ? t("multipath.accept-left", { n: usable.length }) : t("multipath.accept-none"))),
    part(t("multipath.accept-kept", { n: usable.length }), usable, "active"),
    part(t("multipath.accept-failing", { n: failing.length }), failing, "failed"),
    part(t("multipath.accept-given-up", { n: lost.length }), lost, "lost"));
}
