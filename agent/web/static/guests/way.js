// The drawing of a guest's way to the array: for each disk its LUN, the host ports, the paths and the array ports.
//
// It is a tree of nested lists whose lines are borders, so it needs no measuring, reflows on a phone, and reads well without the lines.

import { h, isolated, stateIcon } from "../dom.js";
import { stateLabel } from "../multipath/cells.js";
import { parsePathId } from "../multipath/paths.js";
import { partTitle, sanStateLabel, styleOf } from "../san/model.js";
import { reasonsText } from "../san/reasons.js";
import { compare, t, tOr } from "../strings.js";
import { stateRank, stateView } from "./parts.js";

const CAPTIONS = ["disk", "lun", "host-port", "path", "array-port"];
const IMPAIRMENTS = { slow: "multipath.path-slow", erring: "multipath.path-erring", flapping: "multipath.path-flapping", blocked: "multipath.path-blocked" };

/** Render the disks of a guest, the worst first. `model` is the SAN, or null until it has loaded. */
export function wayView(app, guest, model) {
  const disks = guest.disks.toSorted((a, b) => stateRank(a.state) - stateRank(b.state));
  return [
    h("div", { class: "way-captions muted", "aria-hidden": "true" }, CAPTIONS.map((name) => h("span", {}, t(`guests.way.${name}`)))),
    h("ul", { class: "way-disks" }, disks.map((disk) => h("li", { class: "way-disk" }, diskBox(disk), lunBox(app, disk), portsView(app, disk, model)))),
  ];
}

/** Create a box. Its caption is visible only on a narrow screen, which has no columns. */
function box(kind, state, title, ...notes) {
  return h("div", { class: `way-box way-${kind}-box`, "data-state": state }, h("span", { class: "way-kind" }, t(`guests.way.${kind}`), " "), h("strong", {}, title),
    notes.filter(Boolean).map((note) => h("p", {}, note)));
}

function diskBox({ device, volume_groups: groups, storages }) {
  const storage = storages.length > 0 && isolated(t("guests.storages", { n: storages.length, storages: storages.join(", ") }));
  if (device) return box("disk", "degraded", isolated(device), t("guests.direct"), storage);
  if (!groups.length) return box("disk", null, t("guests.whole-map"), storage);
  return box("disk", null, isolated(groups.join(", ")), t("guests.volume-group"), storage);
}

function lunBox(app, { wwid, name, state, usable_paths: usable, expected_paths: expected }) {
  const counts = usable !== null && t(expected === null ? "guests.paths-count" : "guests.paths", { usable, expected, n: usable });
  return box("lun", state, h("a", { href: app.address("multipath", { q: wwid }) }, isolated(name)), stateView(state, stateLabel(state)), counts);
}

function portsView(app, { paths, state }, model) {
  if (!paths.length) return h("p", { class: "way-none muted" }, t(state === "unknown" ? "guests.paths-unknown" : "guests.paths-none"));
  const named = paths.map((path) => ({ ...path, ...namesOfEnds(path, model) })).sort((a, b) => compare(a.hostName, b.hostName) || compare(a.arrayName, b.arrayName));
  return h("ul", { class: "way-ports way-fork" }, [...Map.groupBy(named, ({ hostName }) => hostName).values()].map((own) =>
    h("li", {}, portBox(app, "host-port", model, own[0].host_port, own[0].hostName),
      h("ul", { class: "way-paths way-fork" }, own.map((path) => h("li", {}, wireView(path), portBox(app, "array-port", model, path.array_port, path.arrayName)))))));
}

function namesOfEnds({ id, host_port: hostPort, array_port: arrayPort }, model) {
  const { port, target } = parsePathId(id);
  return { hostName: model?.get(hostPort)?.name ?? (port || t("multipath.port-none")), arrayName: model?.get(arrayPort)?.name ?? target };
}

/** Create the box of a port. As in the SAN diagram, it is marked only if the port itself is broken. */
function portBox(app, kind, model, id, name) {
  const part = model?.get(id);
  if (!part) return box(kind, null, isolated(name));
  const { state } = part;
  const isBroken = ["failed", "degraded"].includes(styleOf(state));
  const parent = model.get(kind === "host-port" ? part.fabric : part.controller);
  return box(kind, isBroken ? styleOf(state) : null, h("a", { href: app.address("san", { part: id }) }, isolated(name)),
    isBroken && stateView(styleOf(state), sanStateLabel(state)), part.maintenance && t("multipath.node-maintenance"), parent && isolated(partTitle(parent)));
}

function wireView(path) {
  const impairments = (path.impairments ?? []).filter((name) => Object.hasOwn(IMPAIRMENTS, name)).map((name) => t(IMPAIRMENTS[name]));
  const works = path.state === "active" || path.state === "standby";
  const style = works && impairments.length ? "degraded" : path.state;
  const label = [tOr(`multipath.path.${path.state}`, stateLabel(path.state)), ...impairments].join(", ");
  return h("div", { class: "way-wire", "data-state": style }, h("span", { class: "state" }, stateIcon(style), label), h("span", { class: "way-why" }, reasonsText([path])));
}
