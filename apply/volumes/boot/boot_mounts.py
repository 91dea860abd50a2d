"""The mounts on LUNs that a boot must bring back, and the last boot that did. This module does no I/O.

| the scan finds | the record |
|--|--|
| an entry for the first time | counts this boot as done, so neither an upgrade nor a new entry is a problem |
| the file system mounted | counts this boot as done, so an admin or a cluster manager may unmount it |
| the mount ended, because its source vanished | marks this boot as ended by an outage, so the mount is missing as after a boot |
| the file system not mounted otherwise | is kept; the mount is missing unless this boot counts as done |
| no entry, a source that is not on a LUN, or a retired LUN | is dropped |
"""

from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from apply.cells.audit.mounts import OUTAGE_MARK

BOOT_MOUNTS_RECORD = "mounts"


class BootMount(msgspec.Struct, frozen=True, omit_defaults=True):
    """One mount point. The field names are stored."""

    target: str
    luns: tuple[str, ...]
    boot: str
    """The ID of the last boot in which it was mounted, as in `MissingMount.last_boot`."""
    reported: bool = False
    """Whether it has been reported as missing in the boot `awaited_in`, so that a restart of the agent does not end the problem."""
    awaited_in: str = ""
    """The ID of the last boot in which an agent has found it missing."""
    disks: tuple[int, ...] = ()
    """While it is mounted, the inodes in /sys/block of the maps and disks below it. A disk that returns has another inode."""


class MountState(NamedTuple):
    """A mount that the boot starts, as it is now."""

    is_mounted: bool
    luns: frozenset[str] | None
    """The LUNs below the mounted device, or else below the source. It is None if there is neither."""
    may_have_ended: bool = False
    """Whether there are signs that it was mounted in this boot while no agent was running."""
    disks: tuple[int, ...] = ()
    is_occupied: bool = False
    """Whether the mount of a removed device is still at the mount point."""
    kept_source: bool | None = None
    """Whether the source still existed when the mount ended, or None if that was not observed."""


class BootState(NamedTuple):
    """The current boot, its uptime in seconds, and the inodes of all entries of /sys/block."""

    id: str
    uptime: float
    disks: Collection[int]


def updated_mounts(
    before: Iterable[BootMount], states: Mapping[str, MountState], boot: BootState, *, is_complete: bool, needed_luns: Collection[str]
) -> list[BootMount]:
    """Return the mounts to remember after a scan. Unless `states` is complete, a mount that it lacks may still have an entry."""
    known = {mount.target: mount for mount in before}
    mounts = [] if is_complete else [mount for target, mount in known.items() if target not in states]
    for target, state in states.items():
        mount = _updated(target, known.get(target), state, boot)
        # A name such as /dev/sdb can lead to a local disk after a boot, while the LUN is still needed.
        if any(wwid in needed_luns for wwid in mount.luns) or (state.luns and mount.luns):
            mounts.append(mount)
    return sorted(mounts, key=lambda mount: mount.target)


def _updated(target: str, mount: BootMount | None, state: MountState, boot: BootState) -> BootMount:
    done = BootMount(target, tuple(sorted(state.luns or ())), boot.id, disks=state.disks)
    if mount is None:
        return done
    was_mounted = mount.boot == boot.id and bool(mount.disks)
    # The device can also vanish between the reading of the mount table and that of its disks.
    is_dead = state.is_occupied or (state.is_mounted and not state.disks)
    if was_mounted and is_dead:
        return mount
    if state.is_mounted:
        return done
    if was_mounted:
        return _ended(mount, state, boot)
    if state.may_have_ended and mount.awaited_in != boot.id:
        return done
    if boot.id not in (mount.boot, mount.awaited_in):
        return BootMount(target, mount.luns, mount.boot, awaited_in=boot.id)
    return mount


def _ended(mount: BootMount, state: MountState, boot: BootState) -> BootMount:
    """Return the record of a mount that the last scan still found. If nobody saw it end, its disks show whether there was an outage."""
    has_same_disks = all(disk in boot.disks for disk in mount.disks)
    was_intended = has_same_disks if state.kept_source is None else state.kept_source
    if was_intended:
        return replace(mount, disks=())
    return BootMount(mount.target, mount.luns, f"{boot.id}{OUTAGE_MARK}{boot.uptime:.0f}", awaited_in=boot.id)
