"""The facts that decide whether multipathd and the other users of a node's disks agree on them at the next boot."""

from collections.abc import Sequence

from msgspec import UNSET, UnsetType

from apply.cells.audit.facts import Facts
from apply.cells.published_finding import NoteValues


class DiskClaimFacts(Facts, frozen=True):
    """The disks whose owner can change at the next boot. All lists have WWIDs."""

    SUBJECT = "boot-claims"

    examined: Sequence[str] = ()
    """The disks that are used directly, and the maps that hold a volume group."""
    claimed: Sequence[str] = ()
    """The disks that are used directly and are in the wwids file."""
    moving: Sequence[str] = ()
    """Further such disks, whose users will find the map instead."""
    raced: Sequence[str] = ()
    """The maps that hold a volume group, and whose paths udev will offer to LVM."""
    strict: bool = True
    """Whether only the wwids file decides which disks get a map."""
    unknown: str = ""
    unlisted: Sequence[str] = ()
    """Those of `claimed` and `moving` that are not in the wwids file, and are claimed because of `find_multipaths greedy`."""


class InitramfsFacts(Facts, frozen=True):
    """The state of the initramfs, if the host boots from a multipath map."""

    SUBJECT = "initramfs"

    boots_from_map: bool = False
    notes: Sequence[str] = ()
    """The problems, each prefixed with its code."""
    unknown: str = ""
    note_values: NoteValues | UnsetType = UNSET
