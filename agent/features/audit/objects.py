"""The objects that each check examines, and their number.

A check that yields `Examined` has counted its objects itself. For the others, the table below derives the number from the reports.
If neither is possible, the number is unknown. It is never taken as zero, because zero is shown as "not applicable".
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from agent.features.audit.check import Check, Examined, NotChecked, Result, Warn
from agent.features.audit.evidence import AuditEvidence
from apply.cells.audit.boot import BootFacts
from apply.cells.audit.paths import PathFacts
from apply.cells.audit.proxmox import ProxmoxFacts
from apply.cells.situations import split_cell
from apply.cells.storage import PROXMOX_PREFIX, VolumeGroupDetail
from store.codes.audit import boot, files, paths, peers, usable
from store.codes.entry import Code
from store.codes.host import LOCAL_FILE_BROKEN
from store.codes.maps import DETACHING, SINGLE_POINT_OF_FAILURE
from store.health.cells import NVME_SUBSYSTEM, STORAGE

NO_WORKING_PATH = "the LUN has no working path"


def _none(evidence: AuditEvidence, node: str) -> int:
    return 0


class Objects(NamedTuple):
    """A kind of object, and the way to find those of one node. The default suits a check that yields `Examined`."""

    noun: str
    number: Callable[[AuditEvidence, str], int | None] = _none
    """Returns their number, or None if it is unknown."""
    luns: Callable[[AuditEvidence, str], Collection[str]] | None = None
    """Returns their WWIDs instead, if they are LUNs. A LUN without a working path is then reported as not checked."""
    are_maps: bool = False
    """Whether a host without multipath-tools cannot have any."""


def _maps(evidence: AuditEvidence, node: str) -> Collection[str]:
    return evidence.mapped[node]


def _shared_maps(evidence: AuditEvidence, node: str) -> Collection[str]:
    return [wwid for wwid in evidence.mapped[node] if evidence.nodes_with_map[wwid] > 1]


def _iscsi_maps(evidence: AuditEvidence, node: str) -> Collection[str]:
    if _is_simulated(evidence, node) and not _sessions(evidence, node):
        return ()
    luns: set[str] = set()
    for situation, wwids in evidence.cells.maps(node).groups.items():
        if any(path.id.startswith("iscsi:") for path in situation.detail.path_list):
            luns.update(wwids)
    return luns


def _shared_luns(evidence: AuditEvidence, node: str) -> Collection[str]:
    others = [name for name in evidence.nodes if name != node]
    subsystems = evidence.cells.cells_of(node, NVME_SUBSYSTEM)
    shared = [nqn for nqn in subsystems if any(evidence.cells.cell(name, NVME_SUBSYSTEM, nqn) for name in others)]
    return [*_shared_maps(evidence, node), *shared]


def _attached_luns(evidence: AuditEvidence, node: str) -> Collection[str]:
    direct = (disk.wwid or disk.dev for disk in evidence.cells.direct_disks(node).disks)
    return {*evidence.mapped[node], *evidence.cells.cells_of(node, NVME_SUBSYSTEM), *direct}


def _needed_luns(evidence: AuditEvidence, node: str) -> Collection[str]:
    expected = evidence.config.expected if evidence.config is not None else {}
    luns = {wwid for wwid, expectation in expected.items() if node in expectation.nodes}
    for name, cell in evidence.cells.cells_of(node, STORAGE).items():
        if name.startswith(PROXMOX_PREFIX):
            luns.update(cell.read(VolumeGroupDetail).luns)
    return luns


def _proxmox_storages(evidence: AuditEvidence, node: str) -> int | None:
    facts, error = evidence.reading(node, ProxmoxFacts)
    return None if facts is None or error else len(facts.storages)


def _proxmox_groups(evidence: AuditEvidence, node: str) -> int | None:
    facts, error = evidence.reading(node, ProxmoxFacts)
    return None if facts is None or error else sum(storage.type == "lvm" for storage in facts.storages)


def _boot_facts(evidence: AuditEvidence, node: str) -> BootFacts:
    return evidence.reading(node, BootFacts).facts or BootFacts()


def _daemons(evidence: AuditEvidence, node: str) -> int:
    return len(_boot_facts(evidence, node).daemons)


def _records(evidence: AuditEvidence, node: str) -> int:
    return sum(len(logins.targets) for logins in _boot_facts(evidence, node).logins)


def _sessions(evidence: AuditEvidence, node: str) -> int:
    return sum(len(logins.targets) for logins in _boot_facts(evidence, node).logins if logins.has_session)


def _initiators(evidence: AuditEvidence, node: str) -> int:
    facts = _boot_facts(evidence, node)
    return int(bool(_sessions(evidence, node) or (facts.platform and facts.initiator)))


def _path_facts(evidence: AuditEvidence, node: str) -> PathFacts:
    return evidence.reading(node, PathFacts).facts or PathFacts()


def _is_simulated(evidence: AuditEvidence, node: str) -> bool:
    return _path_facts(evidence, node).simulated


def _iscsi_links(evidence: AuditEvidence, node: str) -> int:
    return len(_path_facts(evidence, node).links)


def _links_with_counters(evidence: AuditEvidence, node: str) -> int:
    ports = () if _is_simulated(evidence, node) else evidence.cells.port_facts(node).host_ports
    return _iscsi_links(evidence, node) + sum(port.id.startswith("fc:") for port in ports)


MAPS = Objects("map", luns=_maps, are_maps=True)
SHARED_MAPS = Objects("map", luns=_shared_maps, are_maps=True)
HOSTS = Objects("host")

OBJECTS: Mapping[Code, Objects] = {
    peers.NEEDED_LUN_MISSING: Objects("LUN attachment", luns=_needed_luns),
    peers.NODE_WITHOUT_AGENT: Objects("storage", _proxmox_storages),
    peers.PATHS_WITHOUT_MAP: SHARED_MAPS,
    peers.PATH_COUNTS_DIFFER: Objects("LUN attachment", luns=_shared_luns),
    peers.ALUA_IGNORED: MAPS,
    peers.MIXED_PATH_GROUP: MAPS,
    peers.PATH_GROUPS_DIFFER: SHARED_MAPS,
    peers.MAP_SETTINGS_DIFFER: SHARED_MAPS,
    LOCAL_FILE_BROKEN: HOSTS,
    files.SETTING_MISSES_LUN: HOSTS,
    files.FOREIGN_DISK_CLAIMED: MAPS,
    files.NAME_WITHOUT_MAP: Objects("name"),
    boot.SERVICE_NOT_ENABLED: Objects("service", _daemons),
    boot.SESSION_NOT_PERSISTENT: Objects("session", _sessions),
    boot.RECORD_WITHOUT_SESSION: Objects("record", _records),
    boot.INITIATOR_NAME_CHANGED: Objects("initiator name", _initiators),
    boot.MAP_NOT_PERSISTENT: MAPS,
    boot.GUEST_VG_ACTIVE: MAPS,
    boot.PROXMOX_AUTOACTIVATION: Objects("volume group", _proxmox_groups),
    boot.SINGLE_INTERFACE: Objects("map", luns=_iscsi_maps, are_maps=True),
    boot.OUTAGE_TOLERANCE: MAPS,
    paths.LARGE_FRAMES_LOST: Objects("link", _iscsi_links),
    paths.MTU_DIFFERS: Objects("link", _iscsi_links),
    paths.LINK_ERRORS_GROWING: Objects("link", _links_with_counters),
    usable.IO_FAILING: MAPS,
    usable.FILE_SYSTEM_ERRORS: MAPS,
    SINGLE_POINT_OF_FAILURE: Objects("LUN attachment", luns=_attached_luns),
    files.HOST_PROBLEM: HOSTS,
}
"""The objects of each check. An object that several nodes have counts once for each node."""
_UNDECLARED = Objects("object", lambda evidence, node: None)


def objects_of(check: Check) -> Objects:
    """Return the kind of a check's objects."""
    return OBJECTS.get(check.code, _UNDECLARED)


