"""The layers of the mounts and swap areas on LUNs, according to the units that the next boot starts.

A mount returns if the default target leads to its unit, which is the admin's or comes from systemd's fstab generator. Its source, type
and options must be right, and the mounts and units that it requires must be able to start. An entry without a source is not checked if it
has `_netdev` or would stop the boot. So is a local entry that is not mounted, and whose options may stop the boot.

An `x-systemd.device-timeout` below 30 seconds in fstab or crypttab is proven only if the device came in that time at the last boot. A
longer one is in doubt if the device came later during that boot. An automount is exempt, because the next access tries again. An
`x-systemd.mount-timeout` or a unit's own timeout below 30 seconds needs a start by systemd that met it.
"""

import re
from collections.abc import Collection, Iterator, Sequence
from functools import cached_property
from pathlib import PurePosixPath

from agent.features.audit.layers.devices import PROXMOX_STORAGE, Devices, Setup
from agent.features.audit.layers.entry_options import ENDS_IN_EMERGENCY, EntryOptions
from agent.features.audit.layers.file_backed import is_root_of_container, loop_files, overlay_directories
from agent.features.audit.layers.model import Layer, any_objection, fails, not_checked, returns, unreadable
from agent.features.audit.layers.mounters import Mounter, runtime_of
from agent.features.audit.layers.starters import program_starters
from apply.cells.audit.boot import LIBVIRT, PROXMOX
from apply.cells.audit.layers import RETURNS, Kind, Verdict
from apply.host.kernel.mounts import Mount
from apply.host.udev_database import udev_properties
from apply.multipathd.topology import sanitize
from apply.volumes.boot.entries import FSTAB, INITRAMFS_MOUNTS, present_device
from apply.volumes.boot.generators import GENERATORS, generator_of
from apply.volumes.boot.login_owners import pool_mount_points
from apply.volumes.boot.mount_options import is_bind
from apply.volumes.boot.units import path_of, unit_name
from store.codes.audit.boot import SERVICE_NOT_ENABLED
from store.codes.audit.mounts import MOUNT_SOURCE_WRONG
from store.shell import shell_command

_ONLY_HERE = "An entry is wrong if this file system moves between nodes, as under a cluster manager. Then accept this warning. Otherwise"
_ADD_SWAP = "If the host needs it, add it to /etc/fstab without `noauto`, and unmask its unit"
_MOVE_SWAP = (
    "Move it to a local disk. If a service enables it after the login, or the host can do without it, accept this warning. "
    "Before version 261, systemd would wait for an entry in /etc/fstab before it starts the network"
)
_OTHER_NETWORK_DEVICES = ("/dev/rbd", "/dev/nbd", "/dev/drbd")
_EXT = ("ext2", "ext3", "ext4")


