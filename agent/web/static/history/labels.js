// Human-readable labels for edits: their keys, actions, authors and ids.

import { t, tOr } from "../strings.js";

const PREFIXES = [
  "wwid/", "storage/", "member/", "ack/maintenance/", "ack/_disk/", "ack/_size/", "ack/", "san/label/", "san/maintenance/", "san/accepted/",
  "san/confirmed/", "task/", "cluster/task/",
];
const LUN_PREFIXES = ["wwid/", "ack/_disk/", "ack/_size/"];
const MAX_KEYS_SHOWN = 3;

/** Return whether a key belongs to the configuration that hosts apply. */
export const affectsHosts = (key) => key === "defaults" || key === "overrides" || key.startsWith("wwid/") || key.startsWith("storage/");

/** Return whether an edit of these keys can be reverted by another edit. */
export const isRevertible = (keys) => keys.length > 0 && keys.every((key) => affectsHosts(key) || key.startsWith("ack/") || key.startsWith("san/"));

/** Return the display name of a key. */
export function keyName(key, names) {
  const prefix = PREFIXES.find((candidate) => key.startsWith(candidate));
  if (prefix === undefined) return tOr(`history.key.${key}`, key);
  const id = key.slice(prefix.length);
  return t(`history.key.${prefix}`, { id: LUN_PREFIXES.includes(prefix) ? names.of(id) : prefix === "ack/" ? acceptedPathsName(id, names) : id });
}

/** Return the display name of a change's key. A LUN that the change removed, or that has no alias now, keeps its name from that time. */
export function changeName({ key, name, action }, names) {
  return keyName(key, { of: (wwid) => (name && (action === "removed" || names.of(wwid) === wwid) ? name : names.of(wwid)) });
}

/** Return the node and LUN name for a key that records accepted paths. */
function acceptedPathsName(id, names) {
  const slash = id.indexOf("/");
  return `${id.slice(0, slash + 1)}${names.of(id.slice(slash + 1))}`;
}

/** Return the label for the action on a key. */
export function actionLabel(key, action) {
  const specificKey = `history.action.${PREFIXES.find((candidate) => key.startsWith(candidate))}${action}`;
  return tOr(specificKey, tOr(`history.action.${action}`, action));
}

/** Summarize an edit's changes in one line. */
export function summarizeEdit({ changes, more_keys: more }, names) {
  const parts = changes.slice(0, MAX_KEYS_SHOWN).map((change) => `${changeName(change, names)} ${actionLabel(change.key, change.action)}`);
  const omitted = changes.length - parts.length + more;
  if (omitted > 0) parts.push(t("history.more-keys", { n: omitted }));
  return parts.join(", ");
}

/** Return an edit id with the actor abbreviated. */
export function shortEditId(edit) {
  const [actor, counter] = String(edit).split(":");
  return `${actor.slice(0, 8)}:${counter}`;
}

/** Return the author of an edit as `alice@n1`, or only the node if no user is recorded. */
export const authorLabel = ({ author, person }) => (typeof person === "string" && person ? `${person}@${author}` : author);
