"""The links that must have returned and settled before a restart counts as finished."""

import pytest

from agent.cluster.san.checks.question import NodeAges, Question
from agent.cluster.san.checks.restart import RestartClaim, restart_doubt
from agent.cluster.san.paths import LunAccess, PathState
from tests.agent.cluster.san.questions import C0, one_node, working
from tests.agent.cluster.san.scenarios import scenario


def has_restarted(san, part="C0", age=70, since=100, **conditions):
    question = Question([], dict.fromkeys(san.nodes, NodeAges(age)), **conditions)
    return restart_doubt(san, san.resolve(part), question, RestartClaim(returned=True, since=since)) is None


def site():
    return scenario(2, 1).describe(vendor="ACME")


def test_a_part_that_is_still_down_has_not_restarted():
    assert not has_restarted(site().set(PathState.FAILED, target=C0).san())


@pytest.mark.parametrize(("age", "expected"), [(59, False), (60, True)])
def test_the_links_must_have_settled(age, expected):
    assert has_restarted(site().san(), age=age) is expected


def test_the_links_of_a_silent_node_are_awaited_unless_it_is_left_out():
    san = site().silence("n2").san()
    assert not has_restarted(san)
    assert has_restarted(san, ignored_nodes=["n2"])


def test_a_link_that_no_node_checks_is_not_awaited():
    assert has_restarted(one_node(working(("fc:1", "fc:a")), working(("fc:2", "fc:a"), attachment=LunAccess.DIRECT)), "fc:a")


def test_links_that_were_only_just_observed_prove_no_restart_without_a_settle_time():
    assert not has_restarted(site().san(), age=0, since=0, settle=0)
    assert has_restarted(site().san(), age=0, since=1, settle=0)
