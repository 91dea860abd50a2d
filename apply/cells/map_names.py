"""The names that a node's maps keep against the configuration, and the facts that show beforehand where a rename would wait."""

from collections.abc import Mapping, Sequence
from enum import StrEnum

from apply.cells.audit.facts import Facts
from store.codes.finding import Finding, Subject, finding
from store.codes.hints import Marks, with_marks
from store.codes.host import NAME_KEPT
from store.health.detail import Detail

NAME_PREFIXES = ("/dev/mapper/", "/dev/disk/by-id/dm-name-")


class KeptName(Detail, frozen=True, omit_defaults=True):
    """A map that keeps its `name` instead of the `wanted` one. It is part of an apply's outcome, which is stored and reported."""

    wwid: str = ""
    name: str = ""
    wanted: str = ""
    reason: str = ""
    """A clause that follows "because"."""
    needed_by: str = ""
    """The description of a file that already has the wanted name."""
    step: str = ""
    """What the admin must do, if the code's own advice does not apply."""
    marks: Marks = ()

    def to_finding(self) -> Finding:
        """Return the note about the name."""
        message = f"the map keeps the name {self.name!r} instead of {self.wanted!r}, because {self.reason}"
        return finding(NAME_KEPT, message, with_marks(self.step, self.marks), about=Subject.LUN, ids=[self.wwid])


class LvmFilters(Detail, frozen=True, omit_defaults=True):
    """The filters by which a host's LVM chooses devices."""

    patterns: Mapping[str, Sequence[str]] = {}
    """By the name of the setting."""
    directories: Sequence[str] = ("/dev",)
    """The directories in which LVM looks for a device's names."""
    unknown: str = ""
    """Why the filters could not be read."""


class Content(StrEnum):
    """Whether a device is a physical volume."""

    VOLUME = "volume"
    OTHER = "other"
    UNKNOWN = ""


class FilteredDevice(Detail, frozen=True, omit_defaults=True):
    """A map or one of its partitions, with the facts from which the filters' verdict on any new name follows."""

    name: str = ""
    partition: int = 0
    content: str = ""
    """A value of `Content`."""
    fixed: Mapping[str, str] = {}
    """What each filter does with the paths that no rename changes: `a` or `r`, by setting."""
    prefixes: Sequence[str] = NAME_PREFIXES
    """The beginnings of the paths that end with the name."""


class MdListing(Detail, frozen=True, omit_defaults=True):
    """A map or one of its partitions, and a list of devices in mdadm's `file` that can match it only by its name."""

    name: str = ""
    partition: int = 0
    file: str = ""
    patterns: Sequence[str] = ()


class MapNameFacts(Facts, frozen=True):
    """The maps of one node that an alias would not simply rename. An agent without this cell renames every map immediately."""

    SUBJECT = "map-names"

    obstacles: Mapping[str, str] = {}
    """Why a map would keep its name, by WWID. Units that exist only in systemd's memory are not included."""
    local_aliases: Mapping[str, str] = {}
    """The aliases in the host's own files, by WWID. They apply to the LUNs for which Pathmesh sets none."""
    cluster_tools: Mapping[str, Sequence[str]] | None = None
    """The cluster tools that use a map's name, by WWID."""
    filters: LvmFilters | None = None
    filtered: Mapping[str, Sequence[FilteredDevice]] = {}
    """The devices of the LUNs on which a new name may change the filters' verdict, by WWID."""
    generated: Mapping[str, str] = {}
    """The LUNs whose names multipathd generates unless Pathmesh sets an alias, by WWID, with the file and line if they are known."""
    md_listings: Mapping[str, Sequence[MdListing]] = {}
    """The members of md arrays on which a new name may change mdadm's verdict, by WWID."""
