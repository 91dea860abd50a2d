// What happened, in the page's language, from what an event tells beside its message. An event of a kind that this page does not know, or
// that lacks something, is told by its message, as its agent wrote it.

import { keyName } from "../history/keys.js";
import { who } from "../history/who.js";
import { stateWord } from "../multipath/cells.js";
import { codeText, compare, language, number, t, tOr } from "../strings.js";
import kinds from "../strings/events.js";

const PATHS_SAID = 4;
const NODES_SAID = 4;
const KEYS_SAID = 3;

/** The name of a kind of events; the kind itself if the agent's table has none such. */
export const kindName = (kind) => (Object.hasOwn(kinds, kind) ? kinds[kind][language].name : kind);

/** An event as `{words, ours}`: its text, and whether it is in the page's language. `names` gives the names of LUNs. */
export function wordsOf(event, names) {
  const [form, say] = Object.hasOwn(SAYINGS, event.kind) ? SAYINGS[event.kind] : [{}, sentence];
  const words = Object.entries(form).every(([name, is]) => is(event[name])) ? say(event, names) : null;
  return { words: words ?? String(event.message ?? ""), ours: words !== null };
}

/** Where an edit's course has come: the nodes that are not through, and the steps. Those that are stay unnamed: a quick apply leaves no event. */
export function courseWords({ nodes, steps }) {
  const having = (state) => [...nodes.keys()].filter((node) => nodes.get(node) === state).sort(compare);
  const states = [...new Set(nodes.values())].filter((state) => state !== "in-sync").sort().map((state) => `${applyWord(state)}: ${listed(having(state), NODES_SAID)}`);
  return [...states, t("events.steps", { n: steps.length })].join(" · ");
}

/** What the agent's table says of an event's kind, with the event's members in it; null if it says nothing, or the event lacks one. */
function sentence(event, names) {
  const { number: counted, [language]: { says } = {} } = Object.hasOwn(kinds, event.kind) ? kinds[event.kind] : {};
  if (!says) return null;
  const [text, one] = says;
  const found = (event[counted] === 1 && one) || text;
  const members = Object.fromEntries([...found.matchAll(/\{(\w+)\}/g)].map(([, name]) => [name, member(event, name, names)]));
  if (Object.values(members).includes(null) || (counted && !count(event[counted]))) return null;
  return found.replace(/\{(\w+)\}/g, (_, name) => members[name]) + inBrackets(texts(event.writers) ? event.writers : []);
}

/** A member of an event as people read it; null if it is not there, or is of another form. */
function member(event, name, names) {
  const value = event[name];
  if (count(value)) return number(value);
  if (texts(value)) return listed(name === "ids" ? value.map((id) => names.of(id)) : value, PATHS_SAID, event.count);
  if (!word(value)) return null;
  return name === "wwid" ? names.of(value) : name === "key" ? keyName(value, names) : value;
}

const texts = (value) => Array.isArray(value) && value.every((each) => typeof each === "string");
const word = (value) => typeof value === "string";
const count = (value) => Number.isInteger(value);
const counts = (value) => typeof value === "object" && value !== null && Object.values(value).every(count);

const nodeWord = (state) => tOr(`node.${state}`, state);
const applyWord = (state) => tOr(`nodes.apply.${state}`, state);
const inBrackets = (list) => (list.length ? ` (${list.join(", ")})` : "");

/** That it is so now and was otherwise, or that it still is so and only the reasons are others. */
function change(what, wordOf, { before, after }, values) {
  if (before === after) return t(`events.text.still.${what}`, { ...values, after: wordOf(after) });
  return t(`events.text.moved.${what}`, { ...values, before: wordOf(before), after: wordOf(after) });
}

/** The first of a list, and how many more there are. */
function listed(list, most, all = list.length) {
  const left = all - Math.min(most, list.length);
  return list.slice(0, most).join(", ") + (left > 0 ? t("events.text.and-more", { n: left }) : "");
}

function resource({ resource_kind: kind, id }, names) {
  if (kind === "multipath.map" || kind === "nvme.subsystem") return t("events.text.lun-name", { lun: names.of(id) });
  return kind === "storage" ? t("history.key.storage/", { id }) : `${kind} ${id}`;
}

function edit(key) {
  return [{ author: word, keys: texts, more_keys: count, reason: word }, ({ author, person, keys, more_keys: more, reason }, names) => {
    const what = listed(keys.map((each) => keyName(each, names)), KEYS_SAID, keys.length + more);
    return t(key, { author: who({ author, person }), what }) + (reason && `: ${reason}`);
  }];
}

/** By kind: what an event must have for it, each with its test, and what is said. */
const SAYINGS = {
  lun: [{ wwid: word, before: word, after: word }, (event, names) => change("lun", stateWord, event, { lun: names.of(event.wwid) })],
  cell: [{ node: word, id: word, resource_kind: word, before: word, after: word, reasons: texts }, (event, names) =>
    change("cell", stateWord, event, { what: resource(event, names), node: event.node }) + inBrackets(event.reasons.map(codeText))],
  cells: [{ node: word, count, states: counts, reasons: texts }, ({ node, count: n, states, reasons }) => {
    const reading = Object.entries(states).map(([state, each]) => `${number(each)} ${stateWord(state)}`).join(", ");
    return t("events.text.cells", { n, node, reading }) + inBrackets(reasons.map(codeText));
  }],
  node: [{ node: word, before: word, after: word }, (event) => change("node", nodeWord, event, { node: event.node })],
  "node-flapping": [{ node: word }, ({ node, flapping }) => t(flapping ? "events.text.flapping" : "events.text.steady", { node })],
  apply: [{ node: word, before: word, after: word, codes: texts }, (event) =>
    change("apply", applyWord, event, { node: event.node }) + inBrackets(event.codes.map(codeText))],
  edit: edit("events.text.edit"),
  "late-edit": edit("events.text.late-edit"),
  more: [{ of: word, count }, ({ of, count: n }) => t("events.text.more", { n, kind: kindName(of) })],
};
