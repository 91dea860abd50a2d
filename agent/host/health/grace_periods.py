"""The two grace periods in which absent paths are not reported lost: while their devices arrive, and after a boot."""

from collections.abc import Callable, Mapping

from msgspec.structs import replace

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.config_view import ConfigView
from agent.host.health.arrival_grace import ArrivalGrace
from agent.host.health.boot_grace import BootGrace
from apply.cells.node_facts import NodeFacts
from store.health.cells import NODE_FACTS, Cell

BOOT_GRACE_SECONDS = 120.0
"""The grace period after boot, while paths come up one by one. No baseline is learned, and nothing that has yet to appear is missing.

There is no grace period if the learning window is zero.
"""


class GracePeriods:
    """Filter for the cells of a poll. `storages` and `uptime` are as in `PollLoop`."""

    def __init__(self, view: ClusterView, storages: Callable[[list[Cell]], list[Cell]], uptime: Callable[[], float]) -> None:
        self._view = view
        self._add_storage_cells = storages
        self._uptime = uptime
        self._boot_grace = BootGrace()
        self._arrival_grace = ArrivalGrace()

    def apply(self, polled: list[Cell], arriving: Mapping[str, int]) -> list[Cell]:
        """Return the polled cells and those of the storages, with both grace periods applied."""
        cells = self._arrival_grace.mask(polled, arriving, self._uptime())
        # The storages follow their masked LUNs, and the grace after a boot applies to them too.
        cells = self._add_storage_cells(cells)
        cells = self._boot_grace.mask(cells, booting=self.is_booting(self._view.host_config))
        self._arrival_grace.record(cells)
        if self._uptime() < BOOT_GRACE_SECONDS:  # the node that sends the alerts needs this, whatever the learning window is
            return [_marked_as_booting(cell) if cell.kind == NODE_FACTS else cell for cell in cells]
        return cells

    def is_booting(self, config: ConfigView) -> bool:
        """Return whether the host booted so recently that paths may still be coming up."""
        return config.model.settings.learn_window_seconds > 0 and self._uptime() < BOOT_GRACE_SECONDS


def _marked_as_booting(facts: Cell) -> Cell:
    return replace(facts, detail=replace(facts.read(NodeFacts), booting=True).to_plain())
