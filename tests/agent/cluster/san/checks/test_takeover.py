"""The standby paths of an active/standby NVMe target, in `ok-to-stop`, in a maintenance and in the audit."""

import pytest

from agent.cluster.san.checks.last_paths import find_last_paths
from agent.cluster.san.checks.ok_to_stop import check_stop
from agent.cluster.san.checks.question import NodeAges, Question
from agent.cluster.san.paths import InUse, PathState
from agent.features.audit.san.weaknesses import audit
from tests.agent.cluster.san.scenarios import FOUR_PATHS, TWO_PATHS, scenario


def gateways(cabling, standby=("a1", "b1"), **options):
    site = scenario(2, 2, cabling, **options).set(PathState.STANDBY, target=standby).report("n2", "h1").report("n2", "h2")
    for path in site.select(target=standby):
        path.is_passive = True
    return site


def ask(site, parts, **conditions):
    san = site.san()
    ages = dict.fromkeys(san.nodes, NodeAges(3600, detection=30))
    return check_stop(san, Question([*map(san.resolve, parts.split())], ages, **conditions))


@pytest.mark.parametrize(
    ("cabling", "allowed", "refused"),
    [
        (TWO_PATHS, ["C0", "a0", "C1", "B", "n2/h2", "A C0"], ["n2/h1", "A", "C0 B"]),
        (FOUR_PATHS, ["C0", "a0 b0", "A", "n2/h1"], ["A b0", "n2/h1 b0"]),
    ],
)
def test_a_standby_path_helps_only_if_the_whole_active_gateway_stops(cabling, allowed, refused):
    site = gateways(cabling)
    san = site.san()
    for parts in allowed + refused:
        assert ask(site, parts).answer == ("no" if parts in refused else "yes"), parts
        assert any(find_last_paths(san, [*map(san.resolve, parts.split())])) == (parts in refused), parts


def test_a_standby_path_of_alua_helps_for_any_part():
    site = scenario(2, 2, TWO_PATHS).set(PathState.STANDBY, target="b1").report("n2", "h1").report("n2", "h2")
    assert ask(site, "n2/h1").answer == ask(site, "A").answer == "yes"
    assert audit(site.san()).weaknesses == ()


def test_a_standby_path_does_not_make_up_for_a_doubtful_path_or_a_count():
    assert ask(gateways(FOUR_PATHS).set(PathState.FLAPPING, target="b0"), "A").answer == "unknown"
    assert ask(gateways(FOUR_PATHS), "A", min_paths=2).answer == "no"
    without_active = gateways(FOUR_PATHS).set(PathState.FAILED, target=("a0", "b0")).set(PathState.FLAPPING, target="a1")
    assert ask(without_active, "A").answer == "unknown"


def test_a_port_that_only_another_node_uses_keeps_the_gateway_running():
    site = gateways(FOUR_PATHS, controllers=False).remove(node="n2", target="b0")
    assert list(ask(site, "a0").lost) == ["n2"]


def test_a_port_that_is_down_may_keep_the_gateway_running():
    site = gateways(FOUR_PATHS).set(PathState.FAILED, target="b0")
    assert ask(site, "a0").answer == "no"
    verdict = ask(site.label("b0", controller=""), "a0")
    assert verdict.answer == "unknown" and "b0 may belong to the active gateway" in verdict.reasons[0]


def test_the_only_way_to_the_active_gateway_is_a_weakness_whose_acceptance_survives_a_takeover():
    assert audit(gateways(FOUR_PATHS).san()).weaknesses == ()
    before = audit(gateways(TWO_PATHS).san()).weaknesses
    assert [([part.name for part in item.parts], item.is_warning) for item in before] == [(["h1", "A"], True)] * 2
    stored = {item.keys[0]: item.acceptance("intended") for item in before}
    after = audit(gateways(TWO_PATHS, standby="a0").san()).weaknesses
    assert [item.accepted_reason(stored) for item in after] == ["intended"] * 2


def test_a_port_that_is_down_is_irrelevant_if_the_answer_needs_no_takeover():
    site = gateways(FOUR_PATHS, controllers=False).describe(vendor="ACME").set(PathState.FAILED, target="b0")
    assert ask(site, "a1 b1").answer == "yes"
    site.set(PathState.FAILED, target="a0").in_use = InUse.NO
    assert ask(site, "a1").answer == "yes"
