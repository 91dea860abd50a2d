// Rendering of paths as list items, with each path's target, state and anomalies.

import { attr, escapeInvisible, h, isolated, text } from "../dom.js";
import { pathLabel } from "../san/names.js";
import { reasonsText } from "../san/reasons.js";
import { compare, t, tOr } from "../strings.js";

/** The normal values of each path attribute. Only other values are shown. */
const NORMAL_VALUES = { chk: new Set(["ready", "ghost", "up"]), dm: new Set(["active"]), dev_state: new Set(["running", "live"]), state: new Set(["live"]) };

/** Split a path id of the form `transport:port>target`. An id of any other form is treated as a target. */
export function parsePathId(id) {
  const colon = id.indexOf(":");
  const arrow = id.indexOf(">");
  if (colon < 0 || arrow < colon) return { transport: "", port: "", target: id };
  return { transport: id.slice(0, colon), port: id.slice(colon + 1, arrow), target: id.slice(arrow + 1) };
}

/** Return a one-line name for a path, for lists that have no port heading. */
export function pathName(id) {
  const { transport, port, target } = parsePathId(String(id ?? ""));
  return pathLabel(String(id)) ?? (port ? `${transport} ${port} → ${target}` : target);
}

/** Return whether a cell's data is current. Otherwise, it is the last known data. */
export const isCurrent = ({ state }) => state !== "unknown";

/** Return a node's paths grouped by port, including lost paths. */
export function portsOf(cell) {
  const known = isCurrent(cell);
  const groups = cell.path_groups ?? [];
  const present = groups.flatMap(({ group, paths }) => paths.map((path) => ({ ...path, group: groups.length > 1 ? group : null })));
  const ids = new Set(present.map(({ id }) => id));
  const lost = (cell.missing_paths ?? []).filter((id) => !ids.has(id)).map((id) => ({ id, class: "lost" }));
  const ports = new Map();
  for (const path of [...present, ...lost]) {
    const ends = parsePathId(String(path.id ?? ""));
    const key = `${ends.transport}:${ends.port}`;
    if (!ports.has(key)) ports.set(key, { key, ...ends, paths: [] });
    const [hostLabel, arrayLabel] = pathLabel(String(path.id))?.split(" > ") ?? [];
    ports.get(key).label ??= hostLabel;
    const [flapping, slow, erring] = [cell.flapping_paths, cell.slow_paths, cell.erring_paths].map((listed) => (listed ?? []).includes(path.id));
    ports.get(key).paths.push({ ...path, known, target: arrayLabel ?? ends.target, flapping, slow, erring, reason: known ? cell.path_reasons?.[path.id] : undefined });
  }
  for (const port of ports.values()) port.paths.sort((a, b) => compare(a.target, b.target));
  return [...ports.values()].sort((a, b) => compare(a.key, b.key));
}

export function pathLine() {
  return h("li", { class: "path" }, h("span", { class: "state" }, h("span", { class: "mark", "aria-hidden": "true" }), h("span")),
    isolated("", { class: "target mono" }), h("span", { class: "dev mono" }), h("span", { class: "muted more" }));
}

/** Update a path's list item. A path that is not `known` shows its last known state in the "unknown" style. */
export function paintPath(element, path) {
  const [state, target, dev, more] = element.children;
  const kind = path.class ?? "unknown";
  // A blocked path keeps its class for some seconds, but carries no I/O.
  const style = !path.known ? "unknown" : path.dev_state === "blocked" || path.access_state ? "suspect" : kind;
  const label = tOr(`multipath.path.${kind}`, kind);
  attr(element, "data-state", style);
  attr(state, "data-state", style);
  attr(state.firstElementChild, "data-state", style);
  text(state.lastElementChild, path.known ? label : t("multipath.path-last", { state: label }));
  text(target, path.target);
  attr(target, "title", escapeInvisible(path.id));
  text(dev, path.dev ?? "");
  const anomalies = Object.entries(NORMAL_VALUES).filter(([name, usual]) => path[name] && !usual.has(path[name])).map(([name]) => anomalyText(name, String(path[name])));
  if (path.access_state) anomalies.unshift(`ALUA ${path.access_state}`);
  if (path.erring) anomalies.unshift(t("multipath.path-erring"));
  if (path.slow) anomalies.unshift(t("multipath.path-slow"));
  if (path.flapping) anomalies.unshift(t("multipath.path-flapping"));
  if (path.reason) anomalies.unshift(reasonsText([path.reason]));
  if (path.group !== null && path.group !== undefined) anomalies.push(t("multipath.group", { group: path.group }));
  text(more, anomalies.join(", "));
}

/** Return the localized text for a path's checker, device-mapper or device state, or the raw value if there is none. */
function anomalyText(name, value) {
  const code = value.replaceAll(/[ /]+/g, "-");
  if (name === "chk") return tOr(`multipath.chk.${code}`, `chk ${value}`);
  if (name === "dm") return tOr(`multipath.dm.${code}`, `dm ${value}`);
  return tOr(`multipath.dev.${code}`, `${name} ${value}`);
}
