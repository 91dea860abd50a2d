// An edit and what follows from it on the nodes, as one line. Events do not name their cause: what comes soon after an edit, and is what
// such an edit leads to, counts as its step. What tells of a fault, or of the end of one, always keeps a line of its own.

import { forHosts } from "../history/keys.js";

const SOON_MS = 30_000;
const CALM = new Set(["absent", "unused", "pending", "healthy"]);

/** Of events, newest first: by the cursor of each edit `{steps, nodes}`, its steps and where each node's apply has come. */
export function courses(events) {
  const found = new Map();
  /** By node, the course that waits for its apply to end; by key, the course of its last edit. */
  const waiting = new Map();
  const ofKey = new Map();
  let last;
  for (const event of [...events].reverse()) {
    const { kind, node, before, after, keys } = event;
    const soon = (course) => course !== undefined && Math.abs(Date.parse(event.at) - course.at) <= SOON_MS;
    if ((kind === "edit" || kind === "late-edit") && Array.isArray(keys) && keys.some((key) => forHosts(String(key)))) {
      last = { at: Date.parse(event.at), steps: [], nodes: new Map(), cells: new Map() };
      found.set(event.cursor, last);
      for (const key of keys) ofKey.set(key, last);
    } else if (kind === "apply") {
      if (before === "in-sync" && soon(last) && !last.nodes.has(node)) waiting.set(node, last);
      const course = waiting.get(node);
      if (course === undefined) continue;
      course.nodes.set(node, after);
      if (!event.codes?.length && [before, after].every((state) => state === "pending" || state === "in-sync")) course.steps.push(event);
      if (after === "in-sync") waiting.delete(node);
    } else if (["lun", "cell", "path-back"].includes(kind)) {
      const key = `${event.resource_kind === "storage" ? "storage" : "wwid"}/${event.wwid ?? event.id}`;
      const course = ofKey.get(key);
      if (!soon(course)) continue;
      course.steps.push(...stepsOfCell(event, course.cells.get(`${node} ${key}`)));
      if (kind === "cell") course.cells.set(`${node} ${key}`, event);
    } else if (kind === "agent-started") {
      waiting.clear();
    }
  }
  return found;
}

/** The steps that an event of an edit's LUN makes, after the `previous` one of its cell. A map that is left over is one only once it has gone. */
function stepsOfCell(event, previous) {
  const { kind, before, after } = event;
  if (kind === "path-back") return previous?.after === "pending" ? [event] : [];
  if (before === "unexpected" && after === "absent" && previous?.after === before && CALM.has(previous.before)) return [previous, event];
  return CALM.has(before) && CALM.has(after) && (before !== after || after === "pending") ? [event] : [];
}

/** The events without those that are steps of an edit among them. */
export function folded(events, ofEdits) {
  const steps = new Set(events.flatMap(({ cursor }) => ofEdits.get(cursor)?.steps ?? []));
  return events.filter((event) => !steps.has(event));
}
