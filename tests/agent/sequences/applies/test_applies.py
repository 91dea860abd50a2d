"""An apply never makes a map in use worse, whatever has caused it."""

import os
from dataclasses import replace

import pytest

from apply.simulated.multipathd import SimulatedDaemon
from tests.agent.sequences.applies.plans import Plan, Step, draw
from tests.agent.sequences.applies.runs import play

pytestmark = pytest.mark.slow

ORDINARY_SEEDS = (4, 5)
SHORTER_DURING_AN_OUTAGE = Plan(
    (
        Step("user", "n2", "1 guest"),
        Step("overrides set", "n1", "-", ("PURE: no_path_retry queue",)),
        Step("paths", "n2", "1 --"),
        Step("overrides set", "n1", "-", ("PURE: no_path_retry 2",)),
    )
)
EXAMPLES = {
    "a released value on a map that is not configured": (
        Step("user", "n1", "3 mount"),
        Step("overrides set", "n1", "-", ("PURE: no_path_retry 30",)),
        Step("paths", "n1", "3 --"),
        Step("overrides clear"),
    ),
    "a longer time through the features of a device section": (
        Step("user", "n1", "1 mount"),
        Step("defaults set", "n1", "no-path-retry=60"),
        Step("paths", "n1", "1 --"),
        Step("defaults unset", "n1", "no-path-retry"),
        Step("overrides set", "n1", "-", ('PURE: features "1 queue_if_no_path"',)),
    ),
    "a longer time for an unused map that fstab names": (
        Step("user", "n1", "3 mount"),
        Step("lun add", "n1", "@4 no-path-retry=12"),
        Step("paths", "n1", "4 --"),
        Step("own-file", "n1", "etc.conf", ('blacklist: devnode "^sdcb"',)),
        Step("lun set", "n1", "@4 no-path-retry=queue"),
    ),
}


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


@pytest.mark.parametrize("name", EXAMPLES)
def test_a_known_situation(name):
    result = play(Plan(EXAMPLES[name]))
    assert not result.violations, str(result)


def test_the_judge_notices_a_multipathd_that_ignores_the_kept_value(monkeypatch):
    read_config = SimulatedDaemon._read_config

    def without_sections_of_luns(daemon):
        return replace(read_config(daemon), multipaths={})

    monkeypatch.setattr(SimulatedDaemon, "_read_config", without_sections_of_luns)
    assert play(SHORTER_DURING_AN_OUTAGE).rules == {"queued-io"}
