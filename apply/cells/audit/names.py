"""The names in /dev/mapper that a node's guests and boot files use."""

import re
from collections.abc import Sequence

from msgspec import UNSET, UnsetType

from apply.cells.audit.facts import Facts
from store.health.detail import Detail

_PARTITION = re.compile(r"(.+)-part[0-9]{1,3}|(.*[0-9])p[0-9]{1,3}|(.*[^0-9])[0-9]{1,3}")
"""The names that kpartx gives to partitions, with the delimiter `-part` and with its default."""


class UsedName(Detail, frozen=True):
    """A name, and the descriptions of the entries that use it."""

    name: str = ""
    users: Sequence[str] = ()
    map: str = ""
    """The multipath map that has the name, or whose partition has it. It is empty if no device has the name."""
    doubt: str = ""
    """Why it may be in order that no device has the name."""
    guests: Sequence[str] | None = None
    """The guests among the users. It is None in `NameFacts.absent_links`."""

    @property
    def map_names(self) -> set[str]:
        """The names of the maps that would provide this name."""
        if self.map:
            return {self.map}
        partition = _PARTITION.fullmatch(self.name)
        return {self.name, *filter(None, partition.groups() if partition else ())}


class NameFacts(Facts, frozen=True):
    """The used names of one node, without those that are known to belong to LVM, LUKS or other software."""

    SUBJECT = "names"

    names: Sequence[UsedName] = ()
    unknown: str = ""
    """The reason why further names may be in use."""
    absent_links: Sequence[UsedName] | UnsetType = UNSET
    """The paths in /dev/disk that may stand for an NVMe namespace, and that no device has."""
