"""The reasons of the nodes' down paths. While no node reports one, no snapshot of the SAN is built for them."""

from collections.abc import Iterable
from typing import Protocol

from agent.cluster.diagnosis.reasons.lookup import NO_REASONS, Reasons
from agent.cluster.san.graph import San
from agent.cluster.view.reported_cells import ReportedCells
from agent.cluster.view.san.outages import SanOutages
from apply.cells.path_reasons import PATH_REASONS_CELL, PathReasons


class ReasonInputs(ReportedCells, Protocol):
    """The inputs of this module. `ClusterView` provides them."""

    san_outages: SanOutages

    def san(self) -> San: ...


def current_reasons(view: ReasonInputs, fresh_nodes: Iterable[str]) -> Reasons:
    """Return the reasons that these nodes report. The result does not touch the view, so a worker thread may read it."""
    reports = {name: cell.read(PathReasons) for name in fresh_nodes if (cell := view.cell(name, *PATH_REASONS_CELL)) is not None}
    if not reports:
        return NO_REASONS
    in_maintenance = frozenset(link for part in view.san_outages.parts_in_maintenance().values() for link in part.links)
    return Reasons(view.san(), reports, in_maintenance)
