"""The arrays that would be without two controllers, or without a port that has moved."""

import pytest

from agent.cluster.san.labels import independence_id
from agent.cluster.san.paths import PathState
from tests.agent.cluster.san.questions import C1, ask, assert_unknown
from tests.agent.cluster.san.scenarios import FOUR_PATHS, Path, scenario


def three_controllers():
    return scenario(1, 1, [*FOUR_PATHS, ("h1", "a2"), ("h2", "b2")]).describe(vendor="ACME")


@pytest.mark.parametrize(
    ("parts", "maintenance", "failed", "state"),
    [(["C0", "C1"], [], (), "would be stopped too"), (["C0"], ["C1"], (), "is in maintenance"), (["C0"], [], C1, "is down")],
)
def test_two_controllers_of_one_array_may_be_missing_only_by_a_statement(parts, maintenance, failed, state):
    site = three_controllers().set(PathState.FAILED, target=failed)
    assert_unknown(ask(site, *parts, maintenance=maintenance), f"{state}, and may share its disks")
    site.confirmed.append(independence_id(*(site.san().resolve(name).members for name in ("C0", "C1"))))
    assert ask(site, *parts, maintenance=maintenance).answer == "yes"


def test_a_failed_port_without_a_controller_may_be_on_the_partner_until_it_is_labelled():
    site = three_controllers().set(PathState.FAILED, target="a1")
    assert ask(site, "C0").answer == "yes"
    assert_unknown(ask(site.label("a1", controller=""), "C0"), f"pathmesh san label {site.target_id('a1')} --controller NAME")


def test_a_failed_controller_is_no_partner_if_it_is_proven_to_be_in_another_array():
    site = scenario(1, 1)
    site.paths.append(Path("n1", "other", "h1", "a2", PathState.FAILED))
    site.label_all()
    ignored = frozenset({"other"})
    assert_unknown(ask(site, "C0", ignored_luns=ignored), "--array NAME")
    assert ask(site.label("a0", array="one").label("a2", array="two"), "C0", ignored_luns=ignored).answer == "yes"


def test_a_port_of_a_controller_in_maintenance_may_have_moved_to_the_partner():
    site = scenario(1, 1).describe(vendor="NETAPP", product="LUN C-Mode")
    assert_unknown(ask(site, "a0", maintenance=["C0"]), "may have moved to any port of the partner")
    assert ask(site.describe(vendor="ACME"), "a0", maintenance=["C0"]).answer == "yes"
