"""The check of whether a LUN's map is in use on this host, which blocks its removal from the allow-list.

A map is in use if it has a holder (a partition, a logical volume or an encrypted volume), a use by the kernel, an entry in fstab,
crypttab or a mount unit, or a non-zero open count. A map that does not exist is in use if an entry refers to it by WWID or by its
configured name, because the entry still applies while the paths are down.
"""

import re
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Protocol

from apply.host.kernel import disks
from apply.host.run_command import HostProgramRunner, ProgramRunner
from apply.volumes.boot.entries import BootEntry, present_device, read_entries
from apply.volumes.inventory.model import BlockDevice, Use
from apply.volumes.inventory.reader import Inventory, describe_unread
from store.errors import UnavailableError
from store.threads import run_in_thread

OPEN_COUNT_PROBE_SECONDS = 5.0
_MAX_COUNT_ATTEMPTS = 3
"""How often the open count is read while the agent's own programs may be contributing to it."""
_PARTITION = re.compile(r"(?:-part|p)?[0-9]+")


class UsageCheck(Protocol):
    """The usage check that runs before a LUN is pruned."""

    async def reason(self, wwid: str, name: str = "") -> str:
        """Return a short description of the LUN's user on this host, or an empty string. `name` is the map's current or last name."""


class HostUsageCheck:
    """The usage check of a real host. `root` contains /sys, /proc, /dev and /etc. Without `with_boot`, an entry is no user."""

    def __init__(self, root: Path = Path("/"), programs: ProgramRunner | None = None, *, with_boot: bool = True) -> None:
        self._root = root
        self._with_boot = with_boot
        self._programs = programs or HostProgramRunner()

    async def reason(self, wwid: str, name: str = "") -> str:
        usage = await run_in_thread(self._use_from_files, wwid, name)
        return await self._open_count(wwid) if usage is None else usage

    def _use_from_files(self, wwid: str, name: str) -> str | None:
        """Return the user that sysfs, /proc or a boot entry shows.

        If there is none, return an empty string if the map does not exist, and None if it does and its open count must be checked.
        """
        try:
            disks.inodes(self._root / "sys")
        except OSError as error:
            return f"cannot determine whether it has a map: {error.filename}: {error.strerror}"
        inventory = Inventory(self._root)
        device = next((device for device in inventory.maps_of(wwid) if device.is_map), None)
        if device is not None and (use := first_use(inventory.holders(device), inventory.uses(device, ()))):
            return use
        if self._with_boot and (entry := use_at_boot(self._root, wwid, name, device.kernel if device is not None else "")):
            return entry
        if inventory.unread:
            return f"cannot determine whether it is in use: {describe_unread(inventory.unread)[0]}"
        return "" if device is None else None

    async def _open_count(self, wwid: str) -> str:
        """Describe the map's open count, or return an empty string if it is zero.

        A process that has only opened the map, such as a virtual machine, appears only in this count, which only dmsetup reports.
        An unknown count is treated as in use, because an extra allow-list line is harmless. The agent's own LVM queries briefly
        open every device, so they are awaited first.
        """
        argv = ("dmsetup", "info", "--columns", "--noheadings", "-o", "open", "--uuid", f"mpath-{wwid}")
        count = ""
        for _ in range(_MAX_COUNT_ATTEMPTS):
            await self._programs.wait_for_readers(OPEN_COUNT_PROBE_SECONDS)
            try:
                output = await self._programs.run(*argv, seconds=OPEN_COUNT_PROBE_SECONDS)
            except UnavailableError as error:
                return f"cannot determine whether it is open: {error.message}"
            count = output.stdout.strip()
            if output.status or not count.isdecimal():
                return "dmsetup does not report whether it is open"
            if not int(count):
                return ""
            if not await self._programs.wait_for_readers(0.0):
                break
        return f"open {count} times"


def first_use(holders: Sequence[BlockDevice], uses: Sequence[Use]) -> str:
    """Describe a device's holders or else its first use, or return an empty string."""
    if holders:
        return f"held by {', '.join(holder.name or holder.kernel for holder in holders[:4])}"
    return uses[0].description if uses else ""


def use_at_boot(root: Path, wwid: str, name: str, kernel: str) -> str:
    """Describe the first boot entry that names the LUN or may do so, or return an empty string. This call blocks.

    `kernel` is the kernel name of the LUN's map, or empty if there is no map.
    """
    entries, unread = read_entries(root)
    for entry in entries:
        for device in (entry.device, *entry.other_devices):
            if refers_to_lun(device, wwid, name) or (kernel and present_device(device, root) == kernel):
                return f"listed in {Path(entry.file).name} for {entry.target}"
    return f"cannot determine whether the boot needs it: {describe_unread(unread)[0]}" if unread else ""


def refers_to_lun(device: str, wwid: str, name: str) -> bool:
    """Return whether a path refers to a LUN's map or a partition of it, by WWID or by name. The device need not exist."""
    directory, _, last = device.rpartition("/")
    if directory == "/dev/disk/by-id" and (wwid in last or f"wwn-0x{wwid[1:]}" in last):
        return True
    return refers_to_name(device, {wwid, name} - {""})


def refers_to_name(device: str, names: Collection[str]) -> bool:
    """Return whether a path refers to a map with one of these names, or to a partition of it."""
    directory, _, last = device.rpartition("/")
    if directory not in ("/dev/mapper", "/dev/disk/by-id"):
        return False
    last = last.removeprefix("dm-name-")
    suffixes = (last.removeprefix(name) for name in names if last.startswith(name))
    return any(not suffix or _PARTITION.fullmatch(suffix) for suffix in suffixes)


def entry_with_name(entries: Sequence[BootEntry], name: str) -> BootEntry | None:
    """Return the first entry that refers to a map, or to a partition of it, by this name."""
    for entry in entries:
        if any(refers_to_name(device, {name}) for device in (entry.device, *entry.other_devices)):
            return entry
    return None
