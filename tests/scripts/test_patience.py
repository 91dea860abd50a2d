"""The factor for the deadlines of the tests."""

import pytest

from scripts.cluster import patience
from scripts.cluster.nodes import NotReached, wait_at_most, wait_for
from tests.support.waiting import until


@pytest.mark.parametrize(("text", "factor"), [("", patience.DEFAULT_FACTOR), ("20", 20), ("0.5", 0.5)])
def test_the_factor_is_read(text, factor):
    assert patience.read_factor(text) == factor


@pytest.mark.parametrize("text", ["0", "-1", "inf", "nan", "long"])
def test_a_bad_factor_is_refused_with_the_name_of_the_variable(text):
    with pytest.raises(ValueError, match="PATHMESH_TEST_PATIENCE"):
        patience.read_factor(text)


@pytest.mark.anyio
async def test_the_factor_applies_to_deadlines_but_not_to_a_wait_that_may_run_out(monkeypatch):
    monkeypatch.setattr(patience, "_FACTOR", 4)
    with pytest.raises(TimeoutError, match=r" 0\.004 s"):
        await until("never", bool, 0.001)
    with pytest.raises(NotReached, match=r" 0\.004 s"):
        wait_for("never", bool, 0.001, 0)
    with pytest.raises(NotReached, match=r" 0\.001 s"):
        wait_at_most("never", bool, 0.001, 0)
