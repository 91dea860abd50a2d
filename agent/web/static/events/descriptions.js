// Localized descriptions of events, built from their structured fields.
//
// If an event's kind is unknown or a field is missing, the agent's own message is used instead.

import { authorLabel, keyName } from "../history/labels.js";
import { stateLabel } from "../multipath/cells.js";
import { causeTitle, pathLabel } from "../san/names.js";
import { codeText, compare, formatNumber, language, t, templateOf, tOr } from "../strings.js";
import kinds from "../strings/events.js";
import { taskStateLabel, taskTitle } from "../tasks/labels.js";
import { isPlannedOutage } from "./query.js";

const MAX_PATHS_SHOWN = 4;
const MAX_NODES_SHOWN = 4;
const MAX_KEYS_SHOWN = 3;

/** Return the localized name of an event kind, or the kind itself if it is unknown. */
export const kindName = (kind) => tOr(`event-name.${kind}`, kind);

/** Return `{words, localized}`: the event's text, and whether it is in the page language. `names` looks up LUN names. */
export function describeEvent(event, names) {
  const [required, format] = Object.hasOwn(FORMATTERS, event.kind) ? FORMATTERS[event.kind] : [{}, fromTemplate];
  const words = Object.entries(required).every(([name, isValid]) => isValid(event[name])) ? format(event, names) : null;
  if (words !== null && isPlannedOutage(event)) return { words: `${words}. ${t("shared.planned")}`, localized: true };
  return { words: words ?? String(event.message ?? ""), localized: words !== null };
}

/**
 * Summarize an edit's progress: the unfinished nodes and the number of steps. Finished nodes are not listed, because a fast apply causes no
 * event.
 */
export function describeProgress({ nodes, steps }) {
  const nodesIn = (state) => [...nodes.keys()].filter((node) => nodes.get(node) === state).sort(compare);
  const states = [...new Set(nodes.values())].filter((state) => state !== "in-sync").sort().map((state) => `${applyStateLabel(state)}: ${truncatedList(nodesIn(state), MAX_NODES_SHOWN)}`);
  return [...states, t("events.steps", { n: steps.length })].join(" · ");
}

/** Fill in the agent's text template for an event's kind. Return null if there is no template or the event is missing a field. */
function fromTemplate(event, names) {
  const countField = Object.hasOwn(kinds, event.kind) ? kinds[event.kind].number : "";
  const template = templateOf(`event.${event.kind}`, event[countField]);
  if (!template) return null;
  const fields = Object.fromEntries([...template.matchAll(/\{(\w+)\}/g)].map(([, name]) => [name, formatField(event, name, names)]));
  if (Object.values(fields).includes(null) || (countField && !isCount(event[countField]))) return null;
  return template.replace(/\{(\w+)\}/g, (_, name) => fields[name]) + inBrackets(isStringList(event.writers) ? event.writers : []);
}

/** Format a field of an event. Return null if the field is missing or has an unexpected type. */
function formatField(event, name, names) {
  const value = event[name];
  if (isCount(value)) return formatNumber(value);
  if (isStringList(value)) return truncatedList(value.map((id) => (name === "ids" ? names.of(id) : pathLabel(id) ?? id)), MAX_PATHS_SHOWN, event.count);
  if (!isString(value)) return null;
  // The agent's name of a cause is English.
  if (name === "name" && isStringList(event.parts) && language !== "en") return causeTitle(event.parts) ?? value;
  return name === "wwid" ? names.of(value) : name === "key" ? keyName(value, names) : value;
}

const isStringList = (value) => Array.isArray(value) && value.every((item) => typeof item === "string");
const isString = (value) => typeof value === "string";
const isCount = (value) => Number.isInteger(value);
const isCountMap = (value) => typeof value === "object" && value !== null && Object.values(value).every(isCount);

const nodeStateLabel = (state) => tOr(`node.${state}`, state);
const applyStateLabel = (state) => tOr(`nodes.apply.${state}`, state);
const inBrackets = (list) => (list.length ? ` (${list.join(", ")})` : "");

