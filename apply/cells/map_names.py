"""The names that a node's maps keep against the configuration, and the facts that show beforehand where a rename would wait."""

from collections.abc import Mapping

from apply.cells.audit.facts import Facts
from store.codes.finding import Finding, Subject, finding
from store.codes.host import NAME_KEPT
from store.health.detail import Detail


class KeptName(Detail, frozen=True, omit_defaults=True):
    """A map that keeps its `name` instead of the `wanted` one. It is part of an apply's outcome, which is stored and reported."""

    wwid: str = ""
    name: str = ""
    wanted: str = ""
    reason: str = ""
    """A clause that follows "because"."""
    needed_by: str = ""
    """The description of a file that already has the wanted name."""

    def to_finding(self) -> Finding:
        """Return the note about the name."""
        message = f"the map keeps the name {self.name!r} instead of {self.wanted!r}, because {self.reason}"
        return finding(NAME_KEPT, message, about=Subject.LUN, ids=[self.wwid])


class MapNameFacts(Facts, frozen=True):
    """The maps of one node that an alias would not simply rename. An agent without this cell renames every map immediately."""

    SUBJECT = "map-names"

    obstacles: Mapping[str, str] = {}
    """Why a map would keep its name, by WWID. Units that exist only in systemd's memory are not included."""
    local_aliases: Mapping[str, str] = {}
    """The aliases in the host's own files, by WWID. They apply to the LUNs for which Pathmesh sets none."""
