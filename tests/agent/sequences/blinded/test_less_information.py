"""Less information never gives a better answer."""

import os

import pytest

from tests.agent.sequences.blinded.plans import Plan, Step, draw
from tests.agent.sequences.blinded.runs import violations

pytestmark = pytest.mark.slow

ORDINARY_SEEDS = (5, 7, 9, 10)
EXAMPLES = {
    "a program on its last path": Plan("one-side-down", (Step("stop"),), user="program"),
    "a guest without a disk, and no agent": Plan("all-paths-down", (Step("kill"), Step("restart", "n1"))),
    "a guest without a disk, and no multipathd": Plan("all-paths-down", (Step("stop-multipathd"), Step("restart"))),
    "a guest on a dead path device": Plan("direct-path-down", (Step("stop-multipathd"), Step("restart"), Step("stop")), mode="manage"),
    "a dead path device, and no map": Plan("direct-path-down", (Step("restart-multipathd"), Step("stop")), maintenance=False),
    "a restart while the users are unknown": Plan("one-side-down", (Step("drop-users"), Step("restart")), maintenance=False, mode="manage"),
    "an error beside a warning": Plan("all-paths-down", (Step("stop"),), user="program", maintenance=False, has_warning=True),
    "an error beside a warning of the same LUN": Plan(
        "all-paths-down",
        (Step("stop-multipathd"), Step("stop"), Step("restart"), Step("stop")),
        user="program",
        maintenance=False,
        has_warning=True,
        shares_lun=True,
    ),
    "one path, and no peer to compare with": Plan("one-path-after-boot", (Step("stop-multipathd", "n1"),), "none", False, mode="manage"),
    "an absent LUN": Plan("absent-after-boot", (Step("restart"), Step("restart-multipathd"))),
}


def _seeds():
    first, _, last = os.environ.get("PATHMESH_BLINDED_SEEDS", "").partition("-")
    if first:
        return range(int(first), int(last or first) + 1)
    return [pytest.param(seed, marks=() if seed in ORDINARY_SEEDS else pytest.mark.nightly) for seed in range(110)]


@pytest.mark.parametrize("name", EXAMPLES)
def test_a_known_situation(name):
    assert not violations(EXAMPLES[name])


@pytest.mark.parametrize("seed", _seeds())
def test_a_seed(seed):
    plan = draw(seed)
    assert not violations(plan), plan
