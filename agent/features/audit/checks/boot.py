"""The checks that storage returns after a reboot and survives one failure."""

from collections.abc import Iterable, Iterator, Sequence
from pathlib import PurePosixPath

from agent.features.audit.checks import boot_logins
from agent.features.audit.checks.core.objects import ISCSI_MAPS, MAPS, SESSIONS
from agent.features.audit.checks.examined import examined, examined_luns
from agent.features.audit.checks.failover.physical_links import single_interfaces
from agent.features.audit.model import steps
from agent.features.audit.model.check import Check, NotChecked, Objects, Result, Warn, about, stating
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.boot import NO_PARTITIONS, NOT_ALLOWED, RENAMED, BootFacts, BootLunFacts, LunGroup, SharedGroup, SharedGroupFacts
from apply.volumes.vg_commands import change_advice, stop_autoactivation
from store.codes.audit import boot as codes
from store.codes.entry import Effect
from store.codes.precautions import RELEASE
from store.shell import shell_command

_MAX_COMMANDS = 8


def _lun_groups(evidence: AuditEvidence) -> Iterator[tuple[str, LunGroup]]:
    return ((node, group) for node, facts in evidence.facts(BootLunFacts).items() for group in facts.groups)


def _luns(groups: Iterable[LunGroup]) -> Iterator[str]:
    return (wwid for group in groups for wwid in group.luns)


def _maps(evidence: AuditEvidence) -> Iterator[Result]:
    for node, facts in evidence.facts(BootLunFacts).items():
        if facts.obstacles_unknown:
            yield NotChecked(node, facts.obstacles_unknown)
        else:
            yield from examined_luns(evidence, node, _luns(facts.groups))
    for node, group in _lun_groups(evidence):
        if group.obstacle == NOT_ALLOWED:
            commands = ", ".join(f"`{shell_command('multipath', '-a', '--', wwid)}`" for wwid in group.luns[:_MAX_COMMANDS])
            others = ", and the same for the other LUNs" if len(group.luns) > _MAX_COMMANDS else ""
            yield Warn(node, "the map is in use, but its WWID is not in /etc/multipath/wwids", f"Run {commands}{others}", group.luns)
        elif group.obstacle == RENAMED:
            cure = (
                "Undo the change of `alias`, `user_friendly_names` or /etc/multipath/bindings, or set the current name as the LUN's alias. "
                "Do not reconfigure or restart multipathd before that. "
                f"To rename the map, first {RELEASE}, and make /etc/fstab and the guests independent of the old name"
            )
            problem = "the map is in use, but the files on disk no longer assign its current name"
            yield Warn(
                node,
                problem,
                cure,
                group.luns,
                "name",
                consequence="After a reboot, users that refer to the map by this name may not start",
            )
        elif group.obstacle == NO_PARTITIONS:
            problem = "a partition of the map is mounted, but the files on disk set skip_kpartx for the map"
            cure = "Set skip_kpartx to no for these LUNs, for example in their `multipath` sections"
            yield Warn(node, problem, cure, group.luns, "partitions", consequence="After a reboot, the map has no partitions")
        elif group.obstacle:
            cure = "Narrow the rule, or add a rule of the same kind to `blacklist_exceptions`. Do not reconfigure multipathd before that"
            text = stating("the map is in use, but the rule at {rule} blacklists at least one of its paths", rule=group.obstacle)
            yield Warn(node, text, cure, group.luns, "blacklist")


def _guest_groups(evidence: AuditEvidence) -> Iterator[Result]:
    for node, facts in evidence.facts(BootLunFacts).items():
        if facts.guests_unknown:
            yield NotChecked(node, facts.guests_unknown)
        else:
            yield from examined_luns(evidence, node, _luns(facts.groups))
        for group in facts.guest_groups:
            # Unlike vgchange, dmsetup cannot select the host's group of the same name. It refuses a volume that is open.
            remove = shell_command("dmsetup", "remove", "--", *group.volumes)
            rules = ", ".join(f'"r|^{PurePosixPath("/dev/mapper", disk)}(-part[0-9]+)?$|"' for disk in group.disks)
            cure = (
                f"Add {rules} at the start of `global_filter` in /etc/lvm/lvm.conf. "
                'Remove or narrow patterns that accept another name of the disk. A final "a|.*|" is not needed. '
                "If the group has thin, cached or RAID volumes, or the host has mounted one, shut down the guest and unmount them. "
                f"Then run `{remove}`, which deletes no data, and check that `pvs` no longer lists the disk"
            )
            problem = "volume group {group} is active, but is inside a guest's disk ({disks})"
            yield Warn(node, about(problem, group=group.name, disks=", ".join(group.disks)), cure, group.luns, group.name)


