"""The check that a LUN does not depend on one controller.

It needs no other node, so it also works on a single host and if all nodes are alike. Where the controllers are unknown, it compares the
LUNs of one node. The SAN's audit compares one LUN between the nodes.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Set

from agent.cluster.san.arrays.controllers import Controller, assign
from agent.cluster.san.arrays.identity import Array, Arrays
from agent.cluster.san.parts import Link, PartKind
from agent.cluster.san.paths import InUse, SanNode
from agent.cluster.san.ports import path_ends
from agent.cluster.view.queries.retired_luns import retired_luns_on
from agent.features.audit.checks.paths import identify_arrays
from agent.features.audit.checks.peers.compare import is_working, unchecked_maps, up_priorities
from agent.features.audit.checks.peers.presence import without_volumes
from agent.features.audit.checks.san_report import audit_of
from agent.features.audit.model import steps
from agent.features.audit.model.check import Examined, NotChecked, Result, Warn
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.situations import Situation
from apply.health.maps.priorities import NON_OPTIMIZED, OPTIMIZED

_UNKNOWN = "other LUNs use further ports of the array, whose controllers are unknown"
_Ports = frozenset[str]


def single_controllers(evidence: AuditEvidence) -> Iterator[Result]:
    """Find the LUNs whose paths lead to one controller."""
    yield from unchecked_maps(evidence)
    compared = list(_unlike_other_luns(evidence))
    yield from compared
    reported = {(result.node, lun) for result in compared if isinstance(result, Warn) for lun in result.luns}
    yield from _on_a_known_controller(evidence, reported)


def _on_a_known_controller(evidence: AuditEvidence, reported: Set[tuple[str, str]]) -> Iterator[Warn]:
    """Yield the dependences on a controller that the SAN's audit only notes, because no other node is better off."""
    for weakness in audit_of(evidence.san).weaknesses:
        kinds = {part.kind for part in weakness.parts}
        # A LUN with one path or one array port has a warning of its own.
        if weakness.is_warning or PartKind.CONTROLLER not in kinds or PartKind.ARRAY_PORT in kinds:
            continue
        links = frozenset().union(*(part.links for part in weakness.parts if part.kind is PartKind.CONTROLLER))
        for node in evidence.san_nodes:
            if luns := {lun for lun in _luns_within(evidence, node, links) & weakness.luns if (node.name, lun) not in reported}:
                yield Warn(node.name, "all paths lead to one controller", luns=sorted(luns))


def _luns_within(evidence: AuditEvidence, node: SanNode, links: Set[Link]) -> set[str]:
    """Return the node's LUNs that have no path outside these links, without those that another node may be attaching or detaching."""
    found: set[str] = set()
    for pattern, luns in node.groups:
        if all(Link(node.name, path.host_port, path.array_port) in links for path in pattern.paths):
            found |= luns if pattern.in_use is InUse.YES else without_volumes(evidence, luns)
    return found


def _unlike_other_luns(evidence: AuditEvidence) -> Iterator[Result]:
    """Find the LUNs whose paths lead to one controller or ALUA port group, while another LUN of the array has two."""
    arrays = identify_arrays(evidence)
    controllers = assign(arrays, evidence.config.port_labels if evidence.config is not None else {}).controllers
    configured = set(evidence.config.monitored.luns) if evidence.config is not None else set()
    for node in evidence.nodes:
        local = {lun.wwid for lun in evidence.cells.port_facts(node).local_luns or ()}
        ignored = local | (retired_luns_on(evidence.cells, node) - configured)
        groups = {situation: luns for situation, luns in evidence.cells.maps(node).groups.items() if is_working(situation)}
        ports = {situation: _array_ports(situation) for situation in groups}
        by_array: dict[Array, set[_Ports]] = defaultdict(set)
        for used in set(ports.values()):
            for array in map(arrays.of, used):
                by_array[array].add(used & array.ports)
        for situation, wwids in groups.items():
            luns, own = [wwid for wwid in wwids if wwid not in ignored], ports[situation]
            if not luns or not own:
                continue
            if len(situation.detail.path_list) < situation.detail.paths["visible"]:
                yield NotChecked(node, "the LUN has more paths than a report can list", luns, settle=steps.FEWER_PORTS)
                continue
            priorities = up_priorities(situation)
            is_redundant = bool(priorities & OPTIMIZED and priorities & NON_OPTIMIZED) or len(set(map(arrays.of, own))) > 1
            is_accepted = situation.detail.acked is not None
            fault = "" if is_redundant or is_accepted else _compare(own, by_array[arrays.of(min(own))], arrays, controllers)
            if fault == _UNKNOWN:
                yield NotChecked(node, fault, luns, settle=steps.LABEL_CONTROLLERS)
                continue
            yield Examined(node, len(luns))
            if fault and (affected := luns if situation.fields.in_use else sorted(without_volumes(evidence, luns))):
                yield Warn(node, fault, luns=affected)


def _array_ports(situation: Situation) -> _Ports:
    """Return the ports of a map's paths. Lost paths count, because they are a failure and not a weakness of the setup."""
    paths = [*(path.id for path in situation.detail.path_list), *situation.detail.baseline]
    return frozenset(path_ends(path)[1] for path in paths) - {""}


def _compare(own: _Ports, others: Collection[_Ports], arrays: Arrays, controllers: Mapping[str, Controller]) -> str:
    """Return the evidence for a warning, `_UNKNOWN`, or an empty string if no other LUN of the array is better off."""

    def known_controllers(ports: _Ports) -> set[str]:
        return {controllers[port].name for port in ports if port in controllers}

    def port_groups(ports: _Ports) -> set[int | None]:
        return {arrays.profile(port).port_group for port in ports}

    def node_names(ports: _Ports) -> set[str]:
        return {arrays.profile(port).node_name for port in ports}

    is_known = all(port in controllers for port in own)
    own_groups = port_groups(own)
    if len(known_controllers(own)) > 1 or (not is_known and len(own_groups - {None}) > 1):
        return ""
    verdict = ""
    for other in sorted(others, key=sorted):
        if len(other) < 2 or other <= own:
            continue
        if is_known and len(known_controllers(other)) > 1:
            return "all paths lead to one controller, while other LUNs of the array have paths to two"
        if is_known and all(port in controllers for port in other):
            continue
        groups = port_groups(other)
        if None in own_groups or len(own_groups) > 1 or None in groups:
            verdict = _UNKNOWN
        elif len(groups) > 1:
            # Each array of a stretched pair may have one port group for both of its controllers, and has a name of its own.
            may_be_stretched = len(own) > 1 and len(node_names(own)) == 1 and len(node_names(other) - {""}) > 1
            if is_known or not may_be_stretched:
                return "all paths lead to one ALUA port group, while other LUNs of the array have paths to two"
            verdict = _UNKNOWN
    return verdict
