"""The checks that the mounts have returned after a boot, and that the host runs on its LUNs and not on their copies."""

from collections.abc import Callable, Iterator
from functools import partial

from agent.features.audit.model import steps
from agent.features.audit.model.check import Check, Examined, NotChecked, Objects, Result, Warn, about
from agent.features.audit.model.copy_warning import copy_warning
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.facts import NOT_REPORTED
from apply.cells.audit.mounts import HAS_COPY, NO_SOURCE, OUTAGE_MARK, STARTING, MissingMount, NeededLunFacts, ReturnFacts
from store.codes.audit import mounts as codes
from store.codes.entry import Code, Effect
from store.shell import shell_command

_EMPTY_DIRECTORY = "Programs may have written into the empty directory, and a mount hides those files, so stop them and move the files"
_OBSTACLES = {
    HAS_COPY: "Do not mount it yet, because another LUN has a copy of its data",
    NO_SOURCE: "Its source does not exist, so restore or activate that device, or correct the entry",
}
_OTHER_OBSTACLE = "Do not mount it yet, because its source may now be another device. Correct the entry"


def _reports(evidence: AuditEvidence, count: Callable[[ReturnFacts], int]) -> Iterator[Result]:
    """Yield the number of objects that each node has examined, and the reason if it may have further ones."""
    for node, facts in evidence.facts(NeededLunFacts).items():
        returned = facts.returned or ReturnFacts(unknown=NOT_REPORTED)
        if returned.unknown:
            yield NotChecked(node, returned.unknown)
        if count(returned):
            yield Examined(node, count(returned))


def _missing_mounts(evidence: AuditEvidence) -> Iterator[Result]:
    yield from _reports(evidence, lambda returned: returned.mounts)
    for node, facts in evidence.facts(NeededLunFacts).items():
        absent = {lun.wwid for lun in facts.absent if not _has_paths(evidence, node, lun.wwid)}
        for mount in facts.returned.missing if facts.returned else ():
            is_after_outage = OUTAGE_MARK in mount.last_boot
            is_in_outage = is_after_outage and any(_is_reported_down(evidence, node, wwid) for wwid in mount.luns)
            if is_in_outage or not absent.isdisjoint(mount.luns):
                yield NotChecked(node, f"{mount.target}: its LUN has not come back", mount.luns, settle=steps.RESTORE_PATHS)
            elif mount.doubt:
                yield NotChecked(node, mount.doubt, mount.luns, pending=True)
            else:
                cure = f"{_EMPTY_DIRECTORY}. {_mount_step(evidence, node, mount)}"
                # An acceptance is stored with the last boot that had the mount, so it does not cover a later loss.
                key = f"{mount.target} {mount.last_boot}"
                since = "its device vanished" if is_after_outage else "the boot"
                text = about("{mount} has not been mounted since " + since, mount=mount.target)
                yield Warn(node, text, cure, mount.luns, key, broken=True)


def _is_reported_down(evidence: AuditEvidence, node: str, wwid: str) -> bool:
    """Return whether the status already has an error, because a node cannot reach a LUN."""
    cell = evidence.cells.maps(node).cells.get(wwid) or evidence.namespaces[node].cells.get(wwid)
    return cell is not None and cell.state in ("failed", "missing")


def _has_paths(evidence: AuditEvidence, node: str, wwid: str) -> bool:
    """Return whether a LUN has just returned. The node reports its map before it scans its mounts again."""
    cell = evidence.cells.maps(node).cells.get(wwid)
    if cell is None:
        return wwid in evidence.namespaces[node].working
    return cell.situation.detail.paths["usable"] > 0


