"""The checks that LUNs with working paths are usable."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from agent.features.audit.checks.core.objects import MAPS
from agent.features.audit.checks.core.reported_doubts import is_limit, step_for_doubt
from agent.features.audit.checks.examined import examined_maps
from agent.features.audit.model import steps
from agent.features.audit.model.check import Check, NotChecked, Result, Warn, about
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.usable import OTHER_DISK, UNMAPPED, FailedFileSystem, UsableFacts
from store.codes.audit.usable import FILE_SYSTEM_ERRORS, IO_FAILING
from store.codes.entry import Effect
from store.errors import abbreviate_list
from store.shell import shell_command

_MAPPING_FAULTS = {
    UNMAPPED: (
        "the array no longer presents the LUN",
        "Stop using the LUN on this node, because reads may return zeros. Check the LUN masking for this host's ports on the array, and "
        "map the LUN under its old number. The problem ends when such I/O succeeds again",
    ),
    OTHER_DISK: (
        "a path of the map leads to another disk",
        "First unmap the other disk from this node on the array. Until then, do not rescan, restore paths or unmount, because every "
        "write can damage that disk. Then map this LUN under its old number, and check the data of both disks",
    ),
}
"""The reason and the cure for each cause."""


def _failing_io(evidence: AuditEvidence) -> Iterator[Result]:
    for node, facts in evidence.facts(UsableFacts).items():
        causes = {wwid: cause for cause, luns in (facts.io_causes or {}).items() for wwid in luns}
        for direction, luns in facts.failing_io.items():
            by_cause = defaultdict(list)
            for wwid in luns:
                by_cause[causes.get(wwid, "")].append(wwid)
            for cause, affected in by_cause.items():
                yield _io_warning(node, direction, cause, affected)
        for reason, luns in facts.unchecked_io.items():
            yield NotChecked(node, reason, luns, is_limit=is_limit(reason))
        yield from examined_maps(evidence, node, facts.unchecked_io.values())


def _io_warning(node: str, direction: str, cause: str, luns: Sequence[str]) -> Warn:
    """Return the warning for one cause. It is empty if the LUNs have confirmed their WWIDs, or if the node is too old to ask them."""
    text = f"{direction} fail on every path in use"
    if cause in _MAPPING_FAULTS:
        reason, cure = _MAPPING_FAULTS[cause]
        # With its own key, the warning is not hidden by the acceptance of a reservation.
        return Warn(node, f"{text}, because {reason}", cure, luns, key=cause, broken=True)
    if cause:
        cure = f"Check the LUN masking for this host's ports on the array. {_reservation_cure(luns)}"
        return Warn(node, f"{text}; the cause is unknown, because no path has reported which disk it leads to", cure, luns, broken=True)
    return Warn(node, f"{text}; a likely cause is another host's reservation", _reservation_cure(luns), luns, broken=True)


def _reservation_cure(luns: Sequence[str]) -> str:
    scope = "the reservation" if len(luns) == 1 else "the reservation of each LUN, for example"
    show = shell_command("mpathpersist", "--in", "--read-reservation", f"/dev/disk/by-id/dm-uuid-mpath-{luns[0]}")
    return (
        f"Check the kernel log, and show {scope} with `{show}`. Release a reservation only if its holder no longer "
        "uses the LUN. The problem ends when such I/O succeeds again. For a passive node of a failover cluster, accept the warning of "
        "`pathmesh audit`"
    )


def _file_system_errors(evidence: AuditEvidence) -> Iterator[Result]:
    for node, facts in evidence.facts(UsableFacts).items():
        for failed in facts.failed_file_systems:
            place = "{mounts}" if failed.mount_points else "{device} (in another mount namespace)"
            template = f"the ext4 file system on {place} has had errors since it was mounted, and may have stopped"
            text = about(template, device=failed.device, mounts=abbreviate_list(failed.mount_points, 2))
            yield Warn(node, text, _file_system_cure(failed), failed.luns, failed.device, broken=True)
        for reason, luns in facts.unchecked_file_systems.items():
            yield NotChecked(node, reason, luns, settle=step_for_doubt(reason, steps.SEARCH_LOG), is_limit=is_limit(reason))
        yield from examined_maps(evidence, node, facts.unchecked_file_systems.values())


def _file_system_cure(failed: FailedFileSystem) -> str:
    if "/" in failed.mount_points:
        return "When the paths are up, reboot the node, so that its root file system is checked"
    repair = shell_command("e2fsck", "-p", failed.device)
    if not failed.mount_points:
        return f"When the paths are up, stop the container or process that uses it, run `{repair}`, and start it again"
    unmount = shell_command("umount", "--all-targets", failed.device)
    return f"When the paths are up, stop the programs that use it. Run `{unmount}` and `{repair}`, then mount it again"


CHECKS = (
    Check(
        IO_FAILING,
        "No LUN's I/O is failing on all of its paths",
        "Applications and guests get I/O errors, and a failover to another path does not help",
        _failing_io,
        objects=MAPS,
        failover=Effect.DOUBTS,
        reboot=Effect.DOUBTS,
        needs=(UsableFacts,),
        needs_maps=True,
        in_status=True,
    ),
    Check(
        FILE_SYSTEM_ERRORS,
        "No file system on a LUN has had errors since it was mounted",
        "A file system that has stopped refuses all writes, even after the paths have returned",
        _file_system_errors,
        objects=MAPS,
        failover=Effect.NONE,
        reboot=Effect.DOUBTS,
        needs=(UsableFacts,),
        in_status=True,
    ),
)
