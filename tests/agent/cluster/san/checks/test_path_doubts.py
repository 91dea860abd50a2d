"""The evidence against a remaining path that multipathd has not failed."""

import pytest

from agent.cluster.san.checks.question import NodeAges
from agent.cluster.san.parts import Link
from agent.cluster.san.paths import LunAccess, PathState, Pattern, SanPath
from apply.cells.audit.facts import Reading
from apply.cells.audit.paths import FAILED, PASSED, PathFacts, ProbedLink
from apply.cells.ports import ArrayPort
from tests.agent.cluster.san.questions import ask, assert_unknown, one_node, working
from tests.agent.cluster.san.scenarios import scenario


def test_a_path_that_loses_large_frames_does_not_count():
    site = scenario(1, 1, transport="iscsi")
    results = [ProbedLink("10.0.2.1", "10.0.2.100:3260", outcome=FAILED), ProbedLink("10.0.2.1", "10.0.2.101:3260", outcome=PASSED)]
    probes = {"n1": Reading(PathFacts(links=results))}
    assert_unknown(ask(site, "A", probes=probes, min_paths=2), "it loses large frames on the way to b0")
    verdict = ask(site, "A", probes=probes)
    assert verdict.answer == "yes" and "to b0 loses large frames" in verdict.warnings[0]


@pytest.mark.parametrize(
    ("ends", "words"), [(("fc:2", "fc:b"), "all checked paths on its link are down"), (("", "fc:b"), "it may use a link that is down")]
)
def test_a_disk_without_a_map_does_not_count_on_a_link_that_may_be_down(ends, words):
    def verdict(state):
        mapped = Pattern((*working(("fc:1", "fc:a"), ("fc:3", "fc:c")).paths, SanPath("fc:2", "fc:b", state)))
        return ask(one_node(mapped, working(ends, attachment=LunAccess.DIRECT), ports=[ArrayPort("fc:a", "ACME")]), "fc:a")

    assert verdict(PathState.WORKING).answer == "yes"
    assert_unknown(verdict(PathState.FAILED), words)


def test_a_failure_in_the_part_to_stop_casts_no_doubt_on_the_other_paths_of_the_host_port():
    site = scenario(1, 1).set(PathState.FAILED, target="a0")
    ages = {"n1": NodeAges(3600, {Link("n1", site.host_id("n1", "h1"), site.target_id("a0")): 3}, 30)}
    assert ask(site, "C0", ages=ages, min_paths=2).answer == "yes"
    assert_unknown(ask(site, "B", ages=ages), "other paths through port h1 have just failed")


@pytest.mark.parametrize(("node", "answer"), [("n2", "unknown"), ("n3", "yes"), ("n4", "yes")], ids=["current", "silent", "removed"])
def test_only_a_current_report_of_a_vanished_link_casts_doubt_on_its_array_port(node, answer):
    site = scenario(luns=1).silence("n3")
    ages = {node: NodeAges(3600, {Link(node, site.host_id(node, "h3"), site.target_id("b1")): 3}, 30)}
    assert ask(site, "C0", ages=ages, min_paths=2, ignored_nodes=["n3"]).answer == answer