class Mounts:
    """The mounts and swap areas that one host has now, or sets up at boot. All methods block."""

    def __init__(self, devices: Devices, platform: str, pools_of_storages: Collection[str]) -> None:
        self._devices = devices
        self._boot = devices.boot
        self._units = devices.boot.units
        self._inventory = devices.backings.inventory
        self._sources = devices.backings.mounts
        self._platform = platform
        self._pools_of_storages = pools_of_storages
        self._layers: dict[str, Layer | None] = {}
        self._options = EntryOptions(self._boot, self._mounted.values())

    def layers(self) -> list[Layer]:
        """Return the layer of each that is on a LUN."""
        places = {*self._mounted, *map(path_of, self._started(".mount"))}
        swaps = dict.fromkeys(self._inventory.swap_areas, "")
        for unit in self._started(".swap"):
            source = self._units.value(unit, "Swap.What")
            kernel = present_device(source, self._boot.root)
            swaps[f"/dev/{kernel}" if kernel else source] = unit
        layers = (*map(self._mount, sorted(places)), *map(self._swap, swaps, swaps.values()))
        return [layer for layer in layers if layer is not None]

    def holding(self, path: str) -> Layer | None:
        """Return the layer of the mount that contains a path. Links are not followed, because a mount can hang."""
        return self._mount(self._mount_of(PurePosixPath(path)))

    def _started(self, suffix: str) -> list[str]:
        return sorted(unit for unit in self._units.started if unit.endswith(suffix) and self._units.exists(unit))

    @cached_property
    def _mounted(self) -> dict[str, Mount]:
        """The topmost mount at each place, without the directories that a sandbox has bound onto themselves."""
        mounts: dict[str, Mount] = {}
        real = (mount for mount in self._inventory.mounts if mount.kind != "autofs")
        for mount in sorted(real, key=lambda mount: len(mount.where)):
            above = next((mounts[str(place)] for place in PurePosixPath(mount.where).parents if str(place) in mounts), None)
            if above is None or not _shows(mount, above, mount.where):
                mounts[mount.where] = mount
        return mounts

    def _mount_of(self, path: PurePosixPath) -> str:
        return next((str(place) for place in (path, *path.parents) if str(place) in self._mounted), "/")

    def _mount(self, place: str) -> Layer | None:
        if place not in self._layers:
            self._layers[place] = None  # ends a cycle of bind mounts
            self._layers[place] = self._build(place)
        return self._layers[place]

    def _build(self, place: str) -> Layer | None:
        unit, mount, name = unit_name(place, "mount"), self._mounted.get(place), sanitize(place)
        kernel = self._sources.get(place, "") if mount else ""
        if place in INITRAMFS_MOUNTS:
            below = self._below(mount, kernel, Setup("the initramfs"))
            if not below:
                return None
            return Layer(Kind.MOUNT, name, self._option_doubt(unit, "", mount, kernel) or returns("the initramfs mounts it"), below)
        if self._units.starts(unit) and self._units.exists(unit):
            return self._with_unit(place, unit, mount, kernel)
        mounter = self._mounter_of(place, mount)
        if not (below := self._below(mount, kernel, mounter.setup if mounter else Setup())):
            return None
        verdict, starters = self._by_mounter(mounter) if mounter else self._not_started(unit, place)
        return Layer(Kind.MOUNT, name, verdict, [*starters, *below])

    def _with_unit(self, place: str, unit: str, mount: Mount | None, kernel: str) -> Layer | None:
        """Return the layer of a mount whose unit the boot starts."""
        name, source = sanitize(place), self._units.value(unit, "Mount.What")
        if source.startswith("/dev/"):
            named = self._devices.named(source, kernel, Setup(), key=place, code=MOUNT_SOURCE_WRONG)
            below, obstacle = [named] if named else self._loops(kernel), self._type_obstacle(unit, source, mount)
        else:
            below, obstacle = self._other_source(unit, source, mount, kernel)
        if not below:
            doubt = self._doubt_without_lun(unit, source, mount)
            return Layer(Kind.MOUNT, name, doubt) if doubt else None
        objections = [obstacle, self._options.read_only_obstacle(unit, mount), self._option_doubt(unit, source, mount, kernel)]
        if (where := self._units.value(unit, "Mount.Where")) and unit_name(where, "mount") != unit:
            problem = f"systemd refuses {unit}, because its name does not match Where="
            objections.insert(0, fails("wrong-where", problem, "Correct the setting"))
        automount = f"{unit.removesuffix('.mount')}.automount"  # the first access waits for the mount
        starter = automount if self._units.starts(automount) else unit
        return Layer(Kind.MOUNT, name, self._started_verdict(unit, *objections), below, unit=starter)

    def _below(self, mount: Mount | None, kernel: str, setup: Setup) -> list[Layer]:
        if mount is not None and mount.kind == "zfs":
            pool = self._devices.pool(mount.source.partition("/")[0], setup)
            return [pool] if pool else []
        if paths := self._paths_below(mount, kernel):
            return list(dict.fromkeys(layer for path in paths if (layer := self.holding(path)) is not None))
        if not kernel:
            return []
        return self._devices.all_of(self._inventory.members(self._inventory.device(kernel)), setup) or self._loops(kernel)

    def _paths_below(self, mount: Mount | None, kernel: str) -> list[str]:
        """Return the file or the directories that a loop mount or an overlay shows."""
        if mount is not None and mount.kind == "overlay":
            return [] if is_root_of_container(mount.where) else overlay_directories(mount.options)
        return loop_files(self._devices.backings, kernel) if kernel.startswith("loop") else []

    def _loops(self, kernel: str) -> list[Layer]:
        """Return the layers of the loop devices at or below a device whose files are on a LUN."""
        verdict = not_checked(
            "loop-device", "the audit does not know what sets up this loop device", "Check that an enabled service does that at boot"
        )
        files = {file: self.holding(file) for file in loop_files(self._devices.backings, kernel)}
        return [Layer(Kind.UNKNOWN, sanitize(file), verdict, [mount]) for file, mount in files.items() if mount is not None]

    def _doubt_without_lun(self, unit: str, source: str, mount: Mount | None) -> Verdict | None:
        """Return the verdict on an entry that matters although it is not known to be on a LUN."""
        if danger := self._danger_of_absence(unit, source, mount):
            reason = f"its source {sanitize(source)} does not exist, and {danger}"
            return not_checked("absent-source", reason, "Restore the source, or correct or remove the entry", MOUNT_SOURCE_WRONG)
        if mount is not None:
            return None
        content = self._content(source) if source.startswith("/dev/") else ""
        return self._options.local_doubt(unit, content or self._units.value(unit, "Mount.Type"))

    def _danger_of_absence(self, unit: str, source: str, mount: Mount | None) -> str:
        """Return why a missing source matters although it is not known to be on a LUN, or an empty string."""
        options = self._options.of(unit)
        if not self._is_absent(source) or is_bind(options):
            return ""
        if "_netdev" in options.split(",") and mount is None and not source.startswith(_OTHER_NETWORK_DEVICES):
            return "it may be a LUN, because the entry has `_netdev`"
        return f"without it {ENDS_IN_EMERGENCY}" if self._options.stops_boot(unit) else ""

    def _is_absent(self, source: str) -> bool:
        return source.startswith("/dev/") and not present_device(source, self._boot.root)

    def _other_source(self, unit: str, source: str, mount: Mount | None, kernel: str) -> tuple[list[Layer], Verdict | None]:
        """Return the layers below a unit whose source is no device, and the verdict unless that source is what is mounted."""
        below = self._below(mount, kernel, Setup())
        if mount is None or (mount.kind == "zfs" and source == mount.source):
            return below, None
        options = self._options.of(unit)
        if not is_bind(options) and (paths := self._paths_below(mount, kernel)):
            if paths in ([source], overlay_directories(options)):
                return below, None
            return below, not_checked(
                "unproven-source", f"its entry does not name {sanitize(' and '.join(paths))}", "Name the mounted files without links"
            )
        if not is_bind(options) or not source.startswith("/"):
            return below, fails(
                "wrong-source",
                f"its source {sanitize(source)!r} is not the device that is mounted",
                "Correct the entry",
                MOUNT_SOURCE_WRONG,
            )
        origin = self._mounted.get(self._mount_of(PurePosixPath(source)))
        if origin is None or not _shows(mount, origin, source):
            return below, not_checked(
                "unproven-source", f"its source {sanitize(source)} is not known to be what is mounted", "Name the source without links"
            )
        layer = self._mount(origin.where)
        return [layer] if layer else below, None

    def _type_obstacle(self, unit: str, source: str, mount: Mount | None) -> Verdict | None:
        content = self._content(source) or (mount.kind if mount else "")
        accepted = {"", "auto", content, mount.kind if mount else "", *(_EXT[_EXT.index(content) :] if content in _EXT else ())}
        kinds = self._units.value(unit, "Mount.Type").split(",")
        if not content or not accepted.isdisjoint(kinds) or (mount is not None and mount.kind.startswith("fuse")):
            return None
        problem = f"its entry has the type {sanitize(kinds[0])}, but the file system is {sanitize(content)}"
        return fails("other-type", problem, "Correct the type, and run `systemctl daemon-reload`", MOUNT_SOURCE_WRONG)

    def _option_doubt(self, unit: str, source: str, mount: Mount | None, kernel: str) -> Verdict | None:
        return self._options.doubt(unit, mount.kind if mount else self._content(source), mount, kernel)

    def _content(self, source: str) -> str:
        """Return the type of the file system on a device, if udev knows it."""
        device = self._inventory.device_or_partition(present_device(source, self._boot.root))
        return udev_properties(device.number, self._boot.root).get("ID_FS_TYPE", "")

    def _started_verdict(self, unit: str, *objections: Verdict | None) -> Verdict:
        origin = "the unit that systemd generates from /etc/fstab" if self._units.is_generated(unit) else "its unit"
        of_files = (self._boot.unit_obstacle(unit), self._requirement_obstacle(unit))
        of_last_boot = (self._boot.starts.timeout_doubt(unit), self._boot.starts.doubt(unit))
        return any_objection(*objections, *of_files, *of_last_boot) or returns(f"the boot starts {origin}")

    def _requirement_obstacle(self, unit: str) -> Verdict | None:
        """Return the verdict on a unit that requires another mount or a device that the boot cannot provide."""
        for required in self._units.required_by(unit):
            path = path_of(required)
            if required.endswith(".device"):
                is_lost = self._is_absent(path) and path != self._units.value(unit, "Mount.What")  # its own source has a layer
            elif required.endswith(".mount") and path not in self._mounted:
                is_lost = not self._units.exists(required) or self._is_absent(self._units.value(required, "Mount.What"))
            else:
                continue
            if is_lost:
                problem = f"it requires {sanitize(path)}, which does not exist or cannot be mounted"
                return fails("requirement-missing", problem, "Remove that dependency or the other entry, and run `systemctl daemon-reload`")
        return None

    def _mounter_of(self, place: str, mount: Mount | None) -> Mounter | None:
        """Return the program that makes a mount without a unit, if any."""
        if mount is not None and mount.kind == "zfs":
            if mount.source.partition("/")[0] in self._pools_of_storages:
                return Mounter(PROXMOX_STORAGE, Setup(activates=PROXMOX_STORAGE), program=PROXMOX)
            return Mounter("ZFS") if self._units.starts("zfs-mount.service") else None
        if place in self._pool_places:
            return Mounter("a pool of libvirt", program=LIBVIRT)
        if any(place == where or place.startswith(f"{where}/") for where in self._automounted):
            return Mounter("the automounter")
        return runtime_of(place, self._platform)

    def _by_mounter(self, mounter: Mounter) -> tuple[Verdict, Sequence[Layer]]:
        """Return the verdict on a mount that a program makes, and the service that this program needs."""
        if not mounter.is_certain:
            return not_checked(
                "unknown-mounter", f"it has no entry, but {mounter.name} may mount it", "Check that a program mounts it on demand"
            ), ()
        return returns(f"{mounter.name} mounts it"), program_starters(self._boot, mounter.program)

    def _not_started(self, unit: str, place: str) -> tuple[Verdict, Sequence[Layer]]:
        """Return the verdict on a mount or a swap area whose unit the boot does not start, and the targets that should start it."""
        boot, units = self._boot, self._units
        if reason := boot.unread_tables.get(FSTAB):
            return unreadable(reason), ()
        targets = [boot.service(target, code=SERVICE_NOT_ENABLED) for target in self._linked_targets(unit)]
        if units.is_masked(unit):
            verdict = fails("masked", f"{unit} is masked", f"{_ONLY_HERE}, run `{shell_command('systemctl', 'unmask', '--', unit)}`")
        elif any(target.verdict.result != RETURNS for target in targets):
            return returns("systemd generates a unit from /etc/fstab, and links it to a target"), targets
        elif units.is_generated(unit):
            verdict = fails(
                "not-started", "the boot does not start its entry in /etc/fstab", f"{_ONLY_HERE}, remove `noauto` from the entry"
            )
        elif units.exists(unit):
            verdict = fails("disabled", f"{unit} is not enabled", f"{_ONLY_HERE}, run `{shell_command('systemctl', 'enable', '--', unit)}`")
        elif generator_of(boot.root, FSTAB) is None and boot.last.has_systemd:
            verdict = fails(
                "generator-missing", f"the boot ignores /etc/fstab, because {GENERATORS[FSTAB]} is missing", "Install or unmask it"
            )
        elif generator_of(boot.root, FSTAB) is None:
            verdict = not_checked(
                "other-init", "the host does not boot with systemd", "Check that its boot mounts the file system after the login"
            )
        else:
            cure = f"{_ONLY_HERE}, add a line to /etc/fstab, with the option _netdev if the LUN is on a network"
            verdict = fails("no-entry", "neither /etc/fstab nor a unit has an entry for it", cure)
        return self._devices.unless_managed(verdict, place)

    def _linked_targets(self, unit: str) -> Iterator[str]:
        names = (unit, f"{unit.removesuffix('.mount')}.automount")
        return (target for name in names for target in self._units.generated_parents(name) if not self._units.is_masked(name))

    def _swap(self, area: str, unit: str) -> Layer | None:
        """Return the layer of a swap area, given its file or its device's own node, and the unit that the boot starts for it."""
        source = self._units.value(unit, "Swap.What") if unit else area
        if not area.startswith("/dev/"):
            lower = self.holding(area) if area.startswith("/") else None
        elif unit:
            lower = self._devices.named(source, "", Setup(), key=f"swap area {self._written(source)}", code=MOUNT_SOURCE_WRONG)
        else:
            lower = self._devices.of(area.removeprefix("/dev/"))
        if lower is None:
            return None
        if unit:
            name = sanitize(f"swap area {self._written(source)}")
            return Layer(Kind.SWAP, name, self._started_verdict(unit), [lower])
        name = f"swap area {lower.name if area.startswith('/dev/') else sanitize(area)}"
        verdict = fails("no-entry", "the boot starts no entry for it", _MOVE_SWAP if lower.is_on_network else _ADD_SWAP)
        reason = self._boot.unread_tables.get(FSTAB)
        return Layer(Kind.SWAP, name, unreadable(reason) if reason else verdict, [lower])

    def _written(self, source: str) -> str:
        """Return a source as fstab usually has it, because the rules of `mount-without-netdev` name a swap area that way."""
        return re.sub(r"^/dev/disk/by-(uuid|label|partuuid|partlabel)/", lambda match: f"{match[1].upper()}=", source)

    @cached_property
    def _pool_places(self) -> Collection[str]:
        return pool_mount_points(self._boot.root)

    @cached_property
    def _automounted(self) -> list[str]:
        """The places of automount(8). Those of systemd have units."""
        is_enabled = self._units.starts("autofs.service")
        return [mount.where for mount in self._inventory.mounts if is_enabled and mount.kind == "autofs" and mount.source != "systemd-1"]


def _shows(mount: Mount, other: Mount, path: str) -> bool:
    """Return whether a mount shows the directory that `path` leads to through the `other` mount."""
    return mount.number == other.number and PurePosixPath(mount.inside) == other.inside / PurePosixPath(path).relative_to(other.where)
