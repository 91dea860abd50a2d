"""The readers of the facts that `apply.volumes.names.filters` judges. No LVM command that reads disks is run."""

import re
from collections.abc import Mapping, Sequence
from pathlib import Path

from msgspec.structs import replace

from apply.cells.map_names import NAME_PREFIXES, Content, FilteredDevice, LvmFilters
from apply.host.kernel.files import KernelFiles
from apply.host.run_command import ProgramRunner
from apply.multipathd.topology import sanitize
from apply.volumes.boot.tools import run_tool
from apply.volumes.inventory.model import BlockDevice
from apply.volumes.lvm_patterns import FILTERS, action_for
from apply.volumes.lvm_settings import parse_settings
from apply.volumes.names.filters import affected_devices, filter_obstacle, fixed_actions, uuid_link
from apply.volumes.names.model import Blocker, Rename
from apply.volumes.names.users import STABLE_LINK, NameUsers
from apply.volumes.signatures import read_signatures
from store.errors import UnavailableError
from store.threads import run_in_thread

_DIRECTORY = "etc/lvm"
_SETS_A_FILTER = re.compile(r"^[^#\n]*filter\s*=", re.MULTILINE)
_ACCEPT_ALL = ["a|.*|"]
_OFF = ("0", "n", "no", "off", "false")
_PHYSICAL_VOLUME = "LVM2_member"


async def read_filters(root: Path, programs: ProgramRunner | None) -> LvmFilters | None:
    """Return the filters, or None if LVM is absent, has none, or ignores them because it uses a devices file.

    `lvmconfig` also knows the files of host tags and the defaults of this build. Without `programs`, the two usual files are read.
    """
    if not await run_in_thread(_may_have_filter, root) or (programs is not None and not await programs.has("lvm")):
        return None
    try:
        settings = await run_in_thread(_settings_in_files, root) if programs is None else await _ask_lvm(programs)
        if await run_in_thread(_uses_devices_file, root, settings):
            return None
        patterns = {name: values for name in FILTERS if (values := settings.get(f"devices/{name}")) and values != _ACCEPT_ALL}
        for values in patterns.values():
            action_for(values, ())
    except UnavailableError as error:
        return LvmFilters(unknown=sanitize(error.message))
    except ValueError as error:
        return LvmFilters(unknown=sanitize(str(error)))
    return LvmFilters(patterns, tuple(settings.get("devices/scan", ["/dev"]))) if patterns else None


def filtered_devices(filters: LvmFilters, users: NameUsers, wwid: str) -> list[FilteredDevice]:
    """Return a LUN's map and partitions, in the order of `users.devices_of`. This call blocks."""
    return [_describe(filters, users, device) for device in users.devices_of(wwid)]


async def find_filter_obstacle(filters: LvmFilters, users: NameUsers, rename: Rename, programs: ProgramRunner | None) -> Blocker | None:
    """Return why the filters forbid a rename, or None.

    udev does not notice a physical volume that another host has created. If the name of a seemingly empty device matters, its
    signatures are therefore read. Without `programs`, it counts as empty.
    """
    present = users.devices_of(rename.wwid)
    devices = await run_in_thread(filtered_devices, filters, users, rename.wwid)
    affected = await run_in_thread(affected_devices, filters, rename, devices)
    for index, device in enumerate(devices):
        if device in affected and device.content == Content.UNKNOWN:
            content = Content.OTHER if programs is None else await _read_content(programs, users, present[index])
            devices[index] = replace(device, content=content.value)
    if not present and programs is not None:
        devices = _absent_devices(filters, rename)
    return await run_in_thread(filter_obstacle, filters, rename, devices)


def _may_have_filter(root: Path) -> bool:
    """Return False if no file sets a filter, so that such a host starts no program."""
    files = KernelFiles(root)
    texts = [files.text(f"{_DIRECTORY}/{name}") for name in files.names(_DIRECTORY) if name.endswith(".conf")]
    return bool(files.unread) or any(map(_SETS_A_FILTER.search, texts))


async def _ask_lvm(programs: ProgramRunner) -> dict[str, list[str]]:
    output = await run_tool(programs, "lvm", "lvmconfig", "--typeconfig", "full", "devices")
    if output.status:
        raise ValueError(f"lvmconfig has failed: {output.error_summary}")
    settings = parse_settings(output.stdout)
    if not settings:
        raise ValueError("the answer of lvmconfig is not understood")
    return settings


def _settings_in_files(root: Path) -> dict[str, list[str]]:
    files = KernelFiles(root)
    shared = parse_settings(files.text(f"{_DIRECTORY}/lvm.conf"))
    local = parse_settings(files.text(f"{_DIRECTORY}/lvmlocal.conf"))
    if files.unread:
        raise ValueError(f"{min(files.unread)} cannot be read")
    # LVM joins the two lists of `filter`, but not those of `global_filter`.
    return shared | local | {"devices/filter": [*local.get("devices/filter", ()), *shared.get("devices/filter", ())]}


def _uses_devices_file(root: Path, settings: Mapping[str, Sequence[str]]) -> bool:
    is_on = "".join(settings.get("devices/use_devicesfile", "0")).lower() not in _OFF
    name = "".join(settings.get("devices/devicesfile", "system.devices"))
    return is_on and name in KernelFiles(root).names(f"{_DIRECTORY}/devices")


def _describe(filters: LvmFilters, users: NameUsers, device: BlockDevice) -> FilteredDevice:
    partition = users.partition_number(device)
    prefixes = dict.fromkeys(NAME_PREFIXES)
    fixed = {uuid_link(device.wwid, partition), f"/dev/block/{device.number}"}
    for link in users.links(device):
        # An admin's udev rule can derive a link from the name.
        if link.endswith(device.name) and not STABLE_LINK.match(link):
            prefixes[link.removesuffix(device.name)] = None
        else:
            fixed.add(link)
    return FilteredDevice(device.name, partition, _known_content(users, device).value, fixed_actions(filters, fixed), tuple(prefixes))


def _known_content(users: NameUsers, device: BlockDevice) -> Content:
    properties = users.udev_properties(device)
    if properties.get("ID_FS_TYPE") == _PHYSICAL_VOLUME or users.has_logical_volume(device):
        return Content.VOLUME
    has_partitions = device.is_map and len(users.devices_of(device.wwid)) > 1
    return Content.OTHER if has_partitions or properties.get("ID_FS_TYPE") or properties.get("ID_PART_TABLE_TYPE") else Content.UNKNOWN


async def _read_content(programs: ProgramRunner, users: NameUsers, device: BlockDevice) -> Content:
    for member in users.devices_of(device.wwid):
        if (await run_in_thread(users.udev_properties, member)).get("MPATH_DEVICE_READY") == "0":  # a read would wait for a path
            return Content.UNKNOWN
    try:
        signatures = await read_signatures(programs, f"/dev/{device.kernel}")
    except UnavailableError:
        return Content.UNKNOWN
    return Content.VOLUME if any(signature.type == _PHYSICAL_VOLUME for signature in signatures) else Content.OTHER


def _absent_devices(filters: LvmFilters, rename: Rename) -> list[FilteredDevice]:
    """Return the devices that a LUN without a map may get at any moment. Its first partition stands for all."""
    devices = []
    for partition, suffix in enumerate(("", "-part1")):
        fixed = ("/dev/dm-1", uuid_link(rename.wwid, partition), f"/dev/disk/by-id/scsi-{rename.wwid}{suffix}")
        devices.append(FilteredDevice(rename.old + suffix, partition, fixed=fixed_actions(filters, fixed)))
    return devices