def unjudged_luns(check: Check, evidence: AuditEvidence, results: Sequence[Result]) -> Iterator[NotChecked]:
    """Yield the LUNs for which the check must not pass, although its `results` do not mention them."""
    luns_of = objects_of(check).luns
    if luns_of is None:
        return
    for node in evidence.nodes:
        unusable = list(_unusable_luns(evidence, node))
        if not unusable:
            continue
        mentioned = {lun for result in results if isinstance(result, Warn | NotChecked) and result.node == node for lun in result.luns}
        remaining = set(luns_of(evidence, node)) - mentioned
        for reason, luns in unusable:
            if affected := remaining.intersection(luns):
                yield NotChecked(node, reason, affected)


def _unusable_luns(evidence: AuditEvidence, node: str) -> Iterator[tuple[str, Sequence[str]]]:
    subsystems = [(split_cell(cell).situation, [nqn]) for nqn, cell in evidence.cells.cells_of(node, NVME_SUBSYSTEM).items()]
    for situation, luns in (*evidence.cells.maps(node).groups.items(), *subsystems):
        state, has_path = situation.fields.state, situation.detail.paths["usable"] > 0
        if DETACHING in situation.fields.reasons or state == "missing":
            continue
        if state == "unknown" or (state == "pending" and not has_path):
            yield f"the state of the map is {state}", luns
        elif not has_path:
            yield NO_WORKING_PATH, luns


def count_examined(check: Check, evidence: AuditEvidence, results: Sequence[Result], unchecked_nodes: Collection[str]) -> int | None:
    """Return the number of objects that a check has judged, or None if it is unknown."""
    counts = [result for result in results if isinstance(result, Examined)]
    if counts:
        return sum(count.objects for count in counts if count.node not in unchecked_nodes)
    gaps = [result for result in results if isinstance(result, NotChecked)]
    # A gap that names no LUN may concern any of the node's objects.
    excluded = {*unchecked_nodes, *(gap.node for gap in gaps if not gap.luns)}
    objects, total = objects_of(check), 0
    for node in evidence.nodes:
        if node in excluded:
            continue
        if objects.luns is None:
            count = objects.number(evidence, node)
        elif node in evidence.map_gaps and not evidence.lacks_tools(node):
            count = None
        else:
            count = len(set(objects.luns(evidence, node)).difference(*(gap.luns for gap in gaps if gap.node == node)))
        if count is None:
            return None
        total += count
    return total
