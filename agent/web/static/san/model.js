// The SAN of `/v1/san`, indexed for drawing. Pure functions of that document.

import { compare, t, tOr } from "../strings.js";

const KINDS = ["array", "controller", "array-port", "fabric", "adapter", "host-port"];
const STYLES = new Map([["up", "healthy"], ["affected", "healthy"], ["degraded", "degraded"], ["sick", "degraded"], ["flapping", "degraded"], ["down", "failed"]]);

/** Return the state whose shape and colour a part or a link uses. */
export const styleOf = (state) => STYLES.get(state) ?? "unknown";
export const sanStateLabel = (state) => tOr(`san.state.${state}`, state);
export const kindLabel = (kind) => tOr(`san.kind.${kind}`, kind);
export const isPort = ({ kind }) => kind === "host-port" || kind === "array-port";

/** Return whether a fabric or an array has no name. The agent then names it after one of its ports, as in `fabric@PORT`. */
export const isUnnamed = ({ id, kind, name }) => id.startsWith(`${kind}@`) && name.startsWith(`${kind}@`);
export const shortName = (part) => (isUnnamed(part) ? t("san.unnamed", { port: part.name.slice(part.kind.length + 1) }) : part.name);
/** Return a part's name, with its node if it belongs to one. */
export const partName = (part) => (part.node ? t("san.on-node", { name: part.name, node: part.node }) : shortName(part));
export const partTitle = (part) => `${kindLabel(part.kind)} ${partName(part)}`;

/** Return the texts that admins have given to the parts of `/v1/san`. */
export const labelsOf = (san) => san.parts.flatMap(({ label }) => Object.values(label ?? {}));

/** Combine the states of links. Links of unreachable nodes count neither as up nor as down. */
export function combinedState(links) {
  const known = links.filter(({ state }) => STYLES.has(state));
  if (!known.length) return "unknown";
  return known.every(({ state }) => state === known[0].state) ? known[0].state : "degraded";
}

/** Return the note on a part's paths that are down through no fault of the SAN, or "". */
export const deadLunNote = ({ dead_lun_paths: n }) => (n ? t("san.dead-lun-paths", { n }) : "");

export class SanModel {
  #parts;
  #linksByPart = new Map();

  /**
   * In the model, a port refers to its controller and its fabric by ID, and a link that is up with some paths down is degraded.
   * The paths of dead LUNs count as down, but degrade nothing. Every view shows the `state` that a part has here.
   * `maintenance` is the list of the status.
   */
  constructor(san, maintenance = []) {
    this.nodesInMaintenance = new Set(maintenance.filter(({ kind }) => kind === "node").map(({ id }) => id));
    const ids = new Map(san.parts.map(({ id, kind, name }) => [`${kind} ${name}`, id]));
    const parts = san.parts.map((part) => ({ ...part, controller: part.controller && ids.get(`controller ${part.controller}`), fabric: part.fabric && ids.get(`fabric ${part.fabric}`) }));
    const links = san.links.map((link) => (link.state === "up" && link.paths_down > (link.dead_lun_paths ?? 0) ? { ...link, state: "degraded" } : link));
    this.parts = [...parts].sort((a, b) => KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind) || compare(a.node ?? "", b.node ?? "") || compare(a.name, b.name));
    this.#parts = new Map(parts.map((part) => [part.id, part]));
    this.links = links;
    for (const link of links) {
      const [host, target] = [this.get(link.host_port), this.get(link.array_port)];
      // These parts occur only in causes.
      const unlisted = [`host:${link.node}`, `link:${link.host_port ?? `${link.node}/`}>${link.array_port ?? ""}`, `node-controller:${link.node}>${this.get(target?.controller)?.name}`];
      for (const id of new Set([link.host_port, link.array_port, host?.adapter, target?.controller, target?.array, host?.fabric, target?.fabric, ...unlisted])) {
        if (!id) continue;
        if (!this.#linksByPart.has(id)) this.#linksByPart.set(id, []);
        this.#linksByPart.get(id).push(link);
      }
    }
    this.deadLuns = san.causes.filter(({ kind, paths_left: left }) => kind === "lun" && !left);
    for (const cause of san.causes) if (cause.kind === "sick" || cause.kind === "flapping") this.#markImpaired(cause);
    for (const part of parts) if (this.#isOnlyAffected(part)) part.state = "affected";
  }

  /** Mark the parts and links of a cause whose paths are up, so that they do not look healthy. */
  #markImpaired({ kind, parts }) {
    for (const part of parts.map((id) => this.get(id))) if (part && part.state !== "down") part.state = kind;
    for (const link of this.linksOf(parts[0])) if (link.state === "up") link.state = "degraded";
  }

  /** Return whether all down paths of a degraded part lead to ports that are down, and none of these ports is its own. */
  #isOnlyAffected(part) {
    if (part.state !== "degraded") return false;
    const ownPorts = this.parts.filter((port) => isPort(port) && [port.adapter, port.controller, port.array].includes(part.id));
    if (ownPorts.some(({ state }) => state === "down")) return false;
    const impaired = this.linksOf(part.id).filter(({ state }) => state === "down" || state === "degraded");
    return impaired.length > 0 && impaired.every((link) => this.#hasDownPort(link));
  }

  /** Return the known reasons of a part's down paths. Those of a link to a port that is down belong to that port. */
  reasonsOf(part) {
    const links = this.linksOf(part.id).filter((link) => part.state === "down" || !this.#hasDownPort(link));
    return links.flatMap(({ reasons = [] }) => reasons);
  }

  /** Return the note on the down paths of nodes in maintenance, or "". The SAN counts them, but the problems do not. */
  maintenanceNote(links) {
    const planned = links.filter(({ node, paths_down: down }) => down > 0 && this.nodesInMaintenance.has(node));
    const n = planned.reduce((sum, link) => sum + link.paths_down, 0);
    const nodes = [...new Set(planned.map(({ node }) => node))].sort(compare).join(", ");
    return n > 0 ? t("san.maintenance-paths", { n, nodes }) : "";
  }

  #hasDownPort(link) {
    return [link.host_port, link.array_port].some((id) => this.get(id)?.state === "down");
  }

  get(id) {
    return this.#parts.get(id);
  }

  ofKind(kind) {
    return this.parts.filter((part) => part.kind === kind);
  }

  linksOf(id) {
    return this.#linksByPart.get(id) ?? [];
  }

  /** Return the ID of the fabric that a link crosses, or null for a direct connection. */
  fabricOf(link) {
    return this.get(this.get(link.array_port)?.fabric)?.id ?? this.get(this.get(link.host_port)?.fabric)?.id ?? null;
  }

  /** Return the name of a link's host end. Some iSCSI sessions do not report their host port. */
  hostEnd(link) {
    return t("san.on-node", { name: this.get(link.host_port)?.name ?? t("multipath.port-none"), node: link.node });
  }

  arrayEnd(link) {
    return this.get(link.array_port)?.name ?? t("multipath.port-none");
  }
}
