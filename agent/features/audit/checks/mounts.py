"""The checks that file systems and volume groups return after a reboot, and that the needed LUNs have returned."""

from collections import defaultdict
from collections.abc import Iterator

from agent.features.audit.checks import exclusive_guests, exclusive_mounts, returned, volumes
from agent.features.audit.checks.core.objects import NO_WORKING_PATH
from agent.features.audit.checks.examined import totals
from agent.features.audit.checks.fstab_edits import add_netdev, use_stable_source
from agent.features.audit.model import steps
from agent.features.audit.model.check import Check, NotChecked, Note, Objects, Result, Warn, about, extended, stating
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.mounts import (
    ABSENT_SOURCE,
    EARLY_SWAP,
    ELSEWHERE,
    INITRAMFS,
    KERNEL_NAME,
    MISSING,
    NO_NETDEV,
    NOT_OPENED,
    ON_ACCESS,
    OTHER_TYPE,
    OWN_ORDER,
    PATH_DEVICE,
    STARTING,
    UNKNOWN_SYSTEMD,
    AbsentLun,
    MountEntry,
    MountFacts,
    NeededLunFacts,
)
from apply.cells.audit.names import NameFacts
from apply.options.wwid import is_namespace_wwid
from store.codes.advice import Advice, Role, Step
from store.codes.audit import mounts as codes
from store.codes.entry import Effect
from store.codes.table import STOPS_IO
from store.errors import abbreviate_list
from store.health.cells import MULTIPATH_MAP
from store.shell import in_sentence

_SWAP_CONSEQUENCE = "The boot waits 90 seconds for the device before it starts the network, and other network mounts can time out"
_CHOOSE_COPY = (
    "Two LUNs have this file system, and the mounted one may be a snapshot. Keep both as they are, and find out which has the current "
    "data. Then replace the source with that LUN's name in /dev/disk/by-id that begins with dm-uuid or nvme"
)
_RESTORE_NAMESPACE = Advice.of(
    "Check with `nvme list-subsys` that the host is connected, and on the array that the namespace is mapped to its host NQN",
    Step("If the namespace was removed on purpose, run `pathmesh accept ID --reason TEXT`", Role.ACCEPT),
)
_SOURCE_FAULTS = {
    PATH_DEVICE: "is one path of a multipath map",
    KERNEL_NAME: "is a name that the kernel assigns again at each boot",
    MISSING: "does not exist",
    ELSEWHERE: "leads to another device than the one that is mounted there",
    OTHER_TYPE: "has another type of file system than the entry names",
    NOT_OPENED: "needs an encrypted volume that has no line in /etc/crypttab",
}
_SETTLED_BY_ADMIN = {
    ABSENT_SOURCE: ("absent-source", "Restore the source or correct the entry, unless the source is no LUN"),
    ON_ACCESS: ("on-access", "Check that the first access sets the source up"),
    INITRAMFS: ("early-login", "Add `_netdev` to the entry, unless the initramfs logs in to its target"),
    OWN_ORDER: ("own-order", "Add `_netdev` to the entry, or check that it starts after the login"),
    UNKNOWN_SYSTEMD: ("unknown-systemd", "Check that the swap area is enabled after the login"),
}
"""The token and the step for each doubt that an admin can accept."""


def _doubt(node: str, entry: MountEntry, reason: str, step: str = "") -> NotChecked:
    fault, own_step = _SETTLED_BY_ADMIN.get(reason, ("", ""))
    text = about("{mount}: {reason}", mount=entry.target, reason=reason)
    return NotChecked(node, text, entry.luns, layer=entry.target, settle=step or own_step, can_accept=bool(fault), faults=fault)


def _path_gap(evidence: AuditEvidence, node: str, entry: MountEntry) -> NotChecked | None:
    """Return the gap of an entry with a LUN that has no working path. The LUNs of an entry without a target are unrelated."""
    dead = [wwid for wwid in entry.luns if _lacks_paths(evidence, node, wwid)]
    return NotChecked.of(node, NO_WORKING_PATH, entry.luns if entry.target else dead) if dead else None


def _lacks_paths(evidence: AuditEvidence, node: str, wwid: str) -> bool:
    cell = evidence.cells.cell(node, MULTIPATH_MAP, wwid)
    return wwid in evidence.namespaces[node].dead or (cell is not None and not STOPS_IO.isdisjoint(cell.reasons))


