"""The layers of the mounts on LUNs, according to the units that the next boot starts.

A mount returns if the default target leads to its unit, which is the admin's or comes from systemd's fstab generator. Its source, type
and options must be right, and the mounts and units that it requires must be able to start. An entry without a source is not checked if it
has `_netdev` or would stop the boot. So is a local entry that is not mounted, and whose options may stop the boot.

| mounted at boot by | the rules are in |
|--|--|
| the initramfs | `entry_options` |
| a unit | `mount_sources`, `entry_options`, `mount_units` and `cluster_file_systems` |
| a program, such as ZFS or a container runtime | `mounters` |
| nothing | `mount_units` |
"""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from agent.features.audit.layers.cluster_file_systems import cluster_service_doubt
from agent.features.audit.layers.devices import Devices, Setup
from agent.features.audit.layers.entry_options import EntryOptions
from agent.features.audit.layers.file_backed import is_root_of_container, loop_files, overlay_directories
from agent.features.audit.layers.model import Layer, fails, not_checked, returns
from agent.features.audit.layers.mount_sources import MountSources
from agent.features.audit.layers.mount_table import MountTable
from agent.features.audit.layers.mount_units import MountUnits
from agent.features.audit.layers.mounters import Mounter, Mounters
from apply.cells.audit.layers import Kind, Verdict
from apply.host.kernel.mounts import Mount
from apply.multipathd.topology import sanitize
from apply.volumes.boot.entries import INITRAMFS_MOUNTS
from apply.volumes.boot.mount_options import is_bind
from apply.volumes.boot.units import path_of, unit_name
from store.codes.audit.mounts import MOUNT_SOURCE_WRONG


class _MountPoint(NamedTuple):
    """A place with the name of its unit, which need not exist. If it is mounted now, it also has that mount and its block device."""

    place: str
    unit: str
    mount: Mount | None
    kernel_name: str

    def layer(self, verdict: Verdict, below: Sequence[Layer] = (), starter: str = "") -> Layer:
        return Layer(Kind.MOUNT, sanitize(self.place), verdict, below, unit=starter)


