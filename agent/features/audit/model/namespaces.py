"""The native NVMe namespaces that a node reports, for the rules that ask a LUN's cell about its paths."""

from msgspec import UNSET

from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.multipath_map import MapDetail
from store.health.cells import NVME_SUBSYSTEM

_WITHOUT_PATH = frozenset({"failed", "unknown"})


class NodeNamespaces:
    """The WWIDs of one node's namespaces. A subsystem that cannot list all omits the healthiest."""

    def __init__(self, cells: ReportedCells, node: str) -> None:
        self.cells = cells.namespaces(node)
        states = {wwid: cell.state for wwid, cell in self.cells.items()}
        self._of_omitted = {states.pop(nqn) for nqn in cells.cells_of(node, NVME_SUBSYSTEM) if nqn in states}
        self.lost = {wwid for wwid, state in states.items() if state == "missing"}
        self.dead = {wwid for wwid, state in states.items() if state in _WITHOUT_PATH}
        """Those that exist, and are not known to have a working path."""
        self.working = states.keys() - self.lost - self.dead

    def may_have(self, wwid: str) -> bool:
        """Return whether the node has a namespace, or may have omitted it."""
        return wwid in self.working or wwid in self.dead or bool(self._of_omitted)

    def may_use(self, wwid: str) -> bool:
        """Return whether the node may have a namespace, and does not report that it has no users."""
        cell = self.cells.get(wwid)
        users = cell.read(MapDetail).used_by if cell is not None else UNSET
        return self.may_have(wwid) and (users is UNSET or bool(users))

    def works(self, wwid: str) -> bool:
        """Return whether a namespace that the node has is known to have a working path."""
        omitted_ones_work = bool(self._of_omitted) and self._of_omitted.isdisjoint(_WITHOUT_PATH)
        return wwid in self.working or (omitted_ones_work and wwid not in self.dead)