def _mount_step(evidence: AuditEvidence, node: str, mount: MissingMount) -> str:
    """Return the next step. It has a command only if that cannot mount a copy, or one file system on two nodes."""
    if mount.obstacle:
        return _OBSTACLES.get(mount.obstacle, _OTHER_OBSTACLE)
    for peer in evidence.cells.node_names():
        if peer != node and (reason := _why_peer_may_mount(evidence, peer, mount)):
            return (
                f"Do not mount it until you know that no other node does, because {peer} {reason}. "
                "If another node or a cluster manager mounts this file system, add `noauto` to the entry"
            )
    command = shell_command("systemctl", "start", mount.unit) if mount.unit else shell_command("mount", mount.target)
    if mount.is_shared:
        return f"Then run `{command}`"
    return f"Then run `{command}`, unless a cluster manager or a host without Pathmesh mounts this file system"


def _why_peer_may_mount(evidence: AuditEvidence, peer: str, mount: MissingMount) -> str:
    if peer not in evidence.nodes:
        return "has not answered or is in maintenance"
    if mount.is_shared:
        return ""
    direct, (facts, error) = evidence.cells.direct_disks(peer), evidence.reading(peer, NeededLunFacts)
    if any(disk.wwid in mount.luns for disk in direct.disks):
        return "uses the LUN"
    for wwid in mount.luns:
        cell = evidence.cells.maps(peer).cells.get(wwid)
        if cell is not None and cell.state != "missing" and cell.situation.fields.in_use is not False:
            return "uses the LUN" if cell.situation.fields.in_use else "does not report the users of the LUN"
    if any(map(evidence.namespaces[peer].may_use, mount.luns)):
        return "may use the namespace"
    is_complete = direct.complete and (peer not in evidence.map_gaps or evidence.lacks_tools(peer))
    if not is_complete or error or facts is None or facts.returned is None or facts.returned.unknown:
        return "does not report all of its mounts"
    # Otherwise both nodes would get the command.
    if any(wwid in mount.luns for other in facts.returned.missing for wwid in other.luns):
        return "also waits for a mount on the LUN"
    return ""


def _copies(code: Code) -> Callable[[AuditEvidence], Iterator[Result]]:
    """Return the check that yields the warnings of `copy_warning` with this code."""

    def run(evidence: AuditEvidence) -> Iterator[Result]:
        yield from _reports(evidence, lambda returned: returned.contents)
        for node, facts in evidence.facts(NeededLunFacts).items():
            for content in facts.returned.copies if facts.returned else ():
                found = copy_warning(node, content, evidence.name_of)
                if found is not None and found[0] == code:
                    yield NotChecked(node, STARTING, content.luns, pending=True) if content.is_late else found[1]

    return run


_check = partial(Check, needs=(NeededLunFacts,), compares_nodes=True, in_status=True)


CHECKS: tuple[Check, ...] = (
    _check(
        codes.MOUNT_MISSING_AFTER_BOOT,
        "The file systems on LUNs were mounted after the last boot",
        "systemd does not try again after a boot or an outage, so programs miss their data and may write into the empty mount point",
        _missing_mounts,
        objects=Objects("mount"),
        failover=Effect.NONE,
        reboot=Effect.REFUTES,
    ),
    _check(
        codes.RUNNING_ON_COPY,
        "No volume group or file system runs on a copy of its LUN",
        "Programs work with old data, and their changes are missing on the original",
        _copies(codes.RUNNING_ON_COPY),
        objects=Objects("volume"),
        failover=Effect.NONE,
        reboot=Effect.DOUBTS,
    ),
    _check(
        codes.DATA_ON_OTHER_LUN,
        "The volume groups and file systems are on the same LUNs as before",
        "If the new LUN is a snapshot, programs work with old data",
        _copies(codes.DATA_ON_OTHER_LUN),
        objects=Objects("volume"),
        failover=Effect.NONE,
        reboot=Effect.DOUBTS,
    ),
    _check(
        codes.FILE_SYSTEM_COPIED,
        "No file system of the host exists on two LUNs",
        "A mount by UUID or label can get either LUN",
        _copies(codes.FILE_SYSTEM_COPIED),
        objects=Objects("volume"),
        failover=Effect.NONE,
        reboot=Effect.DOUBTS,
    ),
)
