"""An apply never makes a map in use worse, whatever has caused it."""

import os
from dataclasses import replace

import pytest

from apply.simulated.multipathd import SimulatedDaemon
from tests.agent.sequences.applies.plans import Plan, Step, draw
from tests.agent.sequences.applies.runs import play

pytestmark = pytest.mark.slow

ORDINARY_SEEDS = (1, 4, 5)
SHORTER_DURING_AN_OUTAGE = Plan(
    (
        Step("user", "n2", "1 guest"),
        Step("overrides set", "n1", "-", ("PURE: no_path_retry queue",)),
        Step("paths", "n2", "1 --"),
        Step("overrides set", "n1", "-", ("PURE: no_path_retry 2",)),
    )
)


def _seeds():
    first, _, last = os.environ.get("PATHMESH_APPLY_SEEDS", "").partition("-")
    if first:
        return range(int(first), int(last or first) + 1)
    return [pytest.param(seed, marks=() if seed in ORDINARY_SEEDS else pytest.mark.nightly) for seed in range(60)]


@pytest.mark.parametrize("seed", _seeds())
def test_a_seed(seed):
    try:
        result = play(draw(seed))
    except Exception as error:
        error.add_note(f"seed {seed}: {draw(seed)!r}")
        raise
    if result.violations:
        pytest.fail(f"seed {seed}: {result}", pytrace=False)


def test_the_judge_notices_a_multipathd_that_ignores_the_kept_value(monkeypatch):
    read_config = SimulatedDaemon._read_config

    def without_sections_of_luns(daemon):
        return replace(read_config(daemon), multipaths={})

    monkeypatch.setattr(SimulatedDaemon, "_read_config", without_sections_of_luns)
    assert play(SHORTER_DURING_AN_OUTAGE).rules == {"queued-io"}
