"""The dependence of a link on host ports and fabrics, and the physical links that several links share."""

import pytest

from agent.cluster.san.checks.dependence import Dependence
from agent.cluster.san.checks.exposure import Exposures
from agent.cluster.san.graph import San
from agent.cluster.san.labels import PortLabel, independence_id
from agent.cluster.san.parts import Link
from agent.cluster.san.paths import Group, SanNode
from apply.cells.ports import Cabling, HostPort, PortFacts
from tests.agent.cluster.san.questions import ask, assert_unknown, one_node, working
from tests.agent.cluster.san.scenarios import scenario

FC = (("fc:1", "fc:a"), ("fc:2", "fc:b"))
IP = (("iscsi:10.0.1.9", "iscsi:10.0.1.1:3260"), ("iscsi:10.0.2.9", "iscsi:10.0.2.1:3260"))


def dependence(san, ends, part_id):
    return Exposures(san).of(Link("n1", *ends), [san.by_id[part_id]]).dependence


def test_ip_host_ports_are_independent_on_different_interfaces_or_by_a_statement():
    site = scenario(1, 1, transport="iscsi")
    assert_unknown(ask(site, "n1/h1"), "may be virtual ports")
    site.confirmed.append(independence_id(*(site.san().resolve(name).members for name in ("n1/h1", "n1/h2"))))
    assert ask(site, "n1/h1").answer == "yes"
    site = scenario(1, 1, transport="iscsi").report("n1", "h1", nics=["eno1"]).report("n1", "h2", nics=["eno2"])
    assert ask(site, "n1/h1").answer == "yes"


@pytest.mark.parametrize(
    ("own", "stopped", "expected"),
    [
        (IP[0], FC[0], Dependence.NO),
        (("", "sas:b"), FC[0], Dependence.NO),
        (("", "fc:b"), ("sas:1", "sas:a"), Dependence.NO),
        (("", "sas:b"), ("sas:1", "sas:a"), Dependence.POSSIBLE),
        (("", IP[0][1]), FC[0], Dependence.POSSIBLE),
    ],
)
def test_another_medium_avoids_a_host_port_unless_an_unknown_port_may_be_converged(own, stopped, expected):
    assert dependence(one_node(working(own, stopped)), own, f"n1/{stopped[0]}") is expected


def test_a_link_without_a_label_is_certain_to_use_the_only_fabric_of_its_host_port():
    unlabelled = ("fc:1", "fc:b")
    san = one_node(working(FC[0], unlabelled), labels={"fc:a": PortLabel(fabric="A")})
    assert dependence(san, unlabelled, "fabric:A") is Dependence.CERTAIN


def test_a_link_between_two_fabrics_is_certain_to_use_both():
    san = one_node(working(FC[0]), labels={"fc:1": PortLabel(fabric="A"), "fc:a": PortLabel(fabric="B")})
    assert dependence(san, FC[0], "fabric:A") is dependence(san, FC[0], "fabric:B") is Dependence.CERTAIN


@pytest.mark.parametrize(
    ("ends", "other_fabric", "is_confirmed", "expected"),
    [
        (IP, "B", True, Dependence.NO),
        (IP, "B", False, Dependence.POSSIBLE),
        (IP, "a", True, Dependence.POSSIBLE),
        (FC, "B", True, Dependence.POSSIBLE),
    ],
)
def test_an_ip_address_in_two_fabrics_survives_one_only_by_a_statement(ends, other_fabric, is_confirmed, expected):
    (first, address), (second, _) = ends
    labels = {first: PortLabel(fabric="A"), second: PortLabel(fabric=other_fabric)}
    confirmed = [independence_id([address], ["fabric:A"])] if is_confirmed else []
    san = San(one_node(working((first, address), (second, address))).nodes.values(), labels, confirmed=confirmed)
    assert dependence(san, (second, address), "fabric:A") is expected


@pytest.mark.parametrize(
    ("ends", "facts", "sole", "shared", "code"),
    [
        pytest.param(IP, [{"nics": ["eno1"]}, {"nics": ["eno2"]}], None, set(), None, id="two interfaces"),
        pytest.param(IP, [{"nics": ["eno1"]}] * 2, ["eno1"], {"eno1"}, None, id="two VLANs on one interface"),
        pytest.param(IP, [{"nics": ["eno1", "eno2"]}] * 2, [], set(), None, id="a bond with two working links"),
        pytest.param(IP, [{"nics": ["eno1", "eno2"]}] * 2, None, set(), "shared-port", id="a bond in an unknown state"),
        pytest.param(FC, [{"physical": "fc:9"}] * 2, None, {"9"}, None, id="two virtual ports on one physical port"),
    ],
)
def test_the_physical_link_that_carries_all_paths(ends, facts, sole, shared, code):
    host_ports = [HostPort(host, **fields) for (host, _), fields in zip(ends, facts, strict=True)]
    ports = PortFacts(host_ports, cabling=[Cabling(port.id, sole) for port in host_ports])
    san = San([SanNode("n1", (Group(working(*ends), frozenset({"lun"})),), ports=ports)])
    names, doubt = Exposures(san).shared_links(list(san.links))
    assert (names, doubt and doubt.code) == (shared, code)
