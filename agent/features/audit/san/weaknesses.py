"""The single points of failure: parts that carry all expected paths of a LUN on a node, whatever the state of these paths."""

import hashlib
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from functools import partial
from typing import NamedTuple

from agent.cluster.san.caveats import Caveat, caveat
from agent.cluster.san.checks.takeover import active_links, has_active_and_standby, stays_on_standby
from agent.cluster.san.graph import San
from agent.cluster.san.parts import KIND_ORDER, Link, Part, PartKind
from agent.cluster.san.paths import UP_STATES, Group, LunAccess, SanNode
from agent.features.audit.model import steps
from apply.host.identity.transports import Medium
from store.codes.entry import MaybeCode
from store.document import ACCEPTED_PREFIX, Options
from store.errors import abbreviate_list, amount, list_nodes

_AUDITED_KINDS = (PartKind.HOST_PORT, PartKind.ARRAY_PORT, PartKind.ADAPTER, PartKind.CONTROLLER, PartKind.FABRIC)
_MAX_STORED_MESSAGE_CHARS = 400
_WIDE_KINDS = (PartKind.CONTROLLER, PartKind.FABRIC)


class Weakness(NamedTuple):
    """Parts whose loss would cost the same nodes the same LUNs, from narrow to wide.

    `parts` is empty if the evidence names no part. `unlike_peers` are the nodes that depend on one controller or fabric
    while another node does not. The `id` changes with the nodes, but not with the LUNs, so an acceptance survives a new LUN.
    """

    id: str
    parts: tuple[Part, ...]
    nodes: tuple[str, ...]
    luns: frozenset[str]
    is_warning: bool
    unlike_peers: tuple[str, ...]
    message: str
    code: MaybeCode = ""
    """The warning of the LUNs that this entry stands for, if any (`agent.features.audit.san.setups`)."""
    remedy: str = ""
    former_id: str = ""
    """The ID under which earlier versions stored an acceptance, if it differs."""
    without_map: bool = False
    """Whether all affected LUNs are used through a path device."""

    @property
    def keys(self) -> list[str]:
        """The keys that may store an acceptance."""
        return [ACCEPTED_PREFIX + name for name in (self.id, self.former_id) if name]

    def acceptance(self, reason: str) -> dict[str, str]:
        """Return the value that accepts this weakness as it is now."""
        return {"reason": reason, "message": self.message[:_MAX_STORED_MESSAGE_CHARS], "covers": " ".join(sorted(self._extent()))}

    def accepted_reason(self, stored: Mapping[str, Options]) -> str | None:
        """Return the reason of the acceptance, or None if there is none or the weakness has grown since."""
        for key in self.keys:
            value = stored.get(key)
            # An acceptance by an earlier version does not say what it covers.
            if value is not None and ("covers" not in value or self._extent() <= set(value["covers"].split())):
                return value.get("reason", "")
        return None

    def _extent(self) -> set[str]:
        """Return what can get worse under the same ID: the kinds of part, and whether other nodes are better off."""
        kinds = {part.kind.value for part in self.parts if part.kind is not PartKind.ADAPTER}
        return kinds | {"unlike-peers"} if self.unlike_peers else kinds


class Audit(NamedTuple):
    """The weaknesses, warnings first, and what could not be checked."""

    weaknesses: tuple[Weakness, ...]
    gaps: tuple[Caveat, ...]

    @property
    def not_checked(self) -> tuple[str, ...]:
        """The phrases of the gaps."""
        return tuple(gap.why for gap in self.gaps)


class _Use(NamedTuple):
    """A group of LUNs on one node, with its links and the parts that all of them pass through."""

    node: SanNode
    group: Group
    links: frozenset[Link]
    single_points: frozenset[str]


