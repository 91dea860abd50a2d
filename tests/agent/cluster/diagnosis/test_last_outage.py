"""The last reports that make a node's silence an error."""

import pytest

from agent.cluster.diagnosis.last_outage import is_used_without_path
from store.health.cells import MULTIPATH_MAP, Cell


@pytest.mark.parametrize(
    ("state", "reasons", "detail", "expected"),
    [
        ("failed", ("all-paths-failed",), {}, True),
        ("unexpected", ("no-paths",), {}, True),
        ("missing", ("namespace-lost",), {}, True),
        ("failed", ("no-paths",), {"used_by": []}, False),
        ("failed", ("no-paths",), {"used_by": [], "flags": ["io-hangs"]}, True),
        ("failed", ("no-paths", "recovering"), {}, False),
        ("pending", ("no-paths",), {}, False),
        ("degraded", ("path-failed",), {}, False),
    ],
)
def test_a_lun_counts_if_it_has_no_path_and_may_be_used(state, reasons, detail, expected):
    assert is_used_without_path(Cell(MULTIPATH_MAP, "36001", state, reasons, detail)) is expected
