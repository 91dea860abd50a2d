"""The native NVMe namespaces that a node reports, for the rules that ask a LUN's cell about its paths."""

from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.nvme_subsystem import SubsystemDetail
from store.health.cells import NVME_SUBSYSTEM

_WITHOUT_PATH = frozenset({"failed", "unknown"})


class NodeNamespaces:
    """The WWIDs of one node's namespaces. A cell that cannot list all omits the healthiest."""

    def __init__(self, cells: ReportedCells, node: str) -> None:
        self.working: set[str] = set()
        self.dead: set[str] = set()
        """Those that exist, and are not known to have a working path."""
        self.lost: set[str] = set()
        self._omits = self._omits_dead = False
        for cell in cells.cells_of(node, NVME_SUBSYSTEM).values():
            detail = cell.read(SubsystemDetail)
            listed = detail.namespaces or ()
            for namespace in listed:
                is_dead = cell.state == "unknown" or namespace.state in _WITHOUT_PATH
                (self.dead if is_dead else self.working).add(namespace.wwid)
            self.lost.update(namespace.wwid for namespace in detail.lost_namespaces or ())
            if (detail.namespace_count or 0) > len(listed):
                self._omits = True
                self._omits_dead |= cell.state in _WITHOUT_PATH

    def may_have(self, wwid: str) -> bool:
        """Return whether the node has a namespace, or may have omitted it."""
        return wwid in self.working or wwid in self.dead or self._omits

    def works(self, wwid: str) -> bool:
        """Return whether a namespace that the node has is known to have a working path."""
        return wwid in self.working or (self._omits and not self._omits_dead and wwid not in self.dead)
