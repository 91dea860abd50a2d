"""The volume groups that nodes report on each LUN. They determine which nodes need a LUN that no storage refers to."""

from collections.abc import Iterable, Mapping

from agent.view.cell_index import CellIndex
from apply.cells.storage import DiscoveredVolumeGroups
from store.health.cells import STORAGE_GROUPS, CellView
from store.health.streams import HealthStream


class ReportedVolumeGroups:
    """The union of all nodes' latest reports. Unreachable nodes are included, because the data on a LUN outlives them."""

    def __init__(self) -> None:
        self._index = CellIndex((STORAGE_GROUPS, "groups"), _read_groups)
        self.groups: Mapping[str, frozenset[str]] = {}
        """The names of the groups by WWID."""

    def update(self, streams: Mapping[str, HealthStream], changed_nodes: Iterable[str] | None = None) -> bool:
        """Reread the reports and return whether the groups changed. See `CellIndex.update`."""
        if not self._index.update(streams, changed_nodes):
            return False
        names_by_wwid: dict[str, set[str]] = {}
        for groups in self._index.by_node.values():
            for wwid, names in groups.items():
                names_by_wwid.setdefault(wwid, set()).update(names)
        result = {wwid: frozenset(names) for wwid, names in names_by_wwid.items()}
        changed, self.groups = result != self.groups, result
        return changed


def _read_groups(cell: CellView) -> dict[str, frozenset[str]]:
    return {wwid: frozenset(names) for wwid, names in cell.read(DiscoveredVolumeGroups).groups.items()}
