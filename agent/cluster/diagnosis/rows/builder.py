"""Construction of health matrix rows (one resource on all nodes), each checked by the diagnosis for its kind of resource.

Both happen in one step, so that no reader sees a state before diagnosis. This module does no I/O.
"""

from collections.abc import Iterable, Mapping

from agent.cluster.diagnosis.redundancy import with_rank
from agent.cluster.diagnosis.rows.apply_state import diagnose_apply
from agent.cluster.diagnosis.rows.maps import diagnose_map
from agent.cluster.diagnosis.rows.nvme import diagnose_subsystem
from agent.cluster.diagnosis.rows.storages import diagnose_storage
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, NVME_SUBSYSTEM, STORAGE
from store.health.matrix import DiagnoseRow, Expectation, Row, RowInputs, build_rows

DIAGNOSERS: Mapping[str, DiagnoseRow] = {
    MULTIPATH_MAP: diagnose_map,
    MULTIPATH_APPLY: diagnose_apply,
    NVME_SUBSYSTEM: diagnose_subsystem,
    STORAGE: diagnose_storage,
}
"""The diagnosis function for each kind, in the order of the matrix."""
_CONFIGURED_KINDS = frozenset({MULTIPATH_MAP, STORAGE})
"""The kinds for which a resource that is not configured should not be present on any node."""


def diagnosed_rows(kind: str, inputs: RowInputs, expectations: Mapping[str, Expectation], *, ids: Iterable[str] | None = None) -> list[Row]:
    """Return the diagnosed rows of one kind: those for `ids`, or by default for all ids that are expected or reported."""
    unconfigured = Expectation(stray=kind in _CONFIGURED_KINDS)
    rows = build_rows(kind, inputs, expectations, ids=ids, diagnose=DIAGNOSERS[kind], default_expectation=unconfigured)
    return [with_rank(row) for row in rows]
