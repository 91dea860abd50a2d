"""The checks that each disk keeps its owner at the next boot, and that the initramfs can attach the boot LUN."""

from collections.abc import Collection, Iterator, Sequence

from agent.features.audit.checks.core.objects import DISKS, HOSTS
from agent.features.audit.checks.examined import examined_luns
from agent.features.audit.model.check import Check, Examined, NotChecked, Note, Result, Warn
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.boot_disks import DiskClaimFacts, InitramfsFacts
from apply.cells.direct_disks import DirectDisk
from apply.cells.published_finding import read_notes
from apply.tasks.inspection.boot_files import SYSTEM_MOUNTS
from store.codes.audit.boot import DISK_CLAIMED_AT_BOOT, INITRAMFS_NOT_READY
from store.codes.distributions import with_initramfs_command
from store.codes.entry import Code, Effect
from store.codes.finding import decode_note
from store.codes.host import BOOT_NAME, INITRAMFS_STALE
from store.shell import shell_command

_CLAIMED = "the disk is used without a map, but its WWID is in /etc/multipath/wwids"
_GREEDY = "the disk is used without a map, but `find_multipaths greedy` claims every disk that is not blacklisted"
_BUILD_INITRAMFS = "Build the initramfs of that kernel with multipath. See docs/how-to/audit.md#boot-from-san"


def _claims(evidence: AuditEvidence) -> Iterator[Result]:
    for node, facts in evidence.facts(DiskClaimFacts).items():
        if facts.unknown:
            yield NotChecked(node, facts.unknown)
        else:
            yield from examined_luns(evidence, node, facts.examined)
        configured = evidence.config.for_node(node).model.enabled_wwids if evidence.config is not None and facts.claimed else frozenset()
        disks = evidence.cells.direct_disks(node).disks if facts.claimed else ()
        for wwid in facts.claimed:
            cure = _claim_cure(wwid, facts, [disk for disk in disks if disk.wwid == wwid], is_configured=wwid in configured)
            yield Warn(node, _GREEDY if wwid in facts.unlisted else _CLAIMED, cure, [wwid], faults="claimed")
        for wwid in facts.moving:
            problem = _GREEDY if wwid in facts.unlisted else _CLAIMED
            yield Note(node, f"{problem}. After a reboot, its file systems and volume groups will use a map", [wwid])
        for wwid in facts.raced:
            yield Warn(
                node,
                "the map holds a volume group, but its WWID is not in /etc/multipath/wwids",
                f"Run `{shell_command('multipath', '-a', '--', wwid)}`",
                [wwid],
                consequence="At boot, LVM may activate the group on one path before multipathd has created the map",
                faults="raced",
            )


def _claim_cure(wwid: str, facts: DiskClaimFacts, disks: Sequence[DirectDisk], *, is_configured: bool) -> str:
    """Return the cure for a disk that is used without a map. Keeping multipathd away gives up failover, so it is a SAN LUN's last resort.

    No command stops or exports a user, because only the admin knows when that is possible.
    """
    move = _way_to_the_map({use for disk in disks for use in disk.used_by})
    if wwid in facts.unlisted:
        release = "blacklist its WWID"
    else:
        blacklist = "" if facts.strict else ", and blacklist its WWID"
        release = f"run `{shell_command('multipath', '-w', '--', wwid)}`{blacklist}. Rebuild an initramfs that contains multipath"
    is_kept_listed = is_configured and wwid not in facts.unlisted  # the agent would add the line again
    if any(disk.paths > 1 for disk in disks):
        otherwise = "remove the LUN from the configuration" if is_kept_listed else release
        first = f"The LUN has several paths, so move it onto a map, which needs downtime: {move}"
        return f"{first}. Only if it needs no failover, {otherwise}"
    if is_kept_listed:
        return f"Before you reboot, {move}, or remove the LUN from the configuration"
    return f"If the disk needs no map, {release}. Otherwise, {move}"


def _way_to_the_map(uses: Collection[str]) -> str:
    """Return how these users of a path device get onto its map, as the rest of a sentence."""
    kinds = {use.partition(":")[0] for use in uses}
    # Any volume group but the system's follows the map by itself, and is only a note.
    if kinds == {"pv"} or any(f"mount:{place}" in uses for place in SYSTEM_MOUNTS):
        return "let the initramfs create the map, as in docs/how-to/audit.md#boot-from-san"
    if "zfs" in kinds:
        return "import its ZFS pool from the map in /dev/mapper"
    if kinds & {"dm", "md"}:
        # An entry with the map's name would bypass the device in between, and with it the data in a cache.
        return "set up the device that is stacked on it, such as a bcache, on the map, and keep mounting that device"
    return "make its users name it by its UUID or by the map"


def is_initramfs_warning(evidence: AuditEvidence, node: str, code: Code) -> bool:
    """Return whether the check of the initramfs reports a node's problem of this code, so that no other check must repeat it."""
    facts = evidence.reading(node, InitramfsFacts).facts
    if code not in (INITRAMFS_STALE, BOOT_NAME) or facts is None:
        return False
    return facts.boots_from_map and (bool(facts.notes) or not facts.unknown)


def _initramfs(evidence: AuditEvidence) -> Iterator[Result]:
    for node, facts in evidence.facts(InitramfsFacts).items():
        if facts.unknown:
            yield NotChecked(node, facts.unknown, settle=_BUILD_INITRAMFS if facts.boots_from_map else "")
        elif facts.boots_from_map:
            yield Examined(node, 1)
        for note in map(decode_note, read_notes(facts.notes, facts.note_values)):
            consequence = "The next boot stops in the initramfs" if note.code == BOOT_NAME else ""
            cure = with_initramfs_command(note.advice, note.parameter("command")).text
            # For a stale image only the time stamps were compared, and most changes do not affect the boot.
            effect = Effect.DOUBTS if note.code == INITRAMFS_STALE else None
            yield Warn(node, note.message, cure, key=note.code, consequence=consequence, reboot=effect)


CHECKS = (
    Check(
        DISK_CLAIMED_AT_BOOT,
        "Neither multipathd nor LVM takes a disk from its user at boot",
        "After a reboot, multipathd holds the disk, and its users cannot open it",
        _claims,
        objects=DISKS,
        failover=Effect.NONE,
        reboot=Effect.NEEDED,
        needs=(DiskClaimFacts,),
    ),
    Check(
        INITRAMFS_NOT_READY,
        "The initramfs of a host that boots from a LUN matches its multipath files",
        "The host boots with an old allow-list or configuration, and may miss or misname a map",
        _initramfs,
        objects=HOSTS,
        failover=Effect.NONE,
        reboot=Effect.NEEDED,
        needs=(InitramfsFacts,),
    ),
)
