"""The rule for guests: a map keeps a name that a guest's configuration has, because the guest's next start would get no disk or another."""

import re
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from apply.volumes.names.filters import uuid_link
from apply.volumes.names.model import Blocker, Rename
from store.errors import abbreviate_list

_MAX_LISTED = 8
_PARTITION = re.compile(r"(?:-part|p|_)?([0-9]{1,9})")
_APPLY = "Then run `pathmesh apply --now` <place:on that node>"


class GuestDisk(NamedTuple):
    """A path in /dev that the configuration of a guest, such as `VM 101`, has."""

    guest: str
    path: str


class GuestDisks(NamedTuple):
    """The disks of one host's guests, and the reason why there may be further ones."""

    disks: Sequence[GuestDisk] = ()
    unknown: str = ""


def guest_obstacle(rename: Rename, disks: Sequence[GuestDisk]) -> Blocker:
    """Return the obstacle for the `disks` that have a map's old name."""
    return Blocker(describe_disks(disks), f"{replacement_step(rename, disks)}. {_APPLY}")


def unknown_guests_obstacle(cause: str) -> Blocker:
    """Return the obstacle for a host whose guests cannot be read."""
    return Blocker(f"a guest may use the name ({cause})", f"Make the guests' configurations readable. {_APPLY}")


def describe_disks(disks: Sequence[GuestDisk]) -> str:
    """Return a clause about the guests and the paths that they use."""
    return f"the configuration of {_listed(disk.guest for disk in disks)} uses {_listed(disk.path for disk in disks)}"


def replacement_step(rename: Rename, disks: Sequence[GuestDisk]) -> str:
    """Return the step that frees the old name. The links exist before and after a rename, but not after the map's removal."""
    links = _listed(uuid_link(rename.wwid, _partition(disk.path, rename.old)) for disk in disks)
    if rename.new:
        return f"In the guest's configuration, replace the name with {links}, which works before and after the rename"
    return f"Remove the disk from the guest. If the guest still needs it, keep the LUN: it can be renamed once the guest uses {links}"


def _partition(path: str, map_name: str) -> int:
    match = _PARTITION.fullmatch(path.rpartition("/")[2].removeprefix("dm-name-").removeprefix(map_name))
    return int(match[1]) if match else 0


def _listed(items: Iterable[str]) -> str:
    return abbreviate_list(sorted(set(items)), _MAX_LISTED)
