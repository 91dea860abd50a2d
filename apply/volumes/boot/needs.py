"""The LUNs that a host needs after a boot, remembered while they are present. This module does no I/O.

A need that the current scan does not find again is kept or dropped:

| kind | the LUN is | the need |
|--|--|--|
| any | retired since it was last used | is dropped |
| any | absent since the boot, and its data is in use on another LUN | is dropped if the source exists, because the move is reported |
| mount | present, or disappeared in this boot | is dropped, because it was unmounted |
| mount | absent since the boot | is kept, unless another node has taken the mount over |
| entry, guest | any | is dropped when the entry or the guest no longer names the source at boot |
| entry, guest | present, or disappeared in this boot | is kept, unless the source now leads to another device |
| entry, guest | absent since the boot | is kept, because another LUN may have inherited the name |
"""

from collections.abc import Collection, Iterable
from enum import StrEnum
from typing import NamedTuple, TypeVar

import msgspec
from msgspec.structs import replace

from store.kv import decode_json

_Item = TypeVar("_Item")
NEEDS_RECORD_KIND, NEEDS_RECORD = "needs", "node"


class NeedKind(StrEnum):
    """The reasons for which a host needs a LUN."""

    ENTRY = "entry"
    GUEST = "guest"
    MOUNT = "mount"
    SHARED_MOUNT = "shared-mount"
    """A mount of a cluster file system, which other nodes have mounted at the same time."""


class Need(msgspec.Struct, frozen=True, omit_defaults=True):
    """One user of one LUN. The field names are stored."""

    wwid: str
    kind: NeedKind
    user: str
    """The mount point or the guest."""
    boot: str
    """The ID of the last boot in which the LUN was present."""
    source: str = ""
    """The path in /dev that the entry or the guest names."""
    had_map: bool = False
    was_retired: bool = False
    """Whether the LUN was in use again after a retirement."""
    reported: bool = False
    """Whether the LUN has been reported as missing, so that a restart of the agent does not end the problem."""


class Scan(NamedTuple):
    """The state of the host now."""

    boot: str
    needs: Collection[Need]
    named: Collection[tuple[NeedKind, str]]
    """The sources that entries and guests name at boot."""
    existing: Collection[str]
    """The sources that lead to a device."""
    unread: Collection[NeedKind]
    """The kinds whose sources are not all known."""
    mapped: Collection[str]
    visible: Collection[str]
    retired: Collection[str]
    mounted_elsewhere: Collection[tuple[str, str]]
    """The LUNs that other nodes have mounted, each with the mount point, or with an empty string if that is unknown."""
    replaced: Collection[str] = ()
    """The LUNs whose data the host now uses on another LUN."""


def updated_needs(before: Iterable[Need], scan: Scan) -> list[Need]:
    """Return the needs to remember after a scan. Those with an earlier boot than the scan's have not come back."""
    found = {(need.wwid, need.kind, need.source) for need in scan.needs}
    in_use = {need.wwid for need in scan.needs}
    needs = [replace(need, was_retired=need.wwid in scan.retired) for need in scan.needs]
    for need in before:
        if (need.wwid, need.kind, need.source) in found or (need.wwid in scan.retired and not need.was_retired):
            continue
        # The users of a map cannot start on its paths.
        is_present = need.wwid in scan.mapped or need.wwid in in_use or (not need.had_map and need.wwid in scan.visible)
        if is_present:
            need = replace(need, boot=scan.boot, reported=False)
        if _is_still_needed(need, scan):
            needs.append(need)
    return sorted(needs, key=lambda need: (need.wwid, need.kind, need.user, need.source))


def _is_still_needed(need: Need, scan: Scan) -> bool:
    is_absent_since_boot = need.boot != scan.boot
    if is_absent_since_boot and need.wwid in scan.replaced and (not need.source or need.source in scan.existing):
        return False
    if need.kind is NeedKind.SHARED_MOUNT:
        return is_absent_since_boot
    if need.kind is NeedKind.MOUNT:
        has_moved = (need.wwid, need.user) in scan.mounted_elsewhere or (need.wwid, "") in scan.mounted_elsewhere
        return is_absent_since_boot and not has_moved
    if (need.kind, need.source) not in scan.named:
        return need.kind in scan.unread
    return is_absent_since_boot or need.source not in scan.existing


def decode_list(stored: bytes, kind: type[list[_Item]]) -> list[_Item]:
    """Return the needs, origins or mounts of a record, or none if the record is missing or damaged."""
    return decode_json(stored, kind) or []
