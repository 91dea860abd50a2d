"""The mounts on LUNs that a boot must bring back, and the last boot that did. This module does no I/O.

| the scan finds | the record |
|--|--|
| an entry for the first time | counts this boot as done, so neither an upgrade nor a new entry is a problem |
| the file system mounted | counts this boot as done, so an admin or a cluster manager may unmount it |
| the file system not mounted | is kept; the mount is missing if its last boot is an earlier one |
| no entry, a source that is not on a LUN, or a retired LUN | is dropped |
"""

from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

import msgspec

BOOT_MOUNTS_RECORD = "mounts"


class BootMount(msgspec.Struct, frozen=True, omit_defaults=True):
    """One mount point. The field names are stored."""

    target: str
    luns: tuple[str, ...]
    boot: str
    """The ID of the last boot in which it was mounted."""
    reported: bool = False
    """Whether it has been reported as missing in the boot `awaited_in`, so that a restart of the agent does not end the problem."""
    awaited_in: str = ""
    """The ID of the last boot in which an agent has found it missing."""


class MountState(NamedTuple):
    """A mount that the boot starts, as it is now."""

    is_mounted: bool
    luns: frozenset[str] | None
    """The LUNs below the mounted device, or else below the source. It is None if there is neither."""
    may_have_ended: bool = False
    """Whether there are signs that it was mounted in this boot while no agent was running."""


def updated_mounts(
    before: Iterable[BootMount], states: Mapping[str, MountState], boot: str, *, is_complete: bool, needed_luns: Collection[str]
) -> list[BootMount]:
    """Return the mounts to remember after a scan. Unless `states` is complete, a mount that it lacks may still have an entry."""
    known = {mount.target: mount for mount in before}
    mounts = [] if is_complete else [mount for target, mount in known.items() if target not in states]
    for target, state in states.items():
        mount = known.get(target)
        if mount is None or state.is_mounted or (state.may_have_ended and mount.awaited_in != boot):
            mount = BootMount(target, tuple(sorted(state.luns or ())), boot)
        elif boot not in (mount.boot, mount.awaited_in):
            mount = BootMount(target, mount.luns, mount.boot, awaited_in=boot)
        # A name such as /dev/sdb can lead to a local disk after a boot, while the LUN is still needed.
        if any(wwid in needed_luns for wwid in mount.luns) or (state.luns and mount.luns):
            mounts.append(mount)
    return sorted(mounts, key=lambda mount: mount.target)


def decode_mounts(stored: bytes) -> list[BootMount]:
    """Return the stored mounts, or none if the record is missing or damaged."""
    try:
        return msgspec.json.decode(stored, type=list[BootMount])
    except (msgspec.DecodeError, UnicodeDecodeError):
        return []
