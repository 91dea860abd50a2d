"""Construction of diagnosed matrix rows, so that no reader sees a state before diagnosis. This module does no I/O."""

from collections.abc import Iterable, Mapping

from agent.diagnosis.apply_state import judge_apply
from agent.diagnosis.maps import judge_map
from agent.diagnosis.nvme import judge_subsystem
from agent.diagnosis.redundancy import ranked
from agent.diagnosis.storages import judge_storage
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, NVME_SUBSYSTEM, STORAGE
from store.health.matrix import Expectation, Judge, Row, Sources, build_rows

JUDGES: Mapping[str, Judge] = {
    MULTIPATH_MAP: judge_map,
    MULTIPATH_APPLY: judge_apply,
    NVME_SUBSYSTEM: judge_subsystem,
    STORAGE: judge_storage,
}
"""The diagnosis function for each kind, in the order of the matrix."""
_CONFIGURED = frozenset({MULTIPATH_MAP, STORAGE})
"""The kinds for which a resource that is not configured should not be present on any node."""


def judged_rows(kind: str, sources: Sources, expectations: Mapping[str, Expectation], *, ids: Iterable[str] | None = None) -> list[Row]:
    """Return the diagnosed rows of one kind: those for `ids`, or by default for all ids that are expected or reported."""
    unconfigured = Expectation(stray=kind in _CONFIGURED)
    rows = build_rows(kind, sources, expectations, ids=ids, judge=JUDGES[kind], nothing=unconfigured)
    return [ranked(row) for row in rows]
