"""The restart, crash or pause of one agent neither hides nor invents a fault."""

from functools import cache

import pytest

from agent.cluster.san.faults import search
from agent.cluster.san.faults.silent_nodes import LinkEvidence
from tests.agent.sequences.disturbed.judge import compare, violations
from tests.agent.sequences.disturbed.plans import Plan, Step, draw
from tests.agent.sequences.disturbed.runs import play

pytestmark = pytest.mark.slow

ORDINARY_SEEDS = (2, 12)
SEEDS = [pytest.param(seed, marks=() if seed in ORDINARY_SEEDS else pytest.mark.nightly) for seed in range(42)]
TWO_HOST_PORTS = Plan((Step("fail", ("n1-hba0",), 45), Step("fail", ("n2-hba0",))), "restart", "n3", 8)
EXAMPLES = {
    "a flapping port": Plan((Step("flap", ("CT0.FC0",)),), "kill", "n1", 3, nodes=2),
    "a flapping NVMe fabric": Plan((Step("flap", ("A",)),), "restart", "n2", 3, setup="nvme-tcp", nodes=2),
    "a slow portal": Plan((Step("slow", ("nas.eth0",)),), "restart", "n1", 3, setup="nas", nodes=2),
    "one path on two nodes": Plan((Step("refuse", ("n1/vm-01/1", "n2/vm-01/1")),), "pause", "n1", 20, nodes=2),
    "a dead LUN behind a failed port": Plan(
        (Step("fail", ("n1-hba0",)), Step("refuse", ("n1/vm-01/8", "n2/vm-01/8"))), "restart", "n2", 3, setup="nas", nodes=2
    ),
    "one path of a LUN that is dead elsewhere": Plan((Step("refuse", ("n1/vm-01/1", "n2/vm-01/8")),), "restart", "n2", 20),
    "a setup that can be accepted": Plan((), "kill", "n1", 3, setup="group-address", nodes=2),
    "no multipathd on two nodes": Plan((Step("stop-multipathd", ("n1", "n2")),), "restart", "n1", 3, nodes=2),
}


@pytest.mark.parametrize("name", EXAMPLES)
def test_a_disturbance_changes_nothing_else_in_a_known_situation(name):
    assert not violations(EXAMPLES[name])


@pytest.mark.parametrize("seed", SEEDS)
def test_a_disturbance_changes_nothing_else(seed):
    plan = draw(seed)
    assert not violations(plan), plan


@cache
def undisturbed(plan):
    return play(plan, disturbed=False)


def test_the_restart_of_the_only_sound_node_blames_no_shared_part():
    assert not compare(TWO_HOST_PORTS, undisturbed(TWO_HOST_PORTS), play(TWO_HOST_PORTS, disturbed=True))


def test_the_judge_notices_that_last_reports_are_no_evidence(monkeypatch):
    usual = undisturbed(TWO_HOST_PORTS)
    monkeypatch.setattr(search, "still_valid", lambda *_: LinkEvidence())
    found = compare(TWO_HOST_PORTS, usual, play(TWO_HOST_PORTS, disturbed=True))
    assert {text.partition(":")[0] for text in found} >= {"lost problem", "new problem", "new incident"}
