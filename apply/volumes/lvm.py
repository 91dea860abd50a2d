"""A wrapper around the LVM commands: reports, and the few changes that an admin can request.

No command is forced or answered with `yes`. If LVM prompts before overwriting something, it gets no answer and aborts.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple

import msgspec

from apply.host.run_command import ProgramOutput, ProgramRunner
from apply.volumes.inventory.reader import Inventory
from apply.volumes.lvm_errors import lvm_error
from apply.volumes.lvm_patterns import FILTERS, Action, action_for
from apply.volumes.lvm_settings import AUTOMATIC_LIST, strings_in
from apply.volumes.usage import classify_device
from apply.volumes.vg_report import AUTOACTIVATION, PVS_FIELDS, LvmReport, parse_report
from store.codes.storages import LVM_GARBAGE
from store.errors import UnavailableError
from store.threads import run_in_thread

REPORT_SECONDS = 30.0
CHANGE_SECONDS = 120.0
PLAIN_REPORT = (
    'report { binary_values_as_numeric=0 compact_output=0 compact_output_cols="" prefixes=0 } log { command_names=0 report_command_log=0 }'
)
"""Overrides for the lvm.conf settings that would alter a JSON report. All settings of LVM 2.03.16 were tested."""
_WITHOUT_WAITING = ("--config", "global/wait_for_locks=0")
"""Makes a command raise `LvmLocked` instead of waiting, because the check of the disk before a write would age meanwhile."""
AUTOACTIVATION_FLAG_VERSION = (2, 3, 12)
"""The first LVM version in which autoactivation can be disabled per volume group."""
DEVICES_OPTION_VERSION = (2, 3, 12)
"""The first LVM version with the option `--devices`."""
EVENTS_ONLY_VERSION = (2, 3, 15)
"""The first LVM version that activates volumes at boot only after udev's events."""
LINKS_AT_BOOT_VERSION = (2, 3, 17)
"""The first of those versions whose filters also see the links of a device that udev has just announced."""
VOLUME_FLAG = "lv_autoactivation"
SKIP_FLAG = "lv_skip_activation"
EARLY_FILTER = "filter"

_VERSION = re.compile(r"LVM version:\s*(\d+)\.(\d+)\.(\d+)")


class PhysicalVolume(NamedTuple):
    """The sizes of a physical volume. `size_bytes` counts whole extents, which begin at `data_offset`. Outside a group it has none."""

    name: str
    size_bytes: int
    device_bytes: int
    data_offset: int
    extent_bytes: int
    tail_bytes: int = 0
    """The size of the second metadata area, which is at the end of the device."""

    @property
    def can_grow(self) -> bool:
        """Whether the device has room that the volume does not use."""
        if not self.extent_bytes:
            return self.size_bytes < self.device_bytes
        return self.data_offset + self.size_bytes + self.extent_bytes + self.tail_bytes <= self.device_bytes


