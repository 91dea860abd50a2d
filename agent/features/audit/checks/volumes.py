"""The checks that LVM finds the host's volume groups after a reboot, and activates the volumes that the boot mounts."""

from collections.abc import Iterator

from agent.features.audit.checks.examined import totals
from agent.features.audit.layers.volumes import describe_obstacles
from agent.features.audit.model import steps
from agent.features.audit.model.check import Check, NotChecked, Objects, Result, Warn, about
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.mounts import NeededGroup, NeededGroupFacts, NeededVolume
from apply.volumes.lvm import EARLY_FILTER, SKIP_FLAG, VOLUME_FLAG
from apply.volumes.vg_commands import allow_autoactivation, change_advice, stop_skipping
from store.codes.audit import mounts as codes
from store.codes.entry import Effect
from store.shell import shell_command

_REJECT_INSTEAD = (
    "make `filter` and `global_filter` in /etc/lvm/lvm.conf and lvmlocal.conf reject only the unwanted devices, such as the disks of "
    "guests. At boot, this version of LVM sees a map only by a name such as /dev/dm-1, so a pattern that accepts its link has no effect"
)
_VOLUME_CHANGES = {SKIP_FLAG: stop_skipping, VOLUME_FLAG: allow_autoactivation}


def _hidden_groups(evidence: AuditEvidence) -> Iterator[Result]:
    for node, facts in evidence.facts(NeededGroupFacts).items():
        for group in facts.groups:
            if group.doubt:
                text = about("volume group {group}: {reason}", group=group.name, reason=group.doubt)
                yield NotChecked(node, text, group.luns, layer=group.name)
            elif group.hidden:
                problem = about("volume group {group} is active, but LVM does not find all of its devices", group=group.name)
                yield Warn(node, problem, _visibility_cure(group, misses_links=facts.misses_links), group.luns, group.name)
        yield from totals(node, sum(not group.doubt for group in facts.groups), facts.unknown)


def _visibility_cure(group: NeededGroup, *, misses_links: bool) -> str:
    """Return the cures for filters and for the devices file. Unlike vgimportdevices, lvmdevices does not write the group's metadata."""
    if not group.devices:
        return ""
    patterns = ", ".join(f'"a|^{device}$|"' for device in group.devices)
    accept = f"add {patterns} at the start of `filter` and `global_filter` in /etc/lvm/lvm.conf and lvmlocal.conf"
    additions = " and ".join(f"`{shell_command('lvm', 'lvmdevices', '--adddev', device)}`" for device in group.devices)
    return (
        f"If LVM uses the devices file /etc/lvm/devices/system.devices, run {additions}. "
        f"Otherwise, {_REJECT_INSTEAD if misses_links else accept}. "
        "Then check that `vgs --readonly` lists the group without a warning"
    )


def _inactive_volumes(evidence: AuditEvidence) -> Iterator[Result]:
    for node, facts in evidence.facts(NeededGroupFacts).items():
        examined = 0
        needed = [(group, volume) for group in facts.groups for volume in group.volumes]
        for group, volume in needed:
            name = f"{group.name}/{volume.name}"
            doubt = group.doubt or volume.doubt
            if doubt or group.hidden:
                text = about("logical volume {volume}: {reason}", volume=name, reason=doubt or "see the warning vg-hidden")
                yield NotChecked(node, text, group.luns, layer=name, settle="" if doubt else steps.FIX_WARNING)
                continue
            examined += 1
            if volume.obstacles:
                template = "the boot needs the logical volume {volume}, but LVM would not activate it because of {causes}"
                problem = about(template, volume=name, causes=describe_obstacles(volume.obstacles))
                yield Warn(node, problem, _activation_cure(node, group, volume), group.luns, name, faults=" ".join(volume.obstacles))
        yield from totals(node, examined, facts.unknown)


def _activation_cure(node: str, group: NeededGroup, volume: NeededVolume) -> str:
    """Return a cure. It has no command that would activate other volumes."""
    if EARLY_FILTER in volume.obstacles:
        return f"If a service activates it, accept this warning. Otherwise, {_REJECT_INSTEAD}"
    if not _VOLUME_CHANGES.keys() >= set(volume.obstacles):
        return ""
    steps = ". Then ".join(change_advice(_VOLUME_CHANGES[flag](group.name, volume.name), {node: group.lock}) for flag in volume.obstacles)
    others = "Every host that sees the group then activates it, so first limit their `auto_activation_volume_list` to what they need"
    return f"If a service activates it, accept this warning. Otherwise {steps}. {others}"


CHECKS: tuple[Check, ...] = (
    Check(
        codes.VG_HIDDEN,
        "LVM finds the volume groups that the host needs",
        "After a reboot, the group's volumes are not activated",
        _hidden_groups,
        objects=Objects("volume group"),
        failover=Effect.NONE,
        reboot=Effect.NEEDED,
        needs=(NeededGroupFacts,),
    ),
    Check(
        codes.VOLUME_NOT_ACTIVATED,
        "LVM activates the logical volumes that the boot mounts",
        "After a reboot, the file system is not mounted, and the boot waits for it",
        _inactive_volumes,
        objects=Objects("logical volume"),
        failover=Effect.NONE,
        reboot=Effect.NEEDED,
        needs=(NeededGroupFacts,),
    ),
)
