"""The volume groups that nodes report on each LUN. They determine which nodes need a LUN that no storage refers to."""

from collections.abc import Iterable, Mapping

from agent.view.cell_index import ToldCell
from apply.cells.storage import FoundGroups
from store.health.cells import STORAGE_GROUPS, CellView
from store.health.streams import HealthStream


class InferredGroups:
    """The union of all nodes' latest reports. Unreachable nodes are included, because the data on a LUN outlives them."""

    def __init__(self) -> None:
        self._told = ToldCell((STORAGE_GROUPS, "groups"), _read)
        self.groups: Mapping[str, frozenset[str]] = {}
        """The names of the groups by WWID."""

    def look(self, streams: Mapping[str, HealthStream], changed_nodes: Iterable[str] | None = None) -> bool:
        """Reread the reports and return whether the groups changed. See `CellIndex.update`."""
        if not self._told.look(streams, changed_nodes):
            return False
        names_by_wwid: dict[str, set[str]] = {}
        for groups in self._told.by_node.values():
            for wwid, names in groups.items():
                names_by_wwid.setdefault(wwid, set()).update(names)
        result = {wwid: frozenset(names) for wwid, names in names_by_wwid.items()}
        changed, self.groups = result != self.groups, result
        return changed


def _read(cell: CellView) -> dict[str, frozenset[str]]:
    return {wwid: frozenset(names) for wwid, names in cell.read(FoundGroups).groups.items()}
