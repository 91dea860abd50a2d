"""The last report of a silent node chooses between the causes of an older fault, and of no other."""

import pytest

from agent.cluster.san.faults.search import find_causes
from agent.cluster.san.faults.silent_nodes import FaultAges
from agent.cluster.san.paths import PathState
from tests.agent.cluster.san.scenarios import TWO_PATHS, scenario

SILENCE = 500
"""The age of the last report."""


def causes(site, state=PathState.FAILED, **seconds_before_silence):
    """Return the causes if the links of each named node have been bad for so long before the last report of the others."""
    san = site.san()
    links = {link: SILENCE + seconds_before_silence[link.node] for link in san.links if link.node in seconds_before_silence}
    reports = {name: SILENCE for name, node in san.nodes.items() if not node.fresh}
    return find_causes(san, ages={state: FaultAges(links, reports)})


def ids(found):
    return sorted(cause.id for cause in found)


@pytest.mark.parametrize("state", [PathState.FAILED, PathState.SICK, PathState.FLAPPING])
@pytest.mark.parametrize(("first", "last", "is_cleared"), [(60, 60, True), (60, 1, True), (59, 59, False), (3600, -1, False)])
def test_working_paths_clear_a_part_only_of_a_fault_that_their_node_would_have_noticed(state, first, last, is_cleared):
    site = scenario(cabling=TWO_PATHS).set(state, node=("n1", "n2"), host="h1")
    of_host_ports = ids(find_causes(site.san()))
    without_n3 = ids(find_causes(site.silence("n3").san()))
    assert (len(of_host_ports), len(without_n3)) == (2, 1)
    assert ids(causes(site, state, n1=first, n2=last)) == (of_host_ports if is_cleared else without_n3)


@pytest.mark.parametrize("state", [PathState.FAILED, PathState.SICK, PathState.FLAPPING])
@pytest.mark.parametrize(("seconds", "is_shared"), [(1, True), (-1, False)])
def test_bad_paths_keep_a_shared_cause_but_do_not_widen_a_later_fault(state, seconds, is_shared):
    site = scenario(nodes=2, cabling=TWO_PATHS).set(state, target="a0")
    [shared] = find_causes(site.san())
    [cause] = causes(site.silence("n2"), state, n1=seconds)
    assert (cause.id == shared.id) == is_shared
    assert (cause.paths, list(cause.affected)) == (20, ["n1"])
    assert {link.node for link in cause.links | cause.sick_links} == {"n1"}


def test_the_fault_of_only_a_silent_node_has_no_cause():
    site = scenario().set(PathState.FAILED, node="n3", host="h1").set(PathState.FAILED, node="n1", host="h2")
    own = [cause.id for cause in find_causes(site.san()) if "n1" in cause.affected]
    assert ids(causes(site.silence("n3"), n1=100)) == own


def test_the_last_known_path_of_a_shared_cause_keeps_it():
    site = scenario(nodes=2, luns=1, cabling=TWO_PATHS).set(PathState.FAILED, target="a0")
    [shared] = find_causes(site.san())
    [cause] = causes(site.silence("n2"), n1=100)
    assert (cause.id, cause.paths) == (shared.id, 1)
    assert cause.message.startswith("One path to array port")


def lun_causes(found):
    return {cause.id: sorted(cause.affected) for cause in found if not cause.parts}


@pytest.mark.parametrize(("seconds", "expected"), [(1, {"lun:lun01": ["n1"]}), (-1, {})])
def test_a_dead_lun_stays_the_cause_for_a_node_that_cannot_tell(seconds, expected):
    site = scenario(nodes=2, cabling=TWO_PATHS).set(PathState.FAILED, node="n1", host="h1").set(PathState.FAILED, lun="lun01")
    assert lun_causes(find_causes(site.san())) == {"lun:lun01": ["n1", "n2"]}
    assert lun_causes(causes(site.silence("n2"), n1=seconds)) == expected


