"""Which volume groups nodes found on which LUNs, as their cells tell: from them it is inferred who needs a LUN that no storage names."""

from collections.abc import Iterable, Mapping

from agent.view.cell_index import ToldCell
from apply.cells.storage import FoundGroups
from store.health.cells import STORAGE_GROUPS, CellView
from store.health.streams import HealthStream


class InferredGroups:
    """What each node told last; of a node that is not heard any more too, for what is written on a disk does not go with it."""

    def __init__(self) -> None:
        self._told = ToldCell((STORAGE_GROUPS, "groups"), _read)
        self.groups: Mapping[str, frozenset[str]] = {}
        """The names of the groups by WWID."""

    def look(self, streams: Mapping[str, HealthStream], moved: Iterable[str] | None = None) -> bool:
        """As `ToldCell.look`."""
        if not self._told.look(streams, moved):
            return False
        found: dict[str, set[str]] = {}
        for groups in self._told.by_node.values():
            for wwid, names in groups.items():
                found.setdefault(wwid, set()).update(names)
        result = {wwid: frozenset(names) for wwid, names in found.items()}
        other, self.groups = result != self.groups, result
        return other


def _read(cell: CellView) -> dict[str, frozenset[str]]:
    return {wwid: frozenset(names) for wwid, names in cell.read(FoundGroups).groups.items()}