class Mounts:
    """The mounts that one host has now, or sets up at boot. All methods block."""

    def __init__(self, devices: Devices, platform: str, pools_of_storages: Collection[str]) -> None:
        self._devices = devices
        self._units = devices.boot.units
        self._table = MountTable(devices.backings.inventory.mounts)
        self._options = EntryOptions(devices.boot, self._table.by_place.values())
        self._sources = MountSources(devices, self._options)
        self._mounters = Mounters(devices, platform, pools_of_storages)
        self.mount_units = MountUnits(devices, self._table)
        self._layers: dict[str, Layer | None] = {}

    def layers(self) -> list[Layer]:
        """Return the layer of each mount that is on a LUN."""
        places = {*self._table.by_place, *map(path_of, self.mount_units.started(".mount"))}
        return [layer for layer in map(self._layer_at, sorted(places)) if layer is not None]

    def holding(self, path: str) -> Layer | None:
        """Return the layer of the mount that contains a path. Links are not followed, because a mount can hang."""
        return self._layer_at(self._table.place_containing(path))

    def _layer_at(self, place: str) -> Layer | None:
        if place not in self._layers:
            self._layers[place] = None  # ends a cycle of bind mounts
            self._layers[place] = self._build(place)
        return self._layers[place]

    def _build(self, place: str) -> Layer | None:
        mount = self._table.by_place.get(place)
        kernel_name = self._devices.backings.mounts.get(place, "") if mount else ""
        point = _MountPoint(place, unit_name(place, "mount"), mount, kernel_name)
        if place in INITRAMFS_MOUNTS:
            return self._by_initramfs(point)
        if self._units.starts(point.unit) and self._units.exists(point.unit):
            return self._by_unit(point)
        if mounter := self._mounters.of(place, mount):
            return self._by_program(point, mounter)
        return self._not_started(point)

    def _by_initramfs(self, point: _MountPoint) -> Layer | None:
        below = self._below(point, Setup("the initramfs"))
        if not below:
            return None
        return point.layer(self._option_doubt(point, source="") or returns("the initramfs mounts it"), below)

    def _by_unit(self, point: _MountPoint) -> Layer | None:
        unit = point.unit
        source = self._units.value(unit, "Mount.What")
        if source.startswith("/dev/"):
            below, source_obstacle = self._device_source(point, source)
        else:
            below, source_obstacle = self._other_source(point, source)
        if not below:
            doubt = self._sources.doubt_without_lun(unit, source, point.mount)
            return point.layer(doubt) if doubt else None
        verdict = self.mount_units.started_verdict(
            unit,
            self.mount_units.name_obstacle(unit),
            source_obstacle,
            self._options.read_only_obstacle(unit, point.mount),
            self._option_doubt(point, source),
            self._cluster_doubt(point, source),
        )
        return point.layer(verdict, below, self.mount_units.starter(unit))

    def _by_program(self, point: _MountPoint, mounter: Mounter) -> Layer | None:
        below = self._below(point, mounter.setup)
        if not below:
            return None
        verdict, services = self._mounters.verdict(mounter)
        return point.layer(verdict, [*services, *below])

    def _not_started(self, point: _MountPoint) -> Layer | None:
        below = self._below(point, Setup())
        if not below:
            return None
        verdict, starters = self.mount_units.not_started(point.unit, point.place)
        return point.layer(verdict, [*starters, *below])

    def _option_doubt(self, point: _MountPoint, source: str) -> Verdict | None:
        file_system = point.mount.kind if point.mount else self._sources.file_system_type(source)
        return self._options.doubt(point.unit, file_system, point.mount, point.kernel_name)

    def _cluster_doubt(self, point: _MountPoint, source: str) -> Verdict | None:
        if not source.startswith("/dev/"):
            return None  # the layer below a bind mount has the doubt
        if point.mount is not None:
            return cluster_service_doubt(self._devices.boot, point.unit, point.mount.kind, point.mount.options)
        return cluster_service_doubt(self._devices.boot, point.unit, self._sources.file_system_type(source), "")

    def _device_source(self, point: _MountPoint, source: str) -> tuple[list[Layer], Verdict | None]:
        """Return the layers below a unit whose source is a device, and the verdict unless its type is right."""
        device_layer = self._devices.named(source, point.kernel_name, Setup(), key=point.place, code=MOUNT_SOURCE_WRONG)
        below = [device_layer] if device_layer else self._loops(point.kernel_name)
        return below, self._sources.type_obstacle(point.unit, source, point.mount)

    def _other_source(self, point: _MountPoint, source: str) -> tuple[list[Layer], Verdict | None]:
        """Return the layers below a unit whose source is no device, and the verdict unless that source is what is mounted."""
        mount = point.mount
        below = self._below(point, Setup())
        if mount is None or (mount.kind == "zfs" and source == mount.source):
            return below, None
        options = self._options.of(point.unit)
        if not is_bind(options):
            return below, self._file_source_obstacle(point, source, options)
        if not source.startswith("/"):
            return below, _wrong_source(source)
        origin = self._table.origin_of_bind(mount, source)
        if origin is None:
            reason = f"its source {sanitize(source)} is not known to be what is mounted"
            return below, not_checked("unproven-source", reason, "Name the source without links")
        if origin_layer := self._layer_at(origin.where):
            return [origin_layer], None
        return below, None

    def _file_source_obstacle(self, point: _MountPoint, source: str, options: str) -> Verdict | None:
        """Return the verdict on an entry, unless it names the file of its loop mount or the directories of its overlay."""
        paths = self._paths_below(point)
        if not paths:
            return _wrong_source(source)
        if paths in ([source], overlay_directories(options)):
            return None
        reason = f"its entry does not name {sanitize(' and '.join(paths))}"
        return not_checked("unproven-source", reason, "Name the mounted files without links")

    def _below(self, point: _MountPoint, setup: Setup) -> list[Layer]:
        """Return the layers below the current mount, whatever its entry names. There are none unless it is on a LUN."""
        if point.mount is not None and point.mount.kind == "zfs":
            pool = self._devices.pool(point.mount.source.partition("/")[0], setup)
            return [pool] if pool else []
        if paths := self._paths_below(point):
            holders = dict.fromkeys(map(self.holding, paths))
            return [layer for layer in holders if layer is not None]
        if not point.kernel_name:
            return []
        inventory = self._devices.backings.inventory
        members = inventory.members(inventory.device(point.kernel_name))
        return self._devices.all_of(members, setup) or self._loops(point.kernel_name)

    def _paths_below(self, point: _MountPoint) -> list[str]:
        """Return the file or the directories that a loop mount or an overlay shows."""
        mount = point.mount
        if mount is not None and mount.kind == "overlay":
            return [] if is_root_of_container(mount.where) else overlay_directories(mount.options)
        if point.kernel_name.startswith("loop"):
            return loop_files(self._devices.backings, point.kernel_name)
        return []

    def _loops(self, kernel_name: str) -> list[Layer]:
        """Return the layers of the loop devices at or below a device whose files are on a LUN."""
        verdict = not_checked(
            "loop-device", "the audit does not know what sets up this loop device", "Check that an enabled service does that at boot"
        )
        files = {file: self.holding(file) for file in loop_files(self._devices.backings, kernel_name)}
        return [Layer(Kind.UNKNOWN, sanitize(file), verdict, [mount]) for file, mount in files.items() if mount is not None]


def _wrong_source(source: str) -> Verdict:
    problem = f"its source {sanitize(source)!r} is not the device that is mounted"
    return fails("wrong-source", problem, "Correct the entry", MOUNT_SOURCE_WRONG)