def test_a_lun_whose_ports_have_all_failed_is_not_blamed_for_a_silent_node():
    site = scenario(nodes=2, cabling=TWO_PATHS).set(PathState.FAILED, node="n1").set(PathState.FAILED, lun="lun01")
    assert lun_causes(causes(site.silence("n2"), n1=100)) == {}


@pytest.mark.parametrize(("dead", "expected"), [(("lun01",), "lun:lun01"), (("lun01", "lun02", "lun03", "lun04"), "luns")])
def test_a_lun_that_was_dead_on_the_silent_node_stays_the_cause_of_an_older_failed_path(dead, expected):
    site = scenario(nodes=2, cabling=TWO_PATHS).set(PathState.FAILED, node="n2", lun=dead)
    site.set(PathState.FAILED, node="n1", lun="lun01", host="h2")
    assert ids(find_causes(site.san())) == [expected]
    [cause] = causes(site.silence("n2"), n1=1)
    assert (cause.id, cause.paths, cause.paths_left, cause.affected) == (expected, 1, 1, {"n1": {"lun01"}})
    assert cause.message == "LUN lun01 has 1 path down on n1, and had no path left on a node that no longer reports."
    assert causes(site, n1=-1) == []


def test_the_paths_that_are_left_are_those_of_the_nodes_that_report():
    site = scenario().set(PathState.FAILED, target="a0")
    [cause] = find_causes(site.san())
    assert cause.message.endswith("Every LUN still has 3 paths.") and "lacks_reports" not in cause.json()
    [cause] = causes(site.set(PathState.FAILED, node="n3", host="h2").silence("n3"), n1=100, n2=100)
    assert cause.message.endswith("Every LUN still has 3 paths on the nodes that report their paths.") and cause.json()["lacks_reports"]


def test_a_lun_that_worked_on_the_silent_node_is_no_cause():
    site = scenario(nodes=2, cabling=TWO_PATHS).set(PathState.FAILED, node="n2", lun="lun01")
    site.set(PathState.FAILED, node="n1", host="h1").set(PathState.FAILED, node="n1", lun="lun02")
    assert lun_causes(causes(site.silence("n2"), n1=100)) == {}


def test_a_dead_lun_with_one_path_on_each_node_keeps_its_cause():
    site = scenario(nodes=2, cabling=TWO_PATHS[:1]).set(PathState.FAILED, lun="lun01")
    assert lun_causes(find_causes(site.san())) == {"lun:lun01": ["n1", "n2"]}
    [cause] = causes(site.silence("n2"), n1=100)
    assert (cause.id, cause.paths, list(cause.affected)) == ("lun:lun01", 1, ["n1"])


@pytest.mark.parametrize(("seconds", "expected"), [(1, "luns"), (-1, "lun:lun01")])
def test_many_dead_luns_keep_their_common_cause(seconds, expected):
    site = scenario(nodes=2).set(PathState.FAILED, lun="lun01").set(PathState.FAILED, node="n2", lun=("lun02", "lun03", "lun04"))
    assert ids(find_causes(site.san())) == ["luns"]
    [cause] = causes(site.silence("n2"), n1=seconds)
    assert (cause.id, cause.luns, cause.paths) == (expected, 1, 4)
    assert cause.message.startswith("LUN lun01 has no path left on n1")


def test_luns_that_are_dead_on_a_failing_link_belong_to_its_part():
    site = scenario(nodes=2, cabling=TWO_PATHS).set(PathState.FAILED, node="n1", host="h1").set(PathState.FAILED, lun="lun01")
    site.set(PathState.FAILED, node="n1", lun="lun02")
    assert lun_causes(causes(site.silence("n2"), n1=100)) == {}


def test_a_silent_node_that_could_not_tell_either_blames_no_lun():
    site = scenario(nodes=2, cabling=TWO_PATHS).set(PathState.FAILED, host="h1").set(PathState.FAILED, lun="lun01")
    assert lun_causes(find_causes(site.san())) == {}
    assert lun_causes(causes(site.silence("n2"), n1=100)) == {}