class _Peers:
    """The comparison of nodes for one kind of part. It is indexed by node and by array, because each LUN may have its own ports."""

    def __init__(self, san: San, kind: PartKind, uses: Sequence[_Use]) -> None:
        self._san = san
        self._luns: dict[str, set[str]] = defaultdict(set)
        self._redundant_luns: dict[str, set[str]] = defaultdict(set)
        """By node: the LUNs that it reaches through several parts."""
        self._redundant_nodes: dict[str, set[str]] = defaultdict(set)
        self._dependent_nodes: dict[str, set[str]] = defaultdict(set)
        """By array: the nodes that reach one of its LUNs through a single part."""
        for use in filter(_is_comparable, uses):
            name = use.node.name
            self._luns[name] |= use.group.luns
            parts = self._part_ids(use, kind)
            if not parts.isdisjoint(use.single_points):
                for array in self._part_ids(use, PartKind.ARRAY):
                    self._dependent_nodes[array].add(name)
            elif len(parts) > 1:
                self._redundant_luns[name] |= use.group.luns
                for array in self._part_ids(use, PartKind.ARRAY):
                    self._redundant_nodes[array].add(name)

    def worse_off(self, dependents: Sequence[_Use]) -> set[str]:
        """Return the nodes that depend on one part, although a peer is known to have several."""
        return {use.node.name for use in dependents if _is_comparable(use) and self._has_better_peer(use)}

    def _has_better_peer(self, use: _Use) -> bool:
        """Compare with the other nodes' uses of the same LUNs or, if no other node has them, of the same array."""
        luns = use.group.luns
        if peers := [name for name, theirs in self._luns.items() if name != use.node.name and not luns.isdisjoint(theirs)]:
            return any(not luns.isdisjoint(self._redundant_luns[name]) for name in peers)
        # A node that has the same weakness on that array, as with a boot LUN of its own, is no example of a better design.
        return any(self._redundant_nodes[array] - self._dependent_nodes[array] for array in self._part_ids(use, PartKind.ARRAY))

    def _part_ids(self, use: _Use, kind: PartKind) -> set[str]:
        return {part.id for link in use.links for part in self._san.parts_of(link, kind)}


def audit(san: San) -> Audit:
    """Find the single points of failure. An unreachable node counts with its last report, because cabling rarely changes."""
    uses = [_use(san, node, group) for node in san.nodes.values() if not node.left for group in _san_groups(san, node)]
    dependents: dict[str, list[int]] = defaultdict(list)
    for index, use in enumerate(uses):
        for part_id in use.single_points:
            dependents[part_id].append(index)
    parts_by_cost: dict[tuple[int, ...], list[Part]] = defaultdict(list)
    for part_id, indices in dependents.items():
        parts_by_cost[tuple(indices)].append(san.by_id[part_id])
    kinds = {san.by_id[part_id].kind for part_id in dependents}
    peers = {kind: _Peers(san, kind, uses) for kind in kinds}
    node_count = sum(not node.left for node in san.nodes.values())
    weaknesses = [_weakness(parts, [uses[index] for index in indices], peers, node_count) for indices, parts in parts_by_cost.items()]
    weaknesses += _single_controllers(san, uses)
    weaknesses += _without_takeover(san, uses)
    weaknesses += _contradictions(san)
    weaknesses.sort(key=lambda item: (not item.unlike_peers, not item.is_warning, item.nodes, item.id))
    return Audit(tuple(weaknesses), tuple(_not_checked(san, uses)))


def _san_groups(san: San, node: SanNode) -> Iterator[Group]:
    """Yield the node's groups that have paths, without its local disks."""
    local = {lun.wwid for lun in node.ports.local_luns or ()}
    for pattern, luns in node.groups:
        if not pattern.paths or luns <= local:
            continue
        link = Link(node.name, pattern.paths[0].host_port, pattern.paths[0].array_port)
        if pattern.attachment is LunAccess.DIRECT and link.medium is Medium.SAS:
            # Without a map on its link, this is a local disk. If it has a second path, `path-used-directly` reports it.
            has_maps = any(other.pattern.attachment is not LunAccess.DIRECT for other in san.links[link].groups)
            if not has_maps:
                continue
        yield Group(pattern, luns - local)


def _use(san: San, node: SanNode, group: Group) -> _Use:
    links = frozenset(Link(node.name, path.host_port, path.array_port) for path in group.pattern.paths)
    may_have_more_paths = group.pattern.truncated or group.pattern.lacks_dropped or group.pattern.is_new
    if may_have_more_paths:  # an unlisted path may avoid any part
        return _Use(node, group, links, frozenset())
    return _Use(node, group, links, _common_parts(san, links))


def _common_parts(san: San, links: Iterable[Link]) -> frozenset[str]:
    parts = [{part.id for part in san.parts_of(link) if part.kind in _AUDITED_KINDS} for link in links]
    return frozenset(set.intersection(*parts))


def _without_takeover(san: San, uses: Sequence[_Use]) -> Iterator[Weakness]:
    """Yield the nodes that reach an active NVMe gateway through one part. The ID names no part, because the gateways can swap roles."""
    parts: dict[str, set[Part]] = defaultdict(set)
    luns: dict[str, set[str]] = defaultdict(set)
    for node, group, _, single_points in uses:
        if group.pattern.truncated or not has_active_and_standby(group.pattern):
            continue
        for part_id in _common_parts(san, active_links(node.name, group.pattern)) - single_points:
            if stays_on_standby(san, group, [san.by_id[part_id]]):
                parts[node.name].add(san.by_id[part_id])
                luns[node.name] |= group.luns
    for name, found in parts.items():
        ordered = tuple(sorted(found, key=lambda part: (KIND_ORDER[part.kind], part.id)))
        titles = ", and on ".join(part.title for part in reversed(ordered))
        message = f"{name} depends on {titles} for {amount(len(luns[name]), 'LUN')}, "
        message += "because standby paths serve I/O only if the active gateway stops"
        is_warning = any(part.kind is not PartKind.ADAPTER for part in ordered)
        yield Weakness(identify("standby", [name]), ordered, (name,), frozenset(luns[name]), is_warning, (), message)


