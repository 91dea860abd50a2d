"""The block devices that belong to one LUN, and the users that prevent their deletion."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from apply.volumes.in_use import use_at_boot
from apply.volumes.inventory.model import BlockDevice, Process, UseKind, vg_in_dm_name
from apply.volumes.inventory.reader import Inventory, describe_unread
from store.threads import run_in_thread


@dataclass(frozen=True)
class LunStack:
    """The devices of one LUN, from one scan of the host.

    `maps` has the map and its partition maps, `paths` the path devices and their partitions, and `above` all that is stacked on them.
    `mounts` has the mount points by kernel name.
    """

    inventory: Inventory
    maps: tuple[BlockDevice, ...]
    paths: tuple[BlockDevice, ...]
    above: tuple[BlockDevice, ...]
    mounts: Mapping[str, list[str]]

    @property
    def root(self) -> Path:
        """The directory that contains the host's /sys, /proc and /dev."""
        return self.inventory.root

    @property
    def devices(self) -> tuple[BlockDevice, ...]:
        """All devices of the stack."""
        return (*self.maps, *self.paths, *self.above)

    @property
    def map(self) -> BlockDevice | None:
        """The LUN's map, if the kernel has one."""
        return next((device for device in self.maps if not device.partition), None)


class StackUsers(NamedTuple):
    """The descriptions of a stack's users, and the names of the maps that are open although no user was found."""

    named: list[str]
    unexplained: frozenset[str]
    unknown: list[str]
    """The reasons why there may be further users."""
    guests: Sequence[str] = ()
    """The running guests that have the LUN itself as their disk, and not a logical volume on it."""
    direct: Sequence[str] = ()
    """The entries of `named` that are not about a logical volume, or anything on one."""

    @property
    def obstacles(self) -> list[str]:
        """The reasons not to delete the devices, for a caller without open counts."""
        return [*self.named, *self.unknown]


def read_stack(wwid: str, disks: Collection[str], root: Path, inventory: Inventory | None = None) -> LunStack:
    """Return the stack on a LUN's map and on the path devices with these names. Stacks can share an `inventory`. This call blocks."""
    inventory = inventory or Inventory(root)
    maps = tuple(inventory.maps_of(wwid))
    paths = tuple(device for disk in sorted(disks) for device in inventory.with_partitions(disk) if device.number)
    above = tuple(sorted((device for device in inventory.above((*maps, *paths)) if device.number), key=lambda device: device.name))
    return LunStack(inventory, maps, paths, above, {device.kernel: inventory.mount_points(device) for device in (*maps, *paths, *above)})


def find_users(stack: LunStack, open_counts: Mapping[str, int], own_pids: Collection[int] = (), *, with_probes: bool = False) -> StackUsers:
    """Return the users of a stack. `open_counts` is by device number, and `own_pids` are the agent's probes. This call blocks.

    A partition map is no user unless it is used itself. A program that only probes a device counts only `with_probes`.
    """

    def is_user(process: Process) -> bool:
        # The agent's own questions to a silent path keep it open.
        if process.is_agent or process.is_multipathd:
            return False
        return with_probes or not (process.is_probe or process.pid in own_pids)

    inventory = stack.inventory
    users: list[str] = []
    guests: list[str] = []
    direct: list[str] = []
    unexplained = set()
    holders = {name for device in (*stack.maps, *stack.paths) for name in device.holders}
    for device in stack.devices:
        uses = [f"backs {use.name}" if use.kind is UseKind.LOOP else f"is {use.description}" for use in inventory.uses(device)]
        openers = inventory.processes.openers(device.number)
        if programs := _describe(filter(is_user, openers)):
            uses.append(f"is open by {programs}")
        if device in stack.above:
            uses = uses or ["is active" if device.volume else "is stacked on the LUN"]
        elif not uses and not openers and open_counts.get(device.number, 0) > len(device.holders):
            unexplained.add(label(device))
        descriptions = [f"{label(device)} {use}" for use in uses]
        users += descriptions
        is_whole_lun = device not in stack.above or (device.kernel in holders and not device.volume)
        if is_whole_lun:
            direct += descriptions
            if programs := _describe(process for process in openers if is_user(process) and _is_guest(process)):
                guests.append(f"{label(device)} is open by {programs}")
    places = {where for device in stack.devices for where in stack.mounts[device.kernel]} - {"/"}
    for where, processes in sorted(inventory.processes.file_users(places).items()):
        users.append(f"files in {where} are open by {_describe(processes)}")
    return StackUsers(users, frozenset(unexplained), describe_unread(inventory.unread), guests, direct)


class StackUsageCheck(NamedTuple):
    """The `UsageCheck` for a host without dmsetup, such as a simulated one."""

    root: Path
    with_boot: bool = True

    async def reason(self, wwid: str, name: str = "") -> str:
        """Return the first user of the LUN's map, or an empty string."""
        return await run_in_thread(self._first_user, wwid, name)

    def _first_user(self, wwid: str, name: str) -> str:
        stack = read_stack(wwid, (), self.root)
        user = next(iter(find_users(stack, {}).obstacles), "")
        if user or not self.with_boot:
            return user
        return use_at_boot(self.root, wwid, name, stack.map.kernel if stack.map else "")


def label(device: BlockDevice) -> str:
    """Return the name by which an admin knows a device."""
    return f"logical volume {vg_in_dm_name(device.name)}/{device.volume}" if device.volume else device.name or device.kernel


def _is_guest(process: Process) -> bool:
    return process.guest is not None or process.may_be_guest


def _describe(processes: Iterable[Process]) -> str:
    """Return the programs for display. The scope of a Proxmox VE guest is only its number."""
    names = {f"{process.name} (guest {process.scope})" if process.scope.isdecimal() else process.program for process in processes}
    return ", ".join(sorted(names))