class Lvm:
    """The LVM of the host whose /sys is below `root`. Every method may raise UnavailableError (see `ProgramRunner`, and `lvm-failed`)."""

    def __init__(self, programs: ProgramRunner, root: Path = Path("/")) -> None:
        self._programs = programs
        self._root = root
        self._version: tuple[int, ...] = ()

    async def is_installed(self) -> bool:
        """Return whether LVM is installed on this host."""
        return await self._programs.has("lvm")

    async def report(self, only: Sequence[str] = ()) -> LvmReport:
        """Return the devices and volume groups that LVM currently sees. See `rows` for `only`."""
        fields = (*PVS_FIELDS, AUTOACTIVATION) if await self.supports_autoactivation_flag() else PVS_FIELDS
        try:
            text = await self._query("pvs", "--all", "--units", "b", "--nosuffix", "-o", ",".join(fields), only=only)
        except UnavailableError:
            self._version = ()  # the installed version may have changed
            raise
        return await run_in_thread(parse_report, text, partial(classify_device, root=self._root, inventory=Inventory(self._root)))

    async def supports_autoactivation_flag(self) -> bool:
        """Return whether this LVM version can disable autoactivation per volume group."""
        return await self._read_version() >= AUTOACTIVATION_FLAG_VERSION

    async def _read_version(self) -> tuple[int, ...]:
        if not self._version:
            match = _VERSION.search((await self._run("version", seconds=REPORT_SECONDS)).stdout)
            self._version = tuple(map(int, match.groups())) if match else (0,)
        return self._version

    async def activated_at_boot(self, group: str) -> bool:
        """Return whether LVM autoactivates any volume of a group, according to the group's metadata and this host's lvm.conf."""
        if not any(await self._volumes(group, "lv_autoactivation" if await self.supports_autoactivation_flag() else "lv_name")):
            return False
        settings = [await self.setting(f"activation/{name}") for name in (AUTOMATIC_LIST, "volume_list")]
        if settings == [None, None] and await self.setting("global/event_activation") != "0":
            return True  # this saves a report on all groups
        return any(name.startswith(f"{group}/") for name in await self.volumes_at_boot())

    async def volumes_at_boot(self) -> set[str]:
        """Return the volumes that have no `boot_obstacles`."""
        return {name for name, obstacles in (await self.boot_obstacles()).items() if not obstacles}

    async def protected_groups(self) -> set[str]:
        """Return the groups that lvmlockd or a system ID reserves for one host at a time."""
        rows = await self.rows("vgs", ("vg_name", "vg_lock_type", "vg_systemid"), "--readonly", only=())
        return {row["vg_name"] for row in rows if needs_locks(row) or row["vg_systemid"]}

    async def system_ids(self) -> set[str]:
        """Return the system IDs whose groups this host may activate (lvmsystemid(7))."""
        own = (await self._run("systemid", seconds=REPORT_SECONDS)).stdout.partition("system ID:")[2].strip()
        return {own, *strings_in(await self.setting("local/extra_system_ids") or "[]")}

    async def activated_by_events(self, devices: Sequence[str]) -> set[str]:
        """Return the volumes on these devices that a udev event may activate, as `group/volume`."""
        if await self.setting("global/event_activation") == "0":
            return set()
        return await self.autoactivated(devices)

    async def autoactivated(self, devices: Sequence[str] = ()) -> set[str]:
        """Return the volumes on these devices, or on all, that the metadata and lvm.conf allow LVM to autoactivate, as `group/volume`."""
        obstacles = await self._activation_obstacles(devices, [AUTOMATIC_LIST])
        return {name for name, of_volume in obstacles.items() if not of_volume}

    async def boot_obstacles(self) -> dict[str, list[str]]:
        """Return the flags and the settings of lvm.conf that keep the next boot from activating each volume, by `group/volume`."""
        obstacles = await self._activation_obstacles((), [AUTOMATIC_LIST, "volume_list"])
        of_host = [EARLY_FILTER] if await self._rejects_maps_at_boot() else []
        if await self._read_version() >= EVENTS_ONLY_VERSION and await self.setting("global/event_activation") == "0":
            of_host.append("event_activation")
        return {name: [*of_volume, *of_host] for name, of_volume in obstacles.items()}

    async def misses_links_at_boot(self) -> bool:
        """Return whether the filters see only a device's kernel name when they decide on its autoactivation."""
        return EVENTS_ONLY_VERSION <= await self._read_version() < LINKS_AT_BOOT_VERSION

    async def _rejects_maps_at_boot(self) -> bool:
        """Return whether a filter lets maps pass only because of their links, which this version of LVM misses at boot."""
        if not await self.misses_links_at_boot() or await self.setting("devices/use_devicesfile") == "1":
            return False
        return any([_rejects(await self.setting(f"devices/{name}") or "", "/dev/dm-1") for name in FILTERS])

    async def _activation_obstacles(self, devices: Sequence[str], lists: Sequence[str]) -> dict[str, list[str]]:
        """Return the fields of each volume's report, and those of these `lists` in lvm.conf, that forbid its autoactivation."""
        settings = {name: await self.setting(f"activation/{name}") for name in lists}
        allowed = {name: set(re.findall(r'"([^"]*)"', text)) for name, text in settings.items() if text is not None}
        flags = (AUTOACTIVATION, VOLUME_FLAG) if await self.supports_autoactivation_flag() else ()
        obstacles = {}
        fields = ("vg_name", "lv_name", "vg_tags", "lv_tags", SKIP_FLAG, *flags)
        for row in await self.rows("lvs", fields, *(() if devices else ("--readonly",)), only=devices):
            name = f"{row['vg_name']}/{row['lv_name']}"
            tags = [f"@{tag}" for tag in f"{row['vg_tags']},{row['lv_tags']}".split(",") if tag]
            names = {row["vg_name"], name, *tags, *(["@*"] if tags else [])}  # `@*` matches if the host has the same tag
            obstacles[name] = [flag for flag in flags if not row[flag]]
            obstacles[name] += [SKIP_FLAG] if row[SKIP_FLAG] else []
            obstacles[name] += [setting for setting, listed in allowed.items() if listed.isdisjoint(names)]
        return obstacles

    async def setting(self, name: str) -> str | None:
        """Return a value from this host's lvm.conf, or None if it is not set."""
        output = await self._programs.run("lvm", "lvmconfig", name, seconds=REPORT_SECONDS)
        return None if output.status else output.stdout.partition("=")[2].strip()

    async def volumes(self, group: str) -> dict[str, str]:
        """Return a group's logical volumes, each with the name of its family (see `volume_families`)."""
        text = await self._query("lvs", "-o", "lv_name,pool_lv,origin", group)
        try:
            return volume_families(msgspec.json.decode(text.encode())["report"][0]["lv"])
        except (msgspec.MsgspecError, RecursionError, LookupError, TypeError):
            raise UnavailableError("lvm's list of volumes cannot be read", code=LVM_GARBAGE) from None

    async def _volumes(self, group: str, field: str) -> list[str]:
        """Return one field of each logical volume of a group."""
        text = await self._query("lvs", "-o", field, group)
        try:
            return [str(row[field]) for row in msgspec.json.decode(text.encode())["report"][0]["lv"]]
        except (msgspec.MsgspecError, RecursionError, LookupError, TypeError):
            raise UnavailableError("lvm's list of volumes cannot be read", code=LVM_GARBAGE) from None

    async def physical_volume(self, device: str) -> PhysicalVolume:
        """Return the sizes of the physical volume on a device."""
        fields = ("pv_size", "dev_size", "pe_start", "vg_extent_size", "pv_mda_count", "pv_mda_size")
        try:
            [row] = await self.rows("pvs", fields, device, only=())
            size, device_size, offset, extent, areas, area_size = (int(row[field] or 0) for field in fields)
            return PhysicalVolume(device, size, device_size, offset, extent, tail_bytes=area_size if areas > 1 else 0)
        except ValueError:
            raise UnavailableError(f"lvm's report on {device} cannot be read", code=LVM_GARBAGE) from None

    async def pvresize(self, device: str) -> None:
        """Set a physical volume to the size of its device, even if the device is smaller. Only `WriteGuard` may call this."""
        await self._change("pvresize", device, *_WITHOUT_WAITING)

    async def rows(self, command: str, fields: Sequence[str], *arguments: str, only: Sequence[str]) -> list[dict[str, str]]:
        """Return these fields of each row of a report, with sizes in bytes.

        LVM reads `only` these devices, whatever its filters say, so a dead LUN elsewhere cannot block it. The other physical volumes
        of their groups then count as missing. A version that cannot do this reports all devices.
        """
        text = await self._query(command, *arguments, "--units", "b", "--nosuffix", "-o", ",".join(fields), only=only)
        try:
            tables = (table for part in msgspec.json.decode(text.encode())["report"] for table in part.values())
            return [{field: str(row[field]) for field in fields} for table in tables for row in table]
        except (msgspec.MsgspecError, RecursionError, LookupError, TypeError, AttributeError):
            raise UnavailableError(f"the report of lvm {command} cannot be read", code=LVM_GARBAGE) from None

    async def _query(self, command: str, *arguments: str, only: Sequence[str] = ()) -> str:
        """Run an LVM report command and return its JSON output."""
        config = PLAIN_REPORT
        if only:
            arguments += ("--readonly", "--foreign", "--shared")
            if await self._read_version() >= DEVICES_OPTION_VERSION:
                config += " devices { multipath_component_detection=0 }"
                arguments += ("--devices", ",".join(only))
        return (await self._run(command, "--config", config, "--reportformat", "json", *arguments, seconds=REPORT_SECONDS)).stdout

    async def vgcreate(self, name: str, device: str, *, autoactivate: bool = True) -> None:
        """Create the volume group `name` on a device, which also becomes a physical volume. Only `WriteGuard` may call this.

        `autoactivate=False` requires `supports_autoactivation_flag`.
        """
        await self._change("vgcreate", *(() if autoactivate else ("--setautoactivation", "n")), name, device, *_WITHOUT_WAITING)

    async def activate(self, name: str, volumes: Sequence[str] = ()) -> None:
        """Activate the given logical volumes of a group, or all of them."""
        await self._set_activation(name, volumes, "y")

    async def deactivate(self, name: str, volumes: Sequence[str] = ()) -> None:
        """Deactivate the given logical volumes of a group, or all of them. LVM refuses while one is open."""
        await self._set_activation(name, volumes, "n")

    async def _set_activation(self, name: str, volumes: Sequence[str], flag: str) -> None:
        if volumes:
            await self._change("lvchange", "--activate", flag, *(f"{name}/{volume}" for volume in volumes))
        else:
            await self._change("vgchange", "--activate", flag, name)

    async def _change(self, command: str, *arguments: str) -> None:
        """Run a command that modifies state, and let it run to completion."""
        await self._checked(command, await self._programs.run_modifying("lvm", command, *arguments, seconds=CHANGE_SECONDS))

    async def _run(self, command: str, *arguments: str, seconds: float) -> ProgramOutput:
        return await self._checked(command, await self._programs.run("lvm", command, *arguments, seconds=seconds))

    async def _checked(self, command: str, output: ProgramOutput) -> ProgramOutput:
        if output.status:
            raise await run_in_thread(lvm_error, command, output, self._root)
        return output


def volume_families(rows: Iterable[Mapping[str, str]]) -> dict[str, str]:
    """Return the volumes in a report of one group, each with the name of its family: its thin pool, its origin, or else itself."""
    parents = {str(row["lv_name"]): str(row.get("pool_lv") or row.get("origin") or row["lv_name"]) for row in rows}
    return {name: parents.get(parent, parent) for name, parent in parents.items()}  # an origin can be a thin volume


def needs_locks(row: Mapping[str, str]) -> bool:
    """Return whether a report's `vg_lock_type` shows a group of lvmlockd, which LVM never autoactivates."""
    return row["vg_lock_type"] not in ("", "none")


def _rejects(patterns: str, name: str) -> bool:
    """Return whether a filter, as `lvmconfig` prints it, rejects a name. A malformed filter may accept it."""
    try:
        return action_for(strings_in(patterns), [name]) is Action.REJECT
    except ValueError:
        return False