def _weakness(parts: list[Part], dependents: Sequence[_Use], peers: Mapping[PartKind, _Peers], node_count: int) -> Weakness:
    parts.sort(key=lambda part: (KIND_ORDER[part.kind], part.id))
    nodes = tuple(sorted({use.node.name for use in dependents}))
    luns = frozenset().union(*(use.group.luns for use in dependents))
    unlike = {kind: peers[kind].worse_off(dependents) for kind in {part.kind for part in parts}}
    unlike_peers = tuple(sorted(set().union(*(names for kind, names in unlike.items() if kind in _WIDE_KINDS))))
    is_warning = bool(unlike_peers) or any(unlike[part.kind] and not _is_minor(part) for part in parts)
    subject = f"{list_nodes(nodes, node_count, 6)} {'depends' if len(nodes) == 1 else 'depend'}"
    message = f"{subject} on {', and on '.join(part.title for part in reversed(parts))} for {amount(len(luns), 'LUN')}"
    if any(unlike.values()):
        message += ", while other nodes have an alternative"
    without_map = all(use.group.pattern.attachment is LunAccess.DIRECT for use in dependents)
    if without_map:
        message += " (used without a multipath map)"
        is_warning = True
    weakness = Weakness(
        identify(parts[-1].id, nodes), tuple(parts), nodes, luns, is_warning, unlike_peers, message, without_map=without_map
    )
    former = _former_subject(parts)
    return weakness._replace(former_id=identify(former, nodes)) if former else weakness


def _former_subject(parts: Sequence[Part]) -> str:
    """Return the widest part's ID in the versions that knew no SAS adapters and did not tell arrays apart, or "" if it was the same."""
    widest = parts[-1]
    if widest.kind is PartKind.ADAPTER and len(parts) > 1 and {link.medium for link in widest.links} == {Medium.SAS}:
        return parts[-2].id
    return widest.id.rpartition("@")[0] if widest.kind is PartKind.CONTROLLER else ""


def _is_minor(part: Part) -> bool:
    """Return whether the part is one card or one IP network, which many sound designs depend on."""
    return part.kind is PartKind.ADAPTER or (part.kind is PartKind.FABRIC and {link.medium for link in part.links} == {Medium.IP})


def _is_comparable(use: _Use) -> bool:
    """Return whether the paths are those that the node should have. A booting node still lacks some, and a disk without a map has one."""
    pattern = use.group.pattern
    is_complete = not (pattern.lacks_dropped or pattern.is_new)
    return (pattern.known or pattern.was_known) and is_complete and pattern.attachment is not LunAccess.DIRECT


def _contradictions(san: San) -> Iterator[Weakness]:
    for contradiction in san.contradictions:
        ports = [san.by_id[port] for port in contradiction.ports if port in san.by_id]
        nodes = tuple(sorted({link.node for port in ports for link in port.links}))
        luns = frozenset().union(*map(san.luns_of, ports))
        yield Weakness(
            identify("labels", [contradiction.id]), (), nodes, luns, True, (), contradiction.message, remedy=contradiction.remedy
        )


def _single_controllers(san: San, uses: Sequence[_Use]) -> Iterator[Weakness]:
    """Yield the nodes whose own reports show one controller while a peer's show two, where the controllers are unknown or in doubt."""
    doubted_ports = frozenset().union(*(contradiction.ports for contradiction in san.contradictions))
    doubted, unknown = [], []
    for use in uses:
        controllers = {san.controller_of(link.array_port)[0] for link in use.links}
        if any(link.array_port in doubted_ports for link in use.links):
            doubted.append(use)
        elif "" in controllers and len(controllers) <= 2:
            unknown.append(use)
    by_priority = _uniform_unlike_peers([*unknown, *doubted], uses, _priorities)
    by_ports = _uniform_unlike_peers(doubted, uses, partial(_apparent_controllers, san))
    for name in sorted({*by_priority, *by_ports}):
        luns = frozenset({*by_priority.get(name, ()), *by_ports.get(name, ())})
        evidence = "one ALUA priority" if name in by_priority else "one port group or one controller's port names"
        message = (
            f"{name} probably depends on one controller for {amount(len(luns), 'LUN')}: "
            f"all its paths have {evidence}, while those of other nodes have two"
        )
        yield Weakness(identify("priority", [name]), (), (name,), luns, True, (name,), message)


