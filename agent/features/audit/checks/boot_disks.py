"""The checks that each disk keeps its owner at the next boot, and that the initramfs can attach the boot LUN."""

from collections.abc import Iterator

from agent.features.audit.checks.core.objects import DISKS, HOSTS
from agent.features.audit.checks.examined import examined_luns
from agent.features.audit.model.check import Check, Examined, NotChecked, Note, Result, Warn
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.boot_disks import DiskClaimFacts, InitramfsFacts
from store.codes.audit.boot import DISK_CLAIMED_AT_BOOT, INITRAMFS_NOT_READY
from store.codes.distributions import with_initramfs_command
from store.codes.entry import Code, Effect
from store.codes.finding import decode_note
from store.codes.host import BOOT_NAME, INITRAMFS_STALE
from store.shell import shell_command

_CLAIMED = "the disk is used without a map, but its WWID is in /etc/multipath/wwids"
_GREEDY = "the disk is used without a map, but `find_multipaths greedy` claims every disk that is not blacklisted"
_BUILD_INITRAMFS = "Build the initramfs of the running kernel with multipath. See docs/how-to/boot-from-san.md"
_USE_THE_MAP = "make its users name it by its UUID or by the map"


def _claims(evidence: AuditEvidence) -> Iterator[Result]:
    for node, facts in evidence.facts(DiskClaimFacts).items():
        if facts.unknown:
            yield NotChecked(node, facts.unknown)
        else:
            yield from examined_luns(evidence, node, facts.examined)
        configured = evidence.config.for_node(node).model.enabled_wwids if evidence.config is not None and facts.claimed else frozenset()
        for wwid in facts.claimed:
            if wwid in facts.unlisted:
                yield Warn(
                    node, _GREEDY, f"If the disk needs no map, blacklist its WWID. Otherwise, {_USE_THE_MAP}", [wwid], faults="claimed"
                )
            else:
                yield Warn(node, _CLAIMED, _release(wwid, facts, is_configured=wwid in configured), [wwid], faults="claimed")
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


def _release(wwid: str, facts: DiskClaimFacts, *, is_configured: bool) -> str:
    if is_configured:  # the agent would add the line again
        return f"Before you reboot, {_USE_THE_MAP}, or remove the LUN from the configuration"
    blacklist = "" if facts.strict else ", and blacklist its WWID"
    remove = shell_command("multipath", "-w", "--", wwid)
    return f"If the disk needs no map, run `{remove}`{blacklist}. Rebuild an initramfs that contains multipath. Otherwise, {_USE_THE_MAP}"


def is_initramfs_warning(evidence: AuditEvidence, node: str, code: Code) -> bool:
    """Return whether the check of the initramfs reports a node's problem of this code, so that no other check must repeat it."""
    facts = evidence.reading(node, InitramfsFacts).facts
    return code in (INITRAMFS_STALE, BOOT_NAME) and facts is not None and facts.boots_from_map and not facts.unknown


def _initramfs(evidence: AuditEvidence) -> Iterator[Result]:
    for node, facts in evidence.facts(InitramfsFacts).items():
        if facts.unknown:
            yield NotChecked(node, facts.unknown, settle=_BUILD_INITRAMFS if facts.boots_from_map else "")
        elif facts.boots_from_map:
            yield Examined(node, 1)
        for note in map(decode_note, facts.notes):
            consequence = "The next boot stops in the initramfs" if note.code == BOOT_NAME else ""
            cure = with_initramfs_command(note.hint, note.message)
            # For a stale image only the time stamps were compared, and most changes do not affect the boot.
            effect = Effect.DOUBTS if note.code == INITRAMFS_STALE else None
            yield Warn(node, note.message, cure, key=note.code, consequence=consequence, reboot=effect)


CHECKS = (
    Check(
        DISK_CLAIMED_AT_BOOT,
        "Neither multipathd nor LVM takes a disk from its user at boot",
        "Weder multipathd noch LVM nimmt beim Booten einem Nutzer seine Disk",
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
        "Das initramfs eines Hosts, der von einer LUN bootet, passt zu seinen Multipath-Dateien",
        "The host boots with an old allow-list or configuration, and may miss or misname a map",
        _initramfs,
        objects=HOSTS,
        failover=Effect.NONE,
        reboot=Effect.NEEDED,
        needs=(InitramfsFacts,),
    ),
)