/** Describe a state transition, or an unchanged state whose reasons have changed. */
function describeTransition(subject, labelOf, { before, after }, values) {
  if (before === after) return t(`events.text.still.${subject}`, { ...values, after: labelOf(after) });
  return t(`events.text.moved.${subject}`, { ...values, before: labelOf(before), after: labelOf(after) });
}

/** Join the first items of a list and append the number of remaining items. */
function truncatedList(list, limit, total = list.length) {
  const omitted = total - Math.min(limit, list.length);
  return list.slice(0, limit).join(", ") + (omitted > 0 ? t("events.text.and-more", { n: omitted }) : "");
}

function resourceName({ resource_kind: kind, id }, names) {
  if (kind === "multipath.map" || kind === "nvme.subsystem") return t("events.text.lun-name", { lun: names.of(id) });
  return kind === "storage" ? t("history.key.storage/", { id }) : `${kind} ${id}`;
}

function editFormatter(key) {
  return [{ author: isString, keys: isStringList, more_keys: isCount, reason: isString }, ({ author, person, keys, more_keys: more, reason }, names) => {
    const what = truncatedList(keys.map((item) => keyName(item, names)), MAX_KEYS_SHOWN, keys.length + more);
    return t(key, { author: authorLabel({ author, person }), what }) + (reason && `: ${reason}`);
  }];
}

const TASK_FIELDS = { task: isString, operation: isString, name: isString };

/** For each kind, the required fields with their type checks, and the function that formats the event. */
const FORMATTERS = {
  lun: [{ wwid: isString, before: isString, after: isString }, (event, names) => describeTransition("lun", stateLabel, event, { lun: names.of(event.wwid) })],
  cell: [{ node: isString, id: isString, resource_kind: isString, before: isString, after: isString, reasons: isStringList }, (event, names) =>
    describeTransition("cell", stateLabel, event, { what: resourceName(event, names), node: event.node }) + inBrackets(event.reasons.map(codeText))],
  cells: [{ node: isString, count: isCount, states: isCountMap, reasons: isStringList }, ({ node, count: n, states, reasons }) => {
    const reading = Object.entries(states).map(([state, item]) => `${formatNumber(item)} ${stateLabel(state)}`).join(", ");
    return t("events.text.cells", { n, node, reading }) + inBrackets(reasons.map(codeText));
  }],
  node: [{ node: isString, before: isString, after: isString }, (event) => describeTransition("node", nodeStateLabel, event, { node: event.node })],
  "node-flapping": [{ node: isString }, ({ node, flapping }) => t(flapping ? "events.text.flapping" : "events.text.steady", { node })],
  "direct-use": [{ node: isString, wwids: isStringList }, ({ node, wwids }, names) =>
    t(wwids.length ? "events.text.direct-use" : "events.text.direct-use-ended", { node, luns: wwids.map((wwid) => names.of(wwid)).join(", ") })],
  apply: [{ node: isString, before: isString, after: isString, codes: isStringList }, (event) =>
    describeTransition("apply", applyStateLabel, event, { node: event.node }) + inBrackets(event.codes.map(codeText))],
  edit: editFormatter("events.text.edit"),
  "late-edit": editFormatter("events.text.late-edit"),
  "task-created": [{ ...TASK_FIELDS, author: isString, reason: isString }, (event) =>
    t("events.text.task-created", { title: taskTitle(event), author: event.author }) + (event.reason && `: ${event.reason}`)],
  "task-step": [{ ...TASK_FIELDS, node: isString, state: isString, detail: isString }, (event) =>
    t("events.text.task-step", { title: taskTitle(event), node: event.node, state: taskStateLabel(event.state) }) + (event.detail && ` (${event.detail})`)],
  "task-finished": [{ ...TASK_FIELDS, state: isString, detail: isString }, (event) =>
    `${taskTitle(event)}: ${taskStateLabel(event.state)}${event.detail && ` (${event.detail})`}`],
  more: [{ of: isString, count: isCount }, ({ of, count: n }) => t("events.text.more", { n, kind: kindName(of) })],
};
