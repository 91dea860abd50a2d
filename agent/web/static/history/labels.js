// Human-readable labels for edits: their keys, actions, authors and ids.

import { partLabel } from "../san/names.js";
import { t, tOr } from "../strings.js";
import { taskTitle } from "../tasks/labels.js";

const PREFIXES = [
  "wwid/", "storage/", "member/", "ack/maintenance/", "ack/_disk/", "ack/_size/", "ack/_standby/", "ack/", "san/label/", "san/maintenance/",
  "san/accepted/", "san/confirmed/", "task/", "cluster/task/",
];
const LUN_PREFIXES = ["wwid/", "ack/_disk/", "ack/_size/"];
const PART_PREFIXES = ["san/label/", "san/maintenance/"];
export const TRIAL = "trial";
export const ACCEPTED = "san/accepted/";
const TRIAL_STATES = ["open", "continued", "aborted"];
const MAX_KEYS_SHOWN = 3;
const MAX_OPTIONS_SHOWN = 2;
const MAX_VALUE_LENGTH = 24;

/** Return whether a key belongs to the configuration that hosts apply. */
export const affectsHosts = (key) => key === "defaults" || key === "overrides" || key.startsWith("wwid/") || key.startsWith("storage/");

/** Return whether an edit of these keys can be reverted by another edit. */
export const isRevertible = (keys) => keys.some((key) => key !== TRIAL) && keys.every((key) => key === TRIAL || affectsHosts(key) || key.startsWith("ack/") || key.startsWith("san/"));

/** Return the display name of a key. */
export function keyName(key, names) {
  const prefix = PREFIXES.find((candidate) => key.startsWith(candidate));
  if (prefix === undefined) return tOr(`history.key.${key}`, key);
  const id = key.slice(prefix.length);
  if (PART_PREFIXES.includes(prefix)) return t(`history.key.${prefix}`, { id: partLabel(id) });
  return t(`history.key.${prefix}`, { id: LUN_PREFIXES.includes(prefix) ? names.of(id) : prefix === "ack/" ? acceptedPathsName(id, names) : id });
}

/** Return the display name of a change's key. A LUN that the change removed, or that has no alias now, keeps its name from that time. */
export function changeName({ key, name, action, options }, names) {
  const values = Object.fromEntries(options.map(({ option, before, after }) => [option, after ?? before]));
  if (/^(cluster\/)?task\//.test(key) && values.operation) return t("history.task", { title: taskTitle(values) });
  if (key.startsWith(ACCEPTED) && values.message) return t("history.acceptance", { message: values.message });
  return keyName(key, { of: (wwid) => (name && (action === "removed" || names.of(wwid) === wwid) ? name : names.of(wwid)) });
}

/** Return the node and LUN name for a key that records accepted paths. */
function acceptedPathsName(id, names) {
  const slash = id.indexOf("/");
  return `${id.slice(0, slash + 1)}${names.of(id.slice(slash + 1))}`;
}

/** Return the label for the action of a change. */
export function actionLabel({ key, action, options }) {
  const trialState = key === TRIAL && options.find(({ option, after }) => TRIAL_STATES.includes(option) && after)?.option;
  if (trialState) return t(`history.action.trial/${trialState}`);
  const specificKey = `history.action.${PREFIXES.find((candidate) => key.startsWith(candidate))}${action}`;
  return tOr(specificKey, tOr(`history.action.${action}`, action));
}

/** Return the first options that a change gave other values, such as `: no-path-retry 12 → 30`. */
function changedOptions({ key, action, options }) {
  const hasShortValues = (affectsHosts(key) && key !== "overrides") || key === "cluster/level";
  if (!hasShortValues || !options.length || (action !== "changed" && key !== "defaults")) return "";
  const brief = (value) => (value?.length > MAX_VALUE_LENGTH ? `${value.slice(0, MAX_VALUE_LENGTH)}…` : value ?? t("configuration.not-set"));
  const shown = options.slice(0, MAX_OPTIONS_SHOWN).map(({ option, before, after }) => `${option} ${before === null ? "=" : `${brief(before)} →`} ${brief(after)}`);
  return `: ${shown.join(", ")}${options.length > shown.length ? t("events.text.and-more", { n: options.length - shown.length }) : ""}`;
}

/** Summarize an edit's changes in one line. */
export function summarizeEdit({ changes, more_keys: more }, names) {
  const isAlone = changes.filter(({ key }) => key !== TRIAL).length === 1;
  const parts = changes.slice(0, MAX_KEYS_SHOWN).map((change) => `${changeName(change, names)} ${actionLabel(change)}${isAlone ? changedOptions(change) : ""}`);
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
