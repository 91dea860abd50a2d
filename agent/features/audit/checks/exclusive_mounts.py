"""The check that no boot mounts a file system that another node mounts too, unless it is a cluster file system."""

from collections import defaultdict
from collections.abc import Iterator

from agent.features.audit.checks.examined import totals
from agent.features.audit.model import steps
from agent.features.audit.model.check import Check, NotChecked, Objects, Result, Warn, about
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.mounts import ExclusiveMount, MountFacts
from store.codes.audit.mounts import MOUNT_ON_SEVERAL_NODES
from store.codes.entry import Effect
from store.errors import abbreviate_list


def _shared_mounts(evidence: AuditEvidence) -> Iterator[Result]:
    # The last report of an unreachable node counts too, because its entries apply when it boots.
    reports = {node: evidence.reading(node, MountFacts).facts for node in evidence.cells.node_names()}
    by_uuid: dict[str, list[tuple[str, ExclusiveMount]]] = defaultdict(list)
    for node, report in reports.items():
        for mount in (report.exclusive or ()) if report is not None else ():
            by_uuid[mount.uuid].append((node, mount))
    silent = [node for node, report in reports.items() if report is None or report.exclusive is None]
    incomplete = [node for node, report in reports.items() if report is not None and report.unknown]
    luns_of = {node: evidence.cells.lun_ids(node) for node in (*silent, *incomplete)}
    for node, facts in evidence.facts(MountFacts).items():
        entries = [mount for mount in facts.exclusive or () if mount.at_boot]
        for entry in entries:
            if peers := sorted({peer for peer, mount in by_uuid[entry.uuid] if peer != node and _conflict(entry, mount)}):
                template = "the boot mounts {mount}, and the same file system is mounted now or at boot on {others}"
                problem = about(template, mount=entry.target, others=abbreviate_list(peers, 3))
                yield Warn(node, problem, luns=entry.luns, key=f"{entry.target} {entry.uuid}")
            elif peers := [peer for peer in silent if not luns_of[peer].isdisjoint(entry.luns)]:
                yield NotChecked(node, f"{peers[0]} has the LUN too, and does not report its mounts", entry.luns, settle=steps.UPGRADE)
            elif peers := [peer for peer in incomplete if peer != node and not luns_of[peer].isdisjoint(entry.luns)]:
                reason = f"{peers[0]} has the LUN too, and does not report all of its mounts"
                yield NotChecked(node, reason, entry.luns, settle=f"Check that {peers[0]} mounts none of this node's file systems")
        yield from totals(node, len(entries), facts.unknown)


def _conflict(mount: ExclusiveMount, other: ExclusiveMount) -> bool:
    """Return whether two mounts with one UUID harm each other. A clone has the same UUID on another LUN."""
    return not set(mount.luns).isdisjoint(other.luns) and not (mount.read_only and other.read_only)


CHECK = Check(
    MOUNT_ON_SEVERAL_NODES,
    "No boot mounts a file system that another node mounts too",
    "Two nodes write to the file system without knowing of each other, which destroys it",
    _shared_mounts,
    objects=Objects("mount"),
    failover=Effect.NONE,
    reboot=Effect.REFUTES,
    needs=(MountFacts,),
    compares_nodes=True,
)