def _shared_groups(evidence: AuditEvidence) -> Iterator[Result]:
    first_node: dict[str, str] = {}  # one node runs the command for all, so that their warnings are folded
    for node, facts in evidence.facts(SharedGroupFacts).items():
        yield from examined(node, max(facts.examined or 0, sum(not group.unknown for group in facts.groups)))
        for group in facts.groups:
            if group.unknown:
                yield NotChecked(node, group.unknown, settle=steps.CHECK_LVM)
            elif facts.has_flag:
                yield from _autoactivation_warnings(node, group, first_node.setdefault(group.name, node))
            else:
                cure = "List only the host's own volumes in `auto_activation_volume_list` in /etc/lvm/lvm.conf"
                yield Warn(
                    node, about("autoactivation is on for volumes of the shared group {group}", group=group.name), cure, key=group.name
                )


def _autoactivation_warnings(node: str, group: SharedGroup, runner: str) -> Iterator[Warn]:
    def advice(volumes: Sequence[str]) -> str:
        text = change_advice(stop_autoactivation(group.name, volumes), {runner: group.lock})
        return f"{text}. Then repeat the audit, which may list more volumes" if volumes else text

    if group.guest_volumes:
        # The group's flag would also affect the other volumes, such as a root file system.
        cure = f"To turn it off, {advice(group.guest_volumes if group.other_volumes else ())}"
        yield Warn(
            node, about("autoactivation is on for guests' volumes in the shared group {group}", group=group.name), cure, key=group.name
        )
    if group.other_volumes:
        problem = "autoactivation is on for volumes in the shared group {group} that belong to no guest: {volumes}"
        cure = f"If a host needs one of them at boot, accept this warning. Otherwise {advice(group.other_volumes)}"
        yield Warn(node, stating(problem, group=group.name, volumes=", ".join(group.other_volumes)), cure, key=f"{group.name}/others")


CHECKS: tuple[Check, ...] = (
    Check(
        codes.SERVICE_NOT_ENABLED,
        "The storage daemons start at boot",
        "After a reboot, the LUNs are missing or have no failover",
        boot_logins.services,
        objects=Objects("service"),
        failover=Effect.NONE,
        reboot=Effect.NEEDED,
        needs=(BootFacts,),
    ),
    Check(
        codes.SESSION_NOT_PERSISTENT,
        "Every iSCSI session returns after a reboot",
        "After a reboot, the session's paths are missing",
        boot_logins.sessions,
        objects=SESSIONS,
        failover=Effect.NONE,
        reboot=Effect.NEEDED,
        needs=(BootFacts,),
    ),
    Check(
        codes.RECORD_WITHOUT_SESSION,
        "Every needed iSCSI record has a session",
        "The host lacks a path, or waits at boot for a portal that it does not need",
        boot_logins.records,
        objects=Objects("record"),
        failover=Effect.NONE,
        reboot=Effect.NEEDED,
        needs=(BootFacts,),
    ),
    Check(
        codes.INITIATOR_NAME_CHANGED,
        "The iSCSI initiator name and the NVMe host NQN stay the same after a reboot",
        "After a reboot, the array may refuse the login or present other LUNs",
        boot_logins.initiator_names,
        objects=SESSIONS,
        failover=Effect.NONE,
        reboot=Effect.NEEDED,
        needs=(BootFacts,),
    ),
    Check(
        codes.MAP_NOT_PERSISTENT,
        "Every map in use returns after a reboot",
        "After a reboot, the map's users do not start, or use one path without failover",
        _maps,
        objects=MAPS,
        failover=Effect.NONE,
        reboot=Effect.NEEDED,
        needs=(BootLunFacts,),
    ),
    Check(
        codes.GUEST_VG_ACTIVE,
        "No guest's volume group is active on a host",
        "The host keeps the disk busy, and a write by the host can corrupt the guest's data",
        _guest_groups,
        objects=MAPS,
        failover=Effect.NONE,
        reboot=Effect.DOUBTS,
        needs=(BootLunFacts,),
    ),
    Check(
        codes.PROXMOX_AUTOACTIVATION,
        "No volume of a shared Proxmox VE storage is activated at boot",
        "A node activates volumes that are in use elsewhere, and keeps their old layout after another node has changed or removed them",
        _shared_groups,
        objects=Objects("volume group"),
        failover=Effect.NONE,
        reboot=Effect.NEEDED,
        needs=(SharedGroupFacts,),
    ),
    Check(
        codes.SINGLE_INTERFACE,
        "Every iSCSI LUN uses more than one physical interface",
        "If that interface, its cable or its switch fails, the LUN loses all paths",
        single_interfaces,
        objects=ISCSI_MAPS,
        failover=Effect.NEEDED,
        reboot=Effect.NONE,
        needs=(BootLunFacts,),
    ),
)
