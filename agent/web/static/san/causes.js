// The translation of a cause, which is built from the cause's fields.

import { t } from "../strings.js";
import { partTitle } from "./model.js";

const MAX_NODES = 4;

/** Return whether `/v1/san` lists a part. A node, a link, and a node's links to a controller occur only in causes. */
export const isListedPart = (id) => !/^(host|link|node-controller):/.test(id);

/** Return the sentences for the cause of a problem, or null if its kind is unknown or its counts are inexact. */
export function translateCause(cause, sanParts, problem) {
  if (cause.truncated) return null;
  const { id, kind, link, alternatives = [], paths, luns, nodes } = cause;
  const ids = link ? [link, ...cause.parts.slice(1).filter((partId) => !link.endsWith(`>${partId}`))] : cause.parts;
  const parts = new Map(sanParts.map((part) => [part.id, part]));
  const counts = { luns: t("san.count.lun", { n: luns }), nodes: t("san.count.node", { n: nodes }) };
  if (kind === "lun" && cause.paths_left > 0) return null; // only a node that no longer reports had no path left
  if (kind === "lun") return t("san.cause.lun", { n: luns, paths, ...counts, luns: id.startsWith("lun:") ? `LUN ${problem.names[0]}` : counts.luns });
  if (!["down", "failing", "sick", "flapping"].includes(kind)) return null;
  const isDown = kind === "down" || kind === "failing";
  const singleParts = alternatives.filter((together) => together.length === 1).flat();
  const [part, ...others] = [...ids.filter((partId, index) => index === 0 || !/^(link|node-controller):/.test(partId)), ...singleParts]
    .map((partId) => titleOf(partId, parts));
  if (luns === 1 && isDown) others.push(t("san.cause.mapping"));
  return [
    t(`san.cause.${kind}`, { paths, part, ...counts }),
    others.length > 0 && t("san.cause.or", { parts: others.join(", ") }),
    isDown && remainder(cause, problem),
    isDown && cause.lacks_reports && t("san.cause.lacks-reports"),
  ].filter(Boolean).join(" ");
}

/** Return the sentence about the paths that are left. A LUN that has none for a reason of its own is another problem. */
function remainder(cause, { paths_left: left, nodes, nodes_without_disk: withoutDisk = [] }) {
  if (left === null) return t("san.cause.other-fault");
  if (left === 0) return withoutDisk.length > 0 ? t("san.cause.none-left-on", { nodes: nodeList(withoutDisk) }) : t("san.cause.none-left");
  if (cause.lacks_access) return t("san.cause.no-access");
  if (nodes.length < cause.nodes && left !== cause.paths_left) return t("san.cause.left-on", { n: left, nodes: nodeList(nodes) });
  return t(cause.paths_left === 0 ? "san.cause.others-left" : "san.cause.left", { n: left });
}

const nodeList = (nodes) => (nodes.length > MAX_NODES ? t("san.count.node", { n: nodes.length }) : nodes.join(", "));

/**
 * Return the title of a part. The ID of a part that is not listed is parsed.
 *
 * `parts` maps IDs to the parts of the SAN. If it lacks one that the title needs, `unknown(id)` stands in for it, and may return null.
 */
export function titleOf(id, parts, unknown = String) {
  if (parts.has(id)) return partTitle(parts.get(id));
  const [, kind, near, far] = /^(host|link|node-controller):([^>]*)>?(.*)$/s.exec(id) ?? [];
  if (!kind) return unknown(id);
  if (kind === "host") return t("history.key.member/", { id: near });
  const ends = [near, kind === "link" ? far : `controller:${far}`].map((end) => titleOf(end, parts, unknown));
  return ends.includes(null) ? null : ends.join(" → ");
}
