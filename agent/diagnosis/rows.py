"""The rows of the matrix, judged: nobody reads a state that is not. Pure."""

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
"""Who judges each kind, in the order of the matrix."""
_CONFIGURED = frozenset({MULTIPATH_MAP, STORAGE})
"""The kinds of which nobody should carry what is not configured."""


def judged_rows(kind: str, sources: Sources, expectations: Mapping[str, Expectation], *, ids: Iterable[str] | None = None) -> list[Row]:
    """The rows of one kind: of all ids that are expected or reported, or of `ids` alone."""
    nothing = Expectation(stray=kind in _CONFIGURED)
    rows = build_rows(kind, sources, expectations, ids=ids, judge=JUDGES[kind], nothing=nothing)
    return [ranked(row) for row in rows]