def _netdev(evidence: AuditEvidence) -> Iterator[Result]:
    for node, facts in evidence.facts(MountFacts).items():
        examined = 0
        for entry in facts.entries:
            need = "needs {needed}, which is mounted after the network has started" if entry.depends_on else "is on network storage"
            subject = about("the entry for {mount} in {file} " + need, mount=entry.target, file=entry.file, needed=entry.depends_on)
            problem = extended(subject, ", but lacks the option _netdev")
            if entry.order_fault == EARLY_SWAP:
                problem = extended(subject, ", but this version of systemd enables swap before the network, even with the option _netdev")
                cure = _edit("Move the swap area to a local disk, or add `noauto` to the entry's options")
                yield Warn(node, problem, cure, entry.luns, entry.target, consequence=_SWAP_CONSEQUENCE, faults=EARLY_SWAP)
            elif entry.order_fault == NO_NETDEV:
                cure = _edit("Add `_netdev` to the entry's options", add_netdev(entry))
                yield _with_rivals(Warn(node, problem, cure, entry.luns, entry.target, faults=NO_NETDEV), entry)
            elif entry.order_doubt:
                yield _doubt(node, entry, entry.order_doubt)
                continue
            elif not entry.needs_network and not entry.depends_on:
                continue
            elif gap := _path_gap(evidence, node, entry):
                yield gap
                continue
            elif entry.order_fault:
                yield Note(node, f"{problem}. The boot continues, but nothing orders the entry after the login", entry.luns)
            examined += 1
        yield from totals(node, examined, facts.entries_unknown)


def _sources(evidence: AuditEvidence) -> Iterator[Result]:
    for node, facts in evidence.facts(MountFacts).items():
        names = evidence.reading(node, NameFacts).facts or NameFacts()
        without_map = {f"/dev/mapper/{used.name}" for used in names.names if not used.map and not used.doubt}
        examined = 0
        for entry in facts.entries:
            if entry.depends_on:
                continue
            if entry.source in without_map:
                yield _doubt(node, entry, "see the warning name-without-map", steps.FIX_WARNING)
            elif entry.source_fault:
                template = "the source of {mount} in {file}, {source}, " + _describe_fault(entry)
                problem = about(template, mount=entry.target, file=entry.file, source=entry.source)
                cure = _CHOOSE_COPY if _may_be_on_copy(evidence, node, entry) else _source_cure(entry)
                yield _with_rivals(Warn(node, problem, cure, entry.luns, f"{entry.target} {entry.source_fault}"), entry)
                examined += 1
            elif entry.source_doubt:
                yield _doubt(node, entry, entry.source_doubt)
            elif gap := _path_gap(evidence, node, entry):
                yield gap
            else:
                examined += 1
        yield from totals(node, examined, facts.entries_unknown)


def _guest_disks(evidence: AuditEvidence) -> Iterator[Result]:
    for node, facts in evidence.facts(MountFacts).items():
        examined = 0
        for disk in facts.guest_disks:
            if disk.source_fault:
                problem = about("{guest} starts at boot, and its disk {disk} " + _describe_fault(disk), guest=disk.target, disk=disk.source)
                yield Warn(node, problem, luns=disk.luns, key=f"{disk.target} {disk.source}", faults=disk.source_fault)
            elif gap := _path_gap(evidence, node, disk):
                yield gap
                continue
            examined += 1
        yield from totals(node, examined, facts.guests_unknown)


def _with_rivals(warning: Warn, entry: MountEntry) -> Warn:
    """Return the warning about an entry. If several lines have its mount point, no command can know which of them is meant."""
    if not entry.rival_sources:
        return warning
    template = "; the file has {lines} lines for {mount}, with the sources {sources}, and the boot uses only the first"
    text = extended(warning.text, template, lines=len(entry.rival_sources), sources=" and ".join(entry.rival_sources))
    cure = "Find out which source has the current data, and keep only its line. Then repeat the audit"
    return warning._replace(text=text, cure=cure)


def _describe_fault(entry: MountEntry) -> str:
    return _SOURCE_FAULTS.get(entry.source_fault, "has a fault that this version of Pathmesh does not know")


def _may_be_on_copy(evidence: AuditEvidence, node: str, entry: MountEntry) -> bool:
    """Return whether the mounted file system exists twice, and is not known to be mounted from its original."""
    returned = (evidence.reading(node, NeededLunFacts).facts or NeededLunFacts()).returned
    copies = [content for content in returned.copies if content.place == entry.target] if returned else []
    if not copies:
        return entry.has_copy
    return any(content.strayed or list(content.used) != [content.original] for content in copies)


