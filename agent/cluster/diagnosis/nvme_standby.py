"""The rule for whether `pathmesh accept` may turn inaccessible NVMe paths into standby paths. This module does no I/O.

The command and the hint that offers it use the same rule. The acceptance is never a side effect of accepting another fault.
"""

from collections.abc import Sequence

from agent.cluster.diagnosis.outages import Rows
from apply.cells.nvme_subsystem import STANDBY_STATE, SubsystemDetail
from apply.host.kernel.nvme_records import controller_works
from store.codes.finding import Finding
from store.codes.maps import ANA_INACCESSIBLE, CONTROLLER_LOST, NO_OPTIMIZED
from store.health.cells import NVME_SUBSYSTEM


def standby_candidates(findings: Sequence[Finding], rows: Rows) -> list[str]:
    """Return the subsystems of a problem, if an active/standby target would explain all its inaccessible paths."""
    if any(item.code in (CONTROLLER_LOST, NO_OPTIMIZED) for item in findings):
        return []
    places = {(nqn, node) for item in findings if item.code == ANA_INACCESSIBLE for nqn in item.ids for node in item.nodes}
    for nqn, node in places:
        row = rows[NVME_SUBSYSTEM].get(nqn)
        cell = row.nodes[node].cell if row is not None and node in row.nodes else None
        if cell is None or not _may_be_standby(cell.read(SubsystemDetail)):
            return []
    return sorted({nqn for nqn, _ in places})


def _may_be_standby(detail: SubsystemDetail) -> bool:
    namespaces = detail.namespaces or ()
    if detail.has_standby_paths or any(namespace.missing_paths for namespace in namespaces):
        return False
    live = [path.id for path in detail.path_list if controller_works(path.state)]
    return any(namespace.paths.get(controller) == STANDBY_STATE for namespace in namespaces for controller in live)
