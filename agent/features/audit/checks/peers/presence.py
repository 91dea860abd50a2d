"""The checks that each node has the LUNs, the maps and the paths that the other nodes have."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from agent.cluster.diagnosis.no_map import explain_no_map
from agent.cluster.view.queries.unmapped_luns import UnmappedLuns
from agent.features.audit.checks.core.results import NEEDS_CLUSTER
from agent.features.audit.checks.peers.compare import count_examined, has_map, shared_luns, situations, unchecked_maps, values_by_node
from agent.features.audit.checks.peers.namespaces import MAP_IT, UNMASK, absent_paths, missing_namespaces, subsystems_of
from agent.features.audit.model import steps
from agent.features.audit.model.check import Examined, NotChecked, Note, Result, Warn, about
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.guests import Guests
from apply.cells.multipath_map import MapDetail
from apply.cells.situations import Situation, split_cell
from apply.cells.storage import PROXMOX_PREFIX, VolumeGroupDetail
from apply.options.wwid import is_namespace_wwid
from store.codes.maps import BLACKLISTED, NOT_VISIBLE
from store.codes.storages import PROXMOX_LUN_LOST
from store.health.cells import NVME_SUBSYSTEM, STORAGE

_NO_MAP = "the LUN has no map on this node"
_NO_FAILOVER = "the LUN has several paths but no map, so it has no failover on this node"
_CONNECT = "Compare the nodes' controllers with `nvme list-subsys`, connect the missing one, and store it for the next boot"
_NEEDED_NAMESPACE = (
    f"Connect the node to the subsystem, and {MAP_IT}. If the node does not need the namespace, restrict the storage to the other nodes"
)
_OPENSTACK_GUEST = re.compile(r"instance-[0-9a-f]{8}")


class _Paths(NamedTuple):
    """The paths of a map. `cabled` includes lost paths, which are a failure and not a weakness of the setup."""

    cabled: int
    visible: int
    accepted: bool
    in_use: bool
    is_masked: bool = False
    """Whether a connected controller does not present the namespace. Otherwise the warning of its subsystem covers a namespace."""


def missing_luns(evidence: AuditEvidence) -> Iterator[Result]:
    """Find the LUNs that a storage, the configuration or a user of a namespace needs on a node that does not have them."""
    yield from unchecked_maps(evidence)
    reported: set[tuple[str, str]] = set()
    wanted: dict[str, set[str]] = defaultdict(set)
    for node in evidence.nodes:
        for name, cell in evidence.cells.cells_of(node, STORAGE).items():
            if not name.startswith(PROXMOX_PREFIX):
                continue
            storage = f"the Proxmox VE storage {name.removeprefix(PROXMOX_PREFIX)}"
            if PROXMOX_LUN_LOST in cell.reasons:
                luns = cell.read(VolumeGroupDetail).luns
                reported.update((node, wwid) for wwid in luns)
                cure = _NEEDED_NAMESPACE if all(map(is_namespace_wwid, luns)) else ""
                yield Warn(node, f"{storage} is enabled for the node, but its LUN is not usable there", cure, luns=luns, key=name)
            elif cell.state in ("pending", "unknown"):
                yield NotChecked(node, f"the state of {storage} is {cell.state}", settle=steps.WAIT_FOR_STATE)
            else:
                wanted[node].update(cell.read(VolumeGroupDetail).luns)
    for node, situation, luns in situations(evidence):
        wanted[node].update(wwid for wwid in luns if node in _expected_nodes(evidence, wwid))
        if NOT_VISIBLE not in situation.fields.reasons or situation.fields.state != "missing":
            continue
        if needed := [wwid for wwid in luns if node in _expected_nodes(evidence, wwid) and (node, wwid) not in reported]:
            yield Warn(node, "the LUN is expected on the node, but no path leads to it", luns=needed)
            reported.update((node, wwid) for wwid in needed)
    yield from missing_namespaces(evidence, reported)
    yield from (Examined(node, count) for node, count in Counter(node for node, _ in reported).items())
    yield from count_examined(evidence, {node: [lun for lun in luns if (node, lun) not in reported] for node, luns in wanted.items()})


def paths_without_map(evidence: AuditEvidence) -> Iterator[Result]:
    """Find the nodes that see a LUN and have no map for it, although another node has one. Name the other unmapped LUNs."""
    yield from unchecked_maps(evidence)
    columns = values_by_node(evidence, has_map)
    yield from count_examined(evidence, columns)
    mapped, without_map = set[str]().union(*columns.values()), evidence.without_map
    for node in evidence.nodes:
        maps = evidence.cells.maps(node)
        seen: set[str] = set()
        for situation, luns in maps.groups.items():
            has_paths = situation.detail.paths["visible"] or BLACKLISTED in situation.fields.reasons
            if situation.fields.state == "missing" and has_paths:
                seen.update(mapped.intersection(luns))
        unmapped = mapped.difference(maps.cells)
        if unmapped and not evidence.cells.node_facts(node).omits_maps:
            visible = [lun.wwid for lun in evidence.cells.visible_luns(node) if not lun.local and not lun.retired]
            seen.update(without_volumes(evidence, unmapped.intersection(visible)))
            seen.update(unmapped.intersection(disk.wwid for disk in evidence.cells.direct_disks(node).disks if disk.confirmed))
        if (config := evidence.config) is not None and config.hold is not None:
            # A trial adds or removes these LUNs on the other nodes only.
            seen -= (config.model.enabled_wwids | config.held.model.enabled_wwids) - config.for_node(node).model.enabled_wwids
        if affected := _meant_for(evidence, node, seen):
            yield Warn(node, "the node has paths to the LUN but no map, and another node has a map", luns=affected)
            yield Examined(node, len(affected))
        several_paths = {wwid for wwid, paths in without_map.path_counts(node).items() if paths > 1}
        yield from _notes_without_map(node, several_paths, affected, without_map)
        if evidence.config is None and (others := sorted(several_paths.difference(affected))):
            yield NotChecked.of(node, NEEDS_CLUSTER, others)


def _notes_without_map(node: str, several_paths: set[str], warned_of: Sequence[str], without_map: UnmappedLuns) -> Iterator[Note]:
    """Yield why these LUNs have no map. LUNs with one explanation share a note, whose step then has the placeholder WWID."""
    alike: dict[tuple[str, str], list[str]] = defaultdict(list)
    texts = {}
    for wwid in sorted(several_paths.union(warned_of)):
        lun = without_map.lun(wwid, node)
        if lun.group is not None:
            _, why, step = explain_no_map(lun)
            texts[wwid] = f"{_NO_MAP if wwid in warned_of else _NO_FAILOVER}. The reason: {why}", step
        elif wwid not in warned_of:
            texts[wwid] = _NO_FAILOVER, ""
    for wwid, (text, step) in texts.items():
        alike[text.replace(wwid, "WWID"), step.replace(wwid, "WWID")].append(wwid)
    for shared, luns in alike.items():
        text, step = texts[luns[0]] if len(luns) == 1 else shared
        yield Note(node, text, luns, step)


def fewer_paths(evidence: AuditEvidence) -> Iterator[Result]:
    """Find the nodes that have fewer paths to a LUN, an NVMe subsystem or a namespace than another node has."""
    yield from unchecked_maps(evidence, with_native=True)
    compared: dict[str, set[str]] = defaultdict(set)
    columns = values_by_node(evidence, _paths)
    for node in evidence.nodes:
        for name, cell in evidence.cells.cells_of(node, NVME_SUBSYSTEM).items():
            if has_map(situation := split_cell(cell).situation):
                columns[node][name] = _paths(situation)
    for paths, luns in shared_luns(columns):
        for node in paths:
            compared[node].update(luns)
        yield from _path_warnings(evidence, paths, luns)
    for paths, luns in shared_luns({node: _paths_of_namespaces(evidence, node, columns[node]) for node in evidence.nodes}):
        yield from (warning for warning in _path_warnings(evidence, paths, luns) if paths[warning.node].is_masked)
    yield from count_examined(evidence, compared, with_native=True)


def _path_warnings(evidence: AuditEvidence, paths: Mapping[str, _Paths], luns: Sequence[str]) -> Iterator[Warn]:
    most = max(peer.visible for peer in paths.values())
    for node, own in paths.items():
        if own.accepted or own.cabled >= most:
            continue
        better = [peer for peer in paths.values() if peer.visible > own.cabled]
        if all(peer.accepted for peer in better) and 2 * len(better) <= len(paths):
            continue  # an admin has accepted that these few nodes have more paths
        if affected := _meant_for(evidence, node, luns if own.in_use else without_volumes(evidence, luns)):
            is_nvme = all(is_namespace_wwid(name) or evidence.cells.cell(node, NVME_SUBSYSTEM, name) for name in affected)
            cure = UNMASK if own.is_masked else _CONNECT if is_nvme else ""
            noun = "path" if own.cabled == 1 else "paths"
            text = about("the node has {paths} " + noun + ", but another node has {most}", paths=own.cabled, most=most)
            yield Warn(node, text, cure, affected, str(own.cabled))


def _paths_of_namespaces(evidence: AuditEvidence, node: str, of_subsystems: Mapping[str, _Paths]) -> dict[str, _Paths]:
    """Return the paths of each namespace: those of its subsystem, without the controllers that do not present it."""
    by_wwid = {}
    for nqn, subsystem in subsystems_of(evidence, node).items():
        for namespace in subsystem.namespaces or () if nqn in of_subsystems else ():
            paths, absent = of_subsystems[nqn], absent_paths(subsystem, namespace)
            by_wwid[namespace.wwid] = paths._replace(cabled=paths.cabled - absent, visible=paths.visible - absent, is_masked=absent > 0)
    by_wwid.pop("", None)
    return by_wwid


def _paths(situation: Situation) -> _Paths:
    detail = situation.detail
    visible = detail.paths["visible"]
    return _Paths(max(visible, len(detail.baseline)), visible, detail.acked is not None, bool(situation.fields.in_use))


def _expected_nodes(evidence: AuditEvidence, wwid: str) -> frozenset[str]:
    expected = evidence.config.expected.get(wwid) if evidence.config is not None else None
    return expected.nodes if expected is not None else frozenset()


def _meant_for(evidence: AuditEvidence, node: str, luns: Iterable[str]) -> list[str]:
    """Return the LUNs that the configuration does not restrict to other nodes."""
    return [wwid for wwid in sorted(luns) if node in (_expected_nodes(evidence, wwid) or (node,))]


def without_volumes(evidence: AuditEvidence, luns: Iterable[str]) -> set[str]:
    """Return the LUNs that no node uses for Kubernetes or OpenStack. The other nodes may be attaching or detaching such a volume."""
    remaining = set(luns)
    unexamined = set(remaining)
    for node, situation, wwids in situations(evidence):
        if not unexamined or not situation.fields.in_use:
            continue
        cells = evidence.cells.maps(node).cells
        for wwid in unexamined.intersection(wwids):
            unexamined.remove(wwid)
            detail = cells[wwid].read(MapDetail)
            if is_orchestrated(detail.used_by or (), detail.guests or None):
                remaining.remove(wwid)
    return remaining


def is_orchestrated(users: Iterable[str], guests: Guests | None) -> bool:
    """Return whether the users and guests of a LUN show that it is a volume of Kubernetes or OpenStack."""
    if any("/kubelet/" in user for user in users):
        return True
    running = guests.running if guests else ()
    return any(_OPENSTACK_GUEST.fullmatch(guest.name or "") for guest in running or ())
