"""The walk from a block device down to its LUNs. A device without a LUN below it has no layer."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from functools import cached_property
from typing import NamedTuple

from agent.features.audit.layers.cluster_manager import ClusterManager
from agent.features.audit.layers.encrypted import opening_of
from agent.features.audit.layers.maps import Maps
from agent.features.audit.layers.model import Layer, not_checked, returns
from agent.features.audit.layers.names import Names
from agent.features.audit.layers.next_boot import NextBoot
from agent.features.audit.layers.raid import Array
from agent.features.audit.layers.starters import cluster_starter, program_starters
from agent.features.audit.layers.volumes import GROUP_UUID, Volumes
from agent.features.audit.layers.zfs import import_verdict
from apply.cells.audit.boot import LIBVIRT, PROXMOX
from apply.cells.audit.layers import DOES_NOT_RETURN, RETURNS, Kind, Verdict
from apply.host.kernel.disks import whole_disk
from apply.multipathd.topology import sanitize
from apply.volumes.boot.backing import Backings
from apply.volumes.boot.entries import present_device
from apply.volumes.inventory.model import BlockDevice, vg_in_dm_name
from store.codes.audit.mounts import MOUNT_SOURCE_WRONG

PROXMOX_STORAGE, LIBVIRT_POOL = "a storage of Proxmox VE", "a pool of libvirt"


class Setup(NamedTuple):
    """The programs that set up some of the layers below one user. All other layers need the evidence of their kind."""

    of_all: str = ""
    """The program that creates everything above the maps, such as the initramfs."""
    opens: str = ""
    """The program that opens encrypted volumes."""
    activates: str = ""
    """The storage or the pool that activates logical volumes, or imports a ZFS pool."""
    may_activate: str = ""
    """A program that may activate logical volumes."""


class Devices:
    """The layers of one host's block devices. All methods block."""

    def __init__(self, boot: NextBoot, backings: Backings, maps: Maps, volumes: Volumes, names: Names) -> None:
        self.boot = boot
        self.backings = backings
        self.manager = ClusterManager(boot.root)
        self._inventory = backings.inventory
        self._maps = maps
        self._volumes = volumes
        self._names = names
        self._layers: dict[tuple[str, Setup], Layer | None] = {}
        self._groups: dict[tuple[str, str, Setup], Layer | None] = {}

    def of(self, kernel: str, setup: Setup = Setup()) -> Layer | None:  # noqa: B008 (immutable)
        """Return the layer of the device with this kernel name."""
        device = self._inventory.device_or_partition(kernel)
        key = (kernel, Setup() if device.is_map else setup)
        if kernel and key not in self._layers:
            self._layers[key] = None  # ends a cycle in a tree that changes during the scan
            self._layers[key] = self._build(device, setup)
        return self._layers.get(key)

    def all_of(self, kernels: Iterable[str], setup: Setup) -> list[Layer]:
        """Return the layers of those of the devices that have one."""
        return [layer for kernel in kernels if (layer := self.of(kernel, setup)) is not None]

    def named(self, path: str, expected: str, setup: Setup, *, key: str, code: str) -> Layer | None:
        """Return the layer of a name in /dev. `expected` is the device that its user has now, if any.

        The check `code` warns of the name under `key`.
        """
        kernel = present_device(path, self.boot.root)
        # While udev processes a path, a link to its map can lead to the path.
        top = kernel if not expected or (kernel.startswith("dm-") and not expected.startswith("dm-")) else expected
        below = self.all_of(self._inventory.members(BlockDevice(top, "")), setup) or self.all_of([expected, kernel], setup)
        if not below:
            return None
        return Layer(Kind.NAME, sanitize(path), self._names.verdict(path, kernel, expected, code), below, keys=[sanitize(key)])

    def volume(self, group_name: str, name: str, setup: Setup, uuid: str = "") -> Layer | None:
        """Return the layer of a logical volume, which need not be active."""
        group, full_name = self.group(group_name, setup, uuid), f"{group_name}/{name}"
        if group is None or group.verdict.result != RETURNS:
            return group  # LVM has no answer on a volume until it finds the group
        if setup.of_all:
            return Layer(Kind.VOLUME, sanitize(full_name), returns(f"{setup.of_all} activates it"), [group])
        verdict, software = self._volumes.verdict(group_name, name, setup.activates)
        if verdict.result == DOES_NOT_RETURN and setup.may_activate:
            verdict = not_checked(
                verdict.faults, f"{verdict.evidence}, but {setup.may_activate} may", "Check that it activates the volumes that it uses"
            )
        if verdict.result == RETURNS and group_name in self._thin_groups and self.boot.program("thin_check") is None:
            verdict = not_checked(
                "thin-check", "some versions of LVM activate no thin pool without thin_check", "Install thin-provisioning-tools"
            )
        verdict, starters = self.unless_managed(verdict, group_name)
        starters += program_starters(self.boot, LIBVIRT) if setup.activates == LIBVIRT_POOL else []
        return Layer(Kind.VOLUME, sanitize(full_name), verdict, [*starters, *software, group])

    def group(self, name: str, setup: Setup, uuid: str = "") -> Layer | None:
        """Return the layer of a volume group. A volume needs all of its physical volumes, because LVM waits for the complete group."""
        setup = Setup(setup.of_all, setup.opens)
        if (name, uuid, setup) not in self._groups:
            members = [kernel for own, kernel in self._volumes.members.get(name, ()) if not uuid or own in (uuid, "")]
            self._groups[name, uuid, setup] = None
            if below := self.all_of(dict.fromkeys(members), setup):
                self._groups[name, uuid, setup] = self._group(name, uuid, members, below, setup)
        return self._groups[name, uuid, setup]

    def _group(self, name: str, uuid: str, members: Sequence[str], below: Sequence[Layer], setup: Setup) -> Layer:
        if setup.of_all:
            return Layer(Kind.GROUP, sanitize(name), returns(f"{setup.of_all} finds it with settings of its own"), below)
        return self._volumes.group(name, uuid, {wwid for kernel in members for wwid in self.backings.of(kernel).luns}, below)

    def pool(self, name: str, setup: Setup) -> Layer | None:
        """Return the layer of an imported ZFS pool."""
        below = self.all_of(self._pool_members.get(name, ()), Setup(setup.of_all))
        if not below:
            return None
        program = setup.of_all or setup.activates
        verdict = returns(f"{program} imports it") if program else import_verdict(self.boot, name, below)
        verdict, starters = self.unless_managed(verdict, name)
        starters += program_starters(self.boot, PROXMOX) if program == PROXMOX_STORAGE else []
        return Layer(Kind.POOL, sanitize(name), verdict, [*starters, *below])

    def unless_managed(self, verdict: Verdict, name: str) -> tuple[Verdict, list[Layer]]:
        """Return the verdict on something that the boot does not set up, unless a cluster manager does or may do so.

        The list has the manager's service if the verdict depends on it.
        """
        if verdict.result == RETURNS or verdict.is_unreadable or not self.manager.name:
            return verdict, []
        if self.manager.manages(name):
            evidence = f"a resource of {self.manager.name} sets it up on the node that runs the service"
            return returns(evidence), [cluster_starter(self.boot, self.manager.unit)]
        settle = f"Check that {self.manager.name} manages it. If so, do not set it up at boot, because two nodes could then use it"
        return not_checked(verdict.faults, f"{verdict.evidence}, and {self.manager.name} is running", settle, verdict.code), []

    def _build(self, device: BlockDevice, setup: Setup) -> Layer | None:
        if device.is_map:
            return self._maps.map(device)
        if device.volume:
            return self.volume(vg_in_dm_name(device.name), device.volume, setup, device.uuid[GROUP_UUID])
        lower = self._lower(device)
        if not lower:
            return self._disk(device)
        below = self.all_of(lower, setup)
        if not below:
            return None
        if device.partition:
            return self._maps.partition(device, below[0])
        if device.uuid.startswith("CRYPT-SUBDEV"):  # the integrity layer, which is opened together with its volume
            return below[0]
        if device.uuid.startswith("CRYPT-"):
            return self._encrypted(device, lower[0], below, setup)
        if device.kernel.startswith("md"):
            return self._array(device, lower, below, setup)
        verdict = not_checked(
            "unknown-kind", "the audit does not know this kind of device", "Check that an enabled service sets it up at boot"
        )
        program = setup.of_all or setup.opens
        return Layer(Kind.UNKNOWN, sanitize(device.name or device.kernel), returns(f"{program} sets it up") if program else verdict, below)

    def _lower(self, device: BlockDevice) -> Sequence[str]:
        if device.partition and not device.uuid:
            return [whole_disk(device.kernel)]
        if device.kernel.startswith("loop"):
            return self._inventory.below_loop(device.kernel)
        return self._inventory.below(device.kernel)

    def _disk(self, device: BlockDevice) -> Layer | None:
        if mpath := self.backings.map_of_path(device.kernel):
            return self.of(mpath.kernel)
        luns = self.backings.of(device.kernel).luns
        return self._maps.disk(device, min(luns)) if luns else None

    def _encrypted(self, device: BlockDevice, lower: str, below: Sequence[Layer], setup: Setup) -> Layer:
        name = sanitize(device.name)
        if program := setup.of_all or setup.opens:
            return Layer(Kind.LUKS, name, returns(f"{program} opens it"), below)
        verdict, source, unit = opening_of(self.boot, device)
        if source.startswith("/dev/") and not self._inventory.device(lower).uuid.startswith("CRYPT-SUBDEV"):
            below = [self.named(source, lower, setup, key=name, code=MOUNT_SOURCE_WRONG) or below[0]]
        elif source and not source.startswith("/dev/"):
            verdict = not_checked(
                "wrong-source", f"its line in /etc/crypttab has the source {sanitize(source)}, which is no device", "Correct the line"
            )
        # `mount-source-wrong` warns of a volume without a line under the mount points that need it.
        users = (device, *self._inventory.above([device])) if verdict.code else ()
        keys = [sanitize(place) for user in users for place in self._inventory.mount_points(user)]
        verdict, starters = self.unless_managed(verdict, device.name)
        return Layer(Kind.LUKS, name, verdict, [*starters, *below], keys=keys, unit=unit)

    def _array(self, device: BlockDevice, lower: Sequence[str], below: Sequence[Layer], setup: Setup) -> Layer:
        array = Array(self.boot, device, [self._inventory.device_or_partition(kernel) for kernel in lower])
        if setup.of_all:
            return Layer(Kind.MD, sanitize(array.name), returns(f"{setup.of_all} assembles it"), below)
        software = self.boot.software("mdadm", rules=["*-md-raid-assembly|65-md-incremental", "*-md-raid-arrays"])
        verdict, starters = self.unless_managed(array.verdict(), f"/dev/{device.kernel}")
        return Layer(Kind.MD, sanitize(array.name), verdict, [*starters, *software, *below])

    @cached_property
    def _pool_members(self) -> dict[str, list[str]]:
        members = defaultdict(list)
        for device in self.backings.carriers:
            if pool := self._inventory.pool(device):
                members[pool].append(device.kernel)
        return members

    @cached_property
    def _thin_groups(self) -> set[str]:
        return {vg_in_dm_name(device.name) for device in self._inventory.mapper_devices() if device.uuid.endswith("-tpool")}
