"""The memory benchmark, which `scripts/bench --try` does not include."""

import pytest

from scripts.benchmarks import memory


@pytest.mark.slow
def test_reports_of_several_parts_reach_the_measured_process():
    assert len(memory._health_messages("n1", 0)) > 1
    health_mb, with_matrix_mb = memory._memory_growth(2)
    assert 0 < health_mb <= with_matrix_mb
