"""The kind of object that each check examines, and the LUNs for which it must not pass.

Each check counts its objects itself, with `Examined`. A check that has passed without any is shown as "not applicable".
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from agent.cluster.san.checks.dependence import Doubt
from agent.features.audit.model import steps
from agent.features.audit.model.check import Check, NotChecked, Result, Warn
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.situations import split_cell
from apply.host.identity.transports import is_in_session
from store.codes.audit import boot, failover, files, mounts, paths, peers, usable
from store.codes.entry import Code
from store.codes.host import LOCAL_FILE_BROKEN
from store.codes.maps import DETACHING, SINGLE_POINT_OF_FAILURE
from store.health.cells import NVME_SUBSYSTEM

NO_WORKING_PATH = "the LUN has no working path"


class Objects(NamedTuple):
    """A kind of object."""

    noun: str
    luns: Callable[[AuditEvidence, str], Collection[str]] | None = None
    """Returns the LUNs of a node that the check is about. Those without a working path are reported as not checked."""
    are_maps: bool = False
    """Whether a host without multipath-tools cannot have any."""


def _maps(evidence: AuditEvidence, node: str) -> Collection[str]:
    return evidence.mapped[node]


def _iscsi_maps(evidence: AuditEvidence, node: str) -> Collection[str]:
    luns: set[str] = set()
    for situation, wwids in evidence.cells.maps(node).groups.items():
        if any(is_in_session(path.id) for path in situation.detail.path_list):
            luns.update(wwids)
    return luns


def attached_luns(evidence: AuditEvidence, node: str) -> Collection[str]:
    """Return a node's maps, its NVMe subsystems, and the disks that it uses without a map."""
    direct = (disk.wwid or disk.dev for disk in evidence.cells.direct_disks(node).disks)
    return {*evidence.mapped[node], *evidence.cells.cells_of(node, NVME_SUBSYSTEM), *direct}


MAPS = Objects("map", _maps, are_maps=True)
ATTACHMENTS = Objects("LUN attachment", attached_luns)
HOSTS = Objects("host")
SESSIONS = Objects("session")
LINKS = Objects("link")