def _apparent_controllers(san: San, use: _Use) -> Set[object]:
    """Return the controllers by the names of the ports, or else their port groups, or none if one is unknown. Labels are ignored."""
    profiles = [san.arrays.profile(link.array_port) for link in use.links]
    if all(profile.origin is not None and profile.origin.controller for profile in profiles):
        return {profile.origin for profile in profiles}
    groups = {profile.port_group for profile in profiles}
    return set() if None in groups else groups


def _uniform_unlike_peers(candidates: Sequence[_Use], uses: Sequence[_Use], values: Callable[[_Use], Set[object]]) -> dict[str, set[str]]:
    """Return, by node, the LUNs whose paths have one of the `values` in the candidates, and several on another node."""
    uniform = [use for use in candidates if _is_comparable(use) and not use.group.pattern.truncated and len(values(use)) == 1]
    if not uniform:
        return {}
    ports_of_peers: dict[str, set[str]] = defaultdict(set)
    for use in uses:
        if _is_comparable(use) and len(values(use)) > 1:
            ports = {link.array_port for link in use.links}
            for lun in use.group.luns:
                ports_of_peers[lun] |= ports
    luns_by_node: dict[str, set[str]] = defaultdict(set)
    for use in uniform:
        ports = {link.array_port for link in use.links}
        for lun in use.group.luns:
            # A peer that sees two values on the same ports was only polled at another moment of a failover.
            if lun in ports_of_peers and not ports_of_peers[lun] <= ports:
                luns_by_node[use.node.name].add(lun)
    return luns_by_node


def _priorities(use: _Use) -> set[int]:
    """Return the priorities of the paths, or none if one is unknown. A path that is down has no priority."""
    paths = use.group.pattern.paths
    return {path.priority for path in paths} if all(path.state in UP_STATES and path.priority for path in paths) else set()


def identify(subject: str, details: Iterable[str]) -> str:
    """Return the ID of an entry. Acceptances are stored under it, so the result must never change."""
    return hashlib.sha256("\n".join([subject, *details]).encode()).hexdigest()[:8]


def _not_checked(san: San, uses: Sequence[_Use]) -> Iterator[Caveat]:
    """Yield a phrase for each place where a single point of failure could be hidden."""
    yield from _unknown_controllers(san, uses)
    yield from _unknown_parts_of_paths(san, uses)
    yield from _incomplete_reports(san)


def _unknown_controllers(san: San, uses: Sequence[_Use]) -> Iterator[Caveat]:
    audited = {link for use in uses for link in use.links}
    for part in san.parts:
        if part.kind is PartKind.ARRAY and not part.links.isdisjoint(audited):
            ports = sorted({link.array_port for link in part.links if not san.controller_of(link.array_port)[0]})
            if names := [san.by_id[port].name for port in ports]:
                why = "the controllers of {part}: the controller is unknown for {ports}"
                yield caveat("controller-unknown", why, steps.LABEL_CONTROLLERS, part=part.title, ports=abbreviate_list(names, 4))


def _unknown_parts_of_paths(san: San, uses: Sequence[_Use]) -> Iterator[Caveat]:
    without: dict[tuple[str, str], set[str]] = defaultdict(set)
    for use in uses:
        if use.group.pattern.truncated:
            without["LUNs with more paths than a report can list on", steps.FEWER_PORTS].add(use.node.name)
        if use.group.pattern.lacks_dropped:
            without["LUNs with a path device outside their map on", steps.ADD_PATHS].add(use.node.name)
        if use.group.pattern.is_new and _common_parts(san, use.links):
            without["new LUNs whose paths may still be arriving on", steps.WAIT].add(use.node.name)
        for link in use.links:
            if link not in san.links:
                without["paths of unknown origin on", steps.TRACE_PATHS].add(link.node)
                continue
            if link.host_port and not san.parts_of(link, PartKind.ADAPTER):
                without["adapters that are unknown on", steps.CHECK_CARDS].add(link.node)
            if link.may_have_fabric and not san.parts_of(link, PartKind.FABRIC):
                without["fabrics that are unknown on", steps.LABEL_FABRICS].add(link.node)
    for (what, step), names in sorted(without.items()):
        yield caveat("paths-unknown", what + " {nodes}", step, nodes=abbreviate_list(sorted(names), 6))


def _incomplete_reports(san: San) -> Iterator[Caveat]:
    for node in san.nodes.values():
        if not node.fresh and not node.left:
            yield caveat("node-unreachable", "the current paths of {node}, which is unreachable", steps.START_NODE, node=node.name)
        elif node.fresh:
            for gap in node.gaps:
                yield caveat("report-incomplete", "some LUNs of {node}, which " + gap, steps.OF_GAPS[gap], node=node.name)
            if not all(group.pattern.known for group in node.groups):
                yield caveat("paths-unknown", "some LUNs of {node}, whose paths are unknown", steps.WAIT_FOR_STATE, node=node.name)
