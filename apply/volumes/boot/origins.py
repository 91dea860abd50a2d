"""The LUN on which each physical volume and file system belongs, which tells an original from its copy. This module does no I/O.

A copy has the UUID of its original, and both LVM and udev use whichever arrives first. Only the past shows which is which:

| the record has | the scan finds the content | the record then has |
|--|--|--|
| nothing | on one LUN | that LUN as the original |
| nothing, or an original that was learned in this boot, which has not ended | on several LUNs | all of them, and no original |
| no original | in use on one LUN, and the others have disappeared in this boot | that LUN as the original |
| an original | in use on another LUN instead | also that LUN, as `strayed`, until an admin accepts the move |
| anything | nowhere | the same, because its LUN may be late |

`pvmove` is no move, because its destination is another physical volume.
"""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from store.limits import limit

ORIGINS_RECORD = "origins"
PHYSICAL_VOLUME = "LVM2_member"


class Origin(msgspec.Struct, frozen=True, omit_defaults=True):
    """The past of one content. The field names are stored."""

    content: str
    """The type and the UUID, as `content_id` returns them."""
    luns: tuple[str, ...]
    """The original, or several LUNs if it is unknown which of them is the original."""
    boot: str
    """The ID of the boot in which `luns` were found, or in which the host first used a `strayed` LUN."""
    place: str = ""
    """The mount point. It is empty for a physical volume."""
    strayed: tuple[str, ...] = ()
    """The copies that the host has used in place of the original."""

    @property
    def original(self) -> str:
        """The WWID of the original, or an empty string if it is unknown."""
        return self.luns[0] if len(self.luns) == 1 else ""


class Sighting(NamedTuple):
    """One content that the host needs, as it is now."""

    luns: frozenset[str]
    used: frozenset[str] = frozenset()
    """The LUNs on which it is mounted, or has active logical volumes."""
    place: str = ""
    group: str = ""
    """The name of the volume group, if it is active."""
    is_named_by_content: bool = False
    """Whether an entry names it by something that a copy has too, such as its UUID."""


def content_id(properties: Mapping[str, str]) -> str:
    """Return what only a device and its copies have in common, given udev's properties. It is empty if there is no such thing."""
    kind, uuid, member = (properties.get(key, "") for key in ("ID_FS_TYPE", "ID_FS_UUID", "ID_FS_UUID_SUB"))
    spans_devices = kind in ("btrfs", "bcachefs", "zfs_member") or kind.endswith("_raid_member")
    if not kind or not uuid or kind == "mpath_member" or (spans_devices and not member):
        return ""
    return f"{kind} {uuid} {member}".strip()


def updated_origins(before: Iterable[Origin], sightings: Mapping[str, Sighting], boot: str, *, is_booting: bool) -> list[Origin]:
    """Return the origins to remember after a scan. The contents that have been absent for the longest time are last."""
    known = {origin.content: origin for origin in before}
    present = [_updated(known.pop(content, None), content, sightings[content], boot, is_booting) for content in sorted(sightings)]
    return [*present, *list(known.values())[: limit("absent_origins")]]


def _updated(origin: Origin | None, content: str, seen: Sighting, boot: str, is_booting: bool) -> Origin:
    as_found = Origin(content, tuple(sorted(seen.luns)), boot, seen.place)
    if origin is None:
        return as_found
    if not origin.original:
        has_lost_twins = origin.boot == boot and bool(seen.used)
        return as_found if len(seen.luns) > 1 or has_lost_twins else origin
    only_arrived_first = is_booting and origin.boot == boot and not origin.strayed
    if only_arrived_first and len(seen.luns) > 1:
        return as_found
    if origin.original in seen.used:
        return replace(origin, place=seen.place) if len(seen.used) == 1 else origin
    # A snapshot that is mounted in another place, for example to restore a file, does not stand in for its original.
    if seen.used.issubset(origin.strayed) or seen.place != origin.place:
        return origin
    return replace(origin, boot=boot, strayed=tuple(sorted(seen.used.union(origin.strayed))))