OBJECTS: Mapping[Code, Objects] = {
    peers.NEEDED_LUN_MISSING: Objects("LUN attachment", _maps),
    peers.NODE_WITHOUT_AGENT: Objects("node"),
    peers.PATHS_WITHOUT_MAP: Objects("LUN attachment", _maps),
    peers.PATH_COUNTS_DIFFER: ATTACHMENTS,
    peers.ALUA_IGNORED: MAPS,
    peers.MIXED_PATH_GROUP: MAPS,
    peers.PATH_GROUPS_DIFFER: MAPS,
    peers.MAP_SETTINGS_DIFFER: MAPS,
    peers.MAP_NAME_AMBIGUOUS: MAPS,
    LOCAL_FILE_BROKEN: HOSTS,
    files.SETTING_MISSES_LUN: HOSTS,
    files.FOREIGN_DISK_CLAIMED: MAPS,
    files.NAME_WITHOUT_MAP: Objects("name"),
    boot.SERVICE_NOT_ENABLED: Objects("service"),
    boot.SESSION_NOT_PERSISTENT: SESSIONS,
    boot.RECORD_WITHOUT_SESSION: Objects("record"),
    boot.INITIATOR_NAME_CHANGED: SESSIONS,
    boot.MAP_NOT_PERSISTENT: MAPS,
    boot.GUEST_VG_ACTIVE: MAPS,
    boot.PROXMOX_AUTOACTIVATION: Objects("volume group"),
    boot.SINGLE_INTERFACE: Objects("map", _iscsi_maps, are_maps=True),
    boot.DISK_CLAIMED_AT_BOOT: Objects("disk", _maps, are_maps=True),
    boot.INITRAMFS_NOT_READY: HOSTS,
    boot.INTERFACE_NOT_STARTED: SESSIONS,
    boot.LAYER_NOT_PERSISTENT: Objects("layer"),
    boot.SESSIONS_WITHOUT_ISCSID: SESSIONS,
    failover.SLOW_FAILOVER: ATTACHMENTS,
    boot.OUTAGE_TOLERANCE: ATTACHMENTS,
    failover.LUN_WITH_ONE_PATH: ATTACHMENTS,
    failover.SINGLE_PHYSICAL_PORT: ATTACHMENTS,
    failover.LUN_ON_ONE_CONTROLLER: MAPS,
    failover.REQUESTS_TOO_LARGE: MAPS,
    failover.ARRAY_SETTINGS: MAPS,
    paths.LARGE_FRAMES_LOST: LINKS,
    paths.MTU_DIFFERS: LINKS,
    paths.LINK_ERRORS_GROWING: LINKS,
    usable.IO_FAILING: MAPS,
    usable.FILE_SYSTEM_ERRORS: MAPS,
    mounts.MOUNT_WITHOUT_NETDEV: Objects("mount"),
    mounts.MOUNT_SOURCE_WRONG: Objects("mount"),
    mounts.MOUNT_ON_SEVERAL_NODES: Objects("mount"),
    mounts.GUEST_DISK_UNSTABLE: Objects("guest disk"),
    mounts.VG_HIDDEN: Objects("volume group"),
    mounts.VOLUME_NOT_ACTIVATED: Objects("logical volume"),
    mounts.LUN_MISSING_AFTER_BOOT: Objects("needed LUN"),
    mounts.MOUNT_MISSING_AFTER_BOOT: Objects("mount"),
    mounts.RUNNING_ON_COPY: Objects("volume"),
    mounts.DATA_ON_OTHER_LUN: Objects("volume"),
    mounts.FILE_SYSTEM_COPIED: Objects("volume"),
    SINGLE_POINT_OF_FAILURE: ATTACHMENTS,
    files.HOST_PROBLEM: HOSTS,
}
"""The objects of each check. An object that several nodes have counts once for each node."""
_UNDECLARED = Objects("object")


def objects_of(check: Check) -> Objects:
    """Return the kind of a check's objects."""
    return OBJECTS.get(check.code, _UNDECLARED)


def unchecked_luns(check: Check, evidence: AuditEvidence, results: Sequence[Result]) -> Iterator[NotChecked]:
    """Yield the LUNs for which the check must not pass, although its `results` do not mention them."""
    luns_of = objects_of(check).luns
    if luns_of is None:
        return
    for node in evidence.nodes:
        unusable = list(unusable_luns(evidence, node))
        if not unusable:
            continue
        mentioned = {lun for result in results if isinstance(result, Warn | NotChecked) and result.node == node for lun in result.luns}
        remaining = set(luns_of(evidence, node)) - mentioned
        for doubt, luns in unusable:
            if affected := remaining.intersection(luns):
                yield NotChecked(node, doubt.why, affected, settle=doubt.remedy)


def unusable_luns(evidence: AuditEvidence, node: str) -> Iterator[tuple[Doubt, Sequence[str]]]:
    """Yield the maps and NVMe subsystems of a node that no check can examine, each group with the reason."""
    subsystems = [(split_cell(cell).situation, [nqn]) for nqn, cell in evidence.cells.cells_of(node, NVME_SUBSYSTEM).items()]
    for situation, luns in (*evidence.cells.maps(node).groups.items(), *subsystems):
        state, has_path = situation.fields.state, situation.detail.paths["usable"] > 0
        if DETACHING in situation.fields.reasons or state == "missing":
            continue
        if state == "unknown" or (state == "pending" and not has_path):
            yield Doubt(f"the state of the map is {state}", steps.WAIT_FOR_STATE), luns
        elif not has_path:
            yield Doubt(NO_WORKING_PATH, steps.RESTORE_PATHS), luns
        elif situation.detail.has_new_block:
            yield Doubt("the kernel has just blocked a path", steps.WAIT), luns
