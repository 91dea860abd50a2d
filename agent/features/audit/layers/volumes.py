"""The layers of LVM's volume groups and logical volumes, according to LVM's own reports.

A volume returns if `vgs` finds its whole group, and LVM's flags, settings and system ID allow autoactivation. A guest's volume also
returns if a storage of Proxmox VE or a pool of libvirt activates it.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from agent.features.audit.layers.model import Layer, fails, not_checked, returns, unreadable
from agent.features.audit.layers.next_boot import NextBoot
from apply.cells.audit.layers import Kind, Verdict
from apply.host.kernel.files import KernelFiles
from apply.multipathd.topology import sanitize
from apply.volumes.boot.backing import Backings
from apply.volumes.boot.session_stacks import online_groups
from apply.volumes.inventory.model import vg_in_dm_name
from apply.volumes.lvm import SKIP_FLAG, VOLUME_FLAG
from apply.volumes.vg_report import AUTOACTIVATION
from store.codes.audit.mounts import VG_HIDDEN, VOLUME_NOT_ACTIVATED
from store.codes.host import PROGRAM_MISSING
from store.errors import UnavailableError

GROUP_UUID = slice(len("LVM-"), len("LVM-") + 32)
"""The part of a volume's UUID in the device mapper that is the UUID of its group."""
_FLAGS = {SKIP_FLAG: "its activation skip flag", VOLUME_FLAG: "its autoactivation flag", AUTOACTIVATION: "its group's autoactivation flag"}
_ALLOW_ACTIVATION = (
    "If a service activates it, accept this warning. For a guest of libvirt, define a pool of the type `logical` with autostart. "
    "Allow the volume's autoactivation only if no other host uses its group"
)


class LvmAnswer(NamedTuple):
    """The names and UUIDs of the complete groups, and the result of `Lvm.boot_obstacles`."""

    groups: Collection[str] = ()
    obstacles: Mapping[str, Sequence[str]] = {}
    error: UnavailableError | None = None
    dead_luns: Collection[str] = ()
    """The LUNs without a working path. LVM does not find their groups, whatever its settings are."""
    reserved: Mapping[str, str] = {}
    """The groups that LVM never activates by itself, each with the reason as the rest of a sentence about it."""


Members = Mapping[str, Sequence[tuple[str, str]]]
"""The kernel names of each group's physical volumes, each after the group's UUID if an active volume shows that."""


def groups_on_luns(backings: Backings) -> Members:
    """Return the groups that have a physical volume on a LUN. It runs no program. This call blocks."""
    inventory = backings.inventory
    online = online_groups(KernelFiles(inventory.root))
    members: dict[str, set[tuple[str, str]]] = defaultdict(set)
    idle = []

    def has_lun(name: str) -> bool:
        return any(backings.of(kernel).luns for _, kernel in members[name])

    for device in backings.carriers:
        if device.number in online and not any(holder.volume for holder in inventory.holders(device)):
            idle.append(device)
        uuid = device.uuid[GROUP_UUID]
        for kernel in inventory.below(device.kernel) if device.volume else ():
            if inventory.device(kernel).uuid[GROUP_UUID] != uuid:
                members[vg_in_dm_name(device.name)].add((uuid, kernel))
    for device in idle:
        name = online[device.number]
        # A guest's disk can contain a group with the name of one of the host's local groups.
        if name not in members or has_lun(name):
            members[name].add(("", device.kernel))
    return {name: sorted(entries) for name, entries in members.items() if has_lun(name)}


class Volumes:
    """The verdicts on one host."""

    def __init__(self, boot: NextBoot, members: Members, answer: LvmAnswer) -> None:
        self.members = members
        self._boot = boot
        self._answer = answer

    def group(self, name: str, uuid: str, luns: Collection[str], below: Sequence[Layer]) -> Layer:
        """Return the layer of a group. Its UUID is known only if it has an active volume."""
        answer = self._answer
        if answer.error is not None and answer.error.code == PROGRAM_MISSING:
            verdict = fails("not-installed", "LVM is not installed", "Install lvm2")
        elif answer.error is not None:
            verdict = unreadable(sanitize(answer.error.message))
        elif any(wwid in answer.dead_luns for wwid in luns):
            verdict = unreadable("a LUN of the group is not known to have a working path", "Restore the paths")
        elif (uuid or name) in answer.groups:
            verdict = returns("LVM finds all of its physical volumes")
        else:
            verdict = fails(VG_HIDDEN, "LVM does not find all of its devices", "", VG_HIDDEN)
        return Layer(Kind.GROUP, sanitize(name), verdict, below)

    def verdict(self, group: str, name: str, activator: str) -> tuple[Verdict, Sequence[Layer]]:
        """Return the verdict on a volume whose group LVM finds, and the software that it needs.

        The `activator` is the storage or the pool that activates the volume before it is used, if any.
        """
        if not activator and (reason := self._answer.reserved.get(group)):
            return not_checked(
                "reserved-group", f"LVM does not activate it at boot, because its group {reason}", "Check that a service activates it"
            ), ()
        obstacles = self._answer.obstacles.get(f"{group}/{name}")
        if obstacles is None:
            return not_checked("unlisted", "LVM does not list the volume", "Check it with `lvs --readonly`", VOLUME_NOT_ACTIVATED), ()
        if activator:
            obstacles = [obstacle for obstacle in obstacles if obstacle == "volume_list"]
        if obstacles:
            return fails(
                " ".join(obstacles),
                f"LVM would not activate it because of {describe_obstacles(obstacles)}",
                _ALLOW_ACTIVATION,
                VOLUME_NOT_ACTIVATED,
            ), ()
        if activator:
            return returns(f"{activator} activates it"), ()
        software = self._boot.software("lvm2", programs=["lvm"], rules=["69-*lvm*", "56-lvm|11-dm-lvm"])
        return returns("LVM's flags and settings let it activate the volume when the group is complete"), software


def describe_obstacles(obstacles: Sequence[str]) -> str:
    """Return the flags and settings from `Lvm.boot_obstacles` for people."""
    return " and ".join(_FLAGS.get(obstacle, f"{obstacle} in lvm.conf") for obstacle in obstacles)
