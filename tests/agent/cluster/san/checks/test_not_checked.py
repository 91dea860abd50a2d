"""The facts that a yes takes on trust."""

import pytest

from agent.cluster.san.labels import PortLabel
from apply.cells.audit.facts import Reading
from apply.cells.audit.iscsid import IscsidFacts
from apply.cells.audit.paths import FAILED, PASSED, PathFacts, ProbedLink
from tests.agent.cluster.san.questions import C0, C1, ask, one_node, working
from tests.agent.cluster.san.scenarios import TWO_PATHS, scenario


def sound_site(transport="fc", vendor="ACME", **options):
    site = scenario(1, 1, transport=transport, **options).describe(vendor=vendor)
    return site.report("n1", "h1", link="up").report("n1", "h2", link="up")


def topics(verdict):
    assert verdict.answer == "yes"
    return [omission.topic for omission in verdict.not_checked]


@pytest.mark.parametrize(
    ("part", "vendor", "expected"),
    [
        ("n1/h1", "ACME", []),
        ("n1/h1", "NETAPP", ["moved-ports"]),
        ("A", "ACME", ["fabric-labels"]),
        ("a0", "ACME", ["array-ports", "controller-labels"]),
        ("C0", "ACME", ["controller-labels"]),
    ],
)
def test_each_kind_of_part_has_its_own_omissions(part, vendor, expected):
    assert topics(ask(sound_site(vendor=vendor), part)) == expected


def test_port_groups_confirm_the_labels_of_controllers():
    assert topics(ask(sound_site().describe(*C0, port_groups=[1]).describe(*C1, port_groups=[2]), "C0")) == []


@pytest.mark.parametrize(("second_array", "is_listed"), [("two", True), ("one", False)])
def test_different_array_labels_are_taken_on_trust(second_array, is_listed):
    labels = {"fc:a": PortLabel(array="one"), "fc:b": PortLabel(array=second_array)}
    verdict = ask(one_node(working(("fc:1", "fc:a"), ("fc:2", "fc:b")), labels=labels), "fc:a")
    assert ("array-labels" in dict(verdict.not_checked)) is is_listed


@pytest.mark.parametrize(
    ("result", "expected"), [({"outcome": PASSED}, []), ({"outcome": FAILED}, ["large-pings"]), ({"unchecked": "no route"}, ["mtu-probe"])]
)
def test_a_remaining_path_that_has_not_passed_the_mtu_probe_is_listed(result, expected):
    probes = {"n1": Reading(PathFacts(links=[ProbedLink("10.0.2.1", "10.0.2.101:3260", **result)]))}
    assert topics(ask(sound_site("iscsi", cabling=TWO_PATHS), "A", probes=probes)) == ["fabric-labels", *expected]


@pytest.mark.parametrize("reading", [Reading(None, "timed out"), Reading(IscsidFacts(unknown="timed out"))])
@pytest.mark.parametrize(("transport", "expected"), [("iscsi", ["iscsid"]), ("fc", [])])
def test_an_unknown_state_of_iscsid_is_listed_only_for_iscsi_paths(transport, expected, reading):
    assert topics(ask(sound_site(transport), "A", iscsid={"n1": reading})) == ["fabric-labels", *expected]
