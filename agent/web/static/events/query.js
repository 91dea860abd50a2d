// Filtering of events, as pure functions of the events and the URL parameters.

import kinds from "../strings/events.js";
import { taskStyle } from "../tasks/labels.js";

/** The event kinds, grouped by subject. */
export const GROUPS = {};
for (const [kind, { subject }] of Object.entries(kinds)) (GROUPS[subject] ??= []).push(kind);

/** Parse the URL parameters into a query. `kind` may be a group, which selects all of its kinds. */
export function parseQuery({ kind = "", node = "", object = "", q = "" }) {
  return { kind, node, object, text: q };
}

/** Convert a query to URL parameters. */
export const formatQuery = ({ kind, node, object, text }) => ({ kind, node, object, q: text });

/** Return whether a query has any filter. */
export const hasFilters = ({ kind, node, object, text }) => Boolean(kind || node || object.trim() || text.trim());

/** Return the node that an event concerns or originates from, or "" if there is none. */
export const nodeOf = ({ node, author }) => node ?? author ?? "";

/** Return the objects other than nodes that an event concerns, as `{type, id}`. The types are `task`, `lun`, `key` and `edit`. */
export function objectsOf(event) {
  const objects = new Map();
  const add = (type, id) => typeof id === "string" && id && objects.set(`${type} ${id}`, { type, id });
  add("task", event.task);
  add("lun", event.wwid);
  if (event.resource_kind === "multipath.map" || event.resource_kind === "nvme.subsystem") add("lun", event.id);
  else add("key", event.id);
  add("key", event.key);
  for (const key of event.keys ?? []) add("key", key);
  add("edit", event.edit);
  for (const edit of event.edits ?? []) add("edit", edit);
  return [...objects.values()];
}

/**
 * Return a predicate for the events that match a query. Every search word must occur in the event. The agent filters by node.
 *
 * `nameOf` returns a LUN's name, `textOf` returns an event's displayed text, and `matchesWwid` returns whether a WWID matches the object
 * filter.
 */
export function eventFilter({ kind, object, text }, nameOf, textOf, matchesWwid) {
  const kinds = kind && new Set(Object.hasOwn(GROUPS, kind) ? GROUPS[kind] : [kind]);
  const objectText = object.trim().toLowerCase();
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  return (event) => {
    if (kinds && !kinds.has(event.kind) && !(event.kind === "more" && kinds.has(event.of))) return false;
    if (objectText && !objectsOf(event).some(({ type, id }) => matchesWwid(id.replace(/^wwid\//, "")) || searchNames(type, id, nameOf).some((name) => name.includes(objectText)))) return false;
    if (!words.length) return true;
    const haystack = [event.kind, event.message, textOf(event), nodeOf(event)].join("\n").toLowerCase();
    return words.every((word) => haystack.includes(word));
  };
}

/** Return the lower-case names of an object. The key of a LUN also matches the LUN's alias. */
function searchNames(type, id, nameOf) {
  const wwid = type === "lun" ? id : id.startsWith("wwid/") ? id.slice("wwid/".length) : null;
  return [id, ...(wwid === null ? [] : [nameOf(wwid)])].map((name) => name.toLowerCase());
}

/** Return whether an event reports down paths that a maintenance explains. */
export const isPlannedOutage = ({ kind, planned }) => planned === true && kind !== "cause-ended";

/** Return the state whose visual style an event uses. */
export function eventStyle({ kind, after, state, states, flapping, planned }) {
  if (isPlannedOutage({ kind, planned })) return "pending";
  if (kind === "task-step" || kind === "task-finished") return taskStyle(state);
  if (kind === "cells") return Object.keys(states ?? {})[0] ?? "unknown";
  return { "path-lost": "lost", "path-failed": "degraded", "path-back": "healthy",
    "cause-began": "degraded", "cause-changed": "degraded", "cause-ended": "healthy",
    "conflict-opened": "degraded", "conflict-changed": "degraded", "late-edit": "degraded",
    alarm: "failed", more: "unknown", flapping: "suspect", settled: "healthy", "node-flapping": flapping ? "suspect" : "online", "member-left": "left", "member-retired": "retired", "member-joined": "online" }[kind]
    ?? (["cell", "lun", "apply", "node"].includes(kind) ? after : null) ?? "none";
}