def _source_cure(entry: MountEntry) -> str:
    if entry.stable_source:
        source = in_sentence(entry.stable_source)
        return _edit(f"To keep the device that is mounted now, replace the source with {source}", use_stable_source(entry))
    if entry.source_fault == OTHER_TYPE:
        return _edit("Replace the entry's type with the one that `lsblk --fs` shows")
    if entry.source_fault == NOT_OPENED:
        return _edit(
            "Add the volume to /etc/crypttab, with `_netdev` if it is on a network. If you open it by hand, add `noauto` to the entry"
        )
    if entry.source_fault == MISSING:
        return _edit("Restore the device, activate it if it is a logical volume, correct the source, or remove the entry")
    # The name may already belong to another LUN, so its present map is no safe replacement.
    return _edit("Replace the source with the UUID of the intended file system, which `lsblk --fs` shows")


def _edit(change: str, command: str = "") -> str:
    example = f", as with `{command}`" if command else ""
    return f"{change}{example}. Then run `systemctl daemon-reload`"


def _missing_luns(evidence: AuditEvidence) -> Iterator[Result]:
    for node, facts in evidence.facts(NeededLunFacts).items():
        # An acceptance is stored with the last boot that had the LUN, so it does not cover a later loss.
        alike: dict[tuple[str, bool], list[AbsentLun]] = defaultdict(list)
        for lun in facts.absent:
            if lun.doubt:
                yield NotChecked(node, lun.doubt, [lun.wwid], pending=lun.doubt == STARTING)
            else:
                alike[lun.last_boot, not _has_other_problem(evidence, node, lun.wwid)].append(lun)
        for (last_boot, broken), luns in alike.items():
            users = abbreviate_list(sorted({user for lun in luns for user in lun.users}), 4)
            problem = stating(f"the {'LUN' if len(luns) == 1 else 'LUNs'} of {{users}} did not come back after the boot", users=users)
            wwids = [lun.wwid for lun in luns]
            yield Warn(node, problem, _RESTORE_NAMESPACE if all(map(is_namespace_wwid, wwids)) else "", wwids, key=last_boot, broken=broken)
        yield from totals(node, facts.present + sum(map(len, alike.values())), facts.unknown)


def _has_other_problem(evidence: AuditEvidence, node: str, wwid: str) -> bool:
    """Return whether the status already reports the LUN as lost on the node, or reports the stopped multipathd that explains it."""
    if evidence.cells.node_facts(node).daemon == "down" or wwid in evidence.namespaces[node].lost:
        return True
    cell = evidence.cells.cell(node, MULTIPATH_MAP, wwid)
    if cell is None or cell.state != "missing":
        return cell is not None
    expected = evidence.config.expected.get(wwid) if evidence.config is not None else None
    return expected is not None and node in expected.nodes


CHECKS: tuple[Check, ...] = (
    Check(
        codes.MOUNT_WITHOUT_NETDEV,
        "File systems on iSCSI or NVMe over IP are mounted after the network has started",
        "The boot waits for the device before it starts the network. The mount fails, and the host can end in emergency mode",
        _netdev,
        objects=Objects("mount"),
        failover=Effect.NONE,
        reboot=Effect.NEEDED,
        needs=(MountFacts,),
    ),
    Check(
        codes.MOUNT_SOURCE_WRONG,
        "The sources of the mounts on LUNs stay the same after a reboot",
        "After a reboot, the file system is not mounted, or another one is mounted in its place",
        _sources,
        objects=Objects("mount"),
        failover=Effect.NONE,
        reboot=Effect.NEEDED,
        needs=(MountFacts,),
    ),
    Check(
        codes.GUEST_DISK_UNSTABLE,
        "The guests that start at boot use lasting names for their LUNs",
        "After a reboot, the guest does not start, has no failover, or writes to another LUN",
        _guest_disks,
        objects=Objects("guest disk"),
        failover=Effect.NONE,
        reboot=Effect.NEEDED,
        needs=(MountFacts,),
    ),
    exclusive_mounts.CHECK,
    exclusive_guests.CHECK,
    *volumes.CHECKS,
    Check(
        codes.LUN_MISSING_AFTER_BOOT,
        "The LUNs that the host needs came back after the last boot",
        "The guest cannot start or the file system is not mounted, so programs may write into the empty mount point",
        _missing_luns,
        objects=Objects("needed LUN"),
        failover=Effect.NONE,
        reboot=Effect.REFUTES,
        needs=(NeededLunFacts,),
        compares_nodes=True,
        in_status=True,
    ),
    *returned.CHECKS,
)
