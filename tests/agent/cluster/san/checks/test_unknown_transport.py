"""A transport from a later version may have any trait, so it proves no independence."""

import pytest

from agent.cluster.san.checks.dependence import Dependence
from agent.cluster.san.checks.exposure import Exposures
from agent.cluster.san.checks.iscsid import iscsid_doubt
from agent.cluster.san.checks.other_disks import may_carry_ip
from agent.cluster.san.labels import PortLabel
from agent.cluster.san.parts import Link
from apply.cells.audit.facts import Reading
from apply.cells.audit.iscsid import IscsidFacts
from tests.agent.cluster.san.questions import one_node, working

LATER, FC, SAS = ("later:h", "later:a"), ("fc:0x1", "fc:0x5001"), ("sas:h", "sas:a")
IP = ("iscsi:10.0.1.9", "iscsi:10.0.1.1:3260")


@pytest.mark.parametrize(
    ("own", "other", "dependence"),
    [(IP, FC, Dependence.NO), (LATER, FC, Dependence.POSSIBLE), (FC, LATER, Dependence.POSSIBLE)],
)
def test_it_may_use_the_fabric_of_any_medium(own, other, dependence):
    san = one_node(working(own, other), labels={other[1]: PortLabel(fabric="A")})
    assert Exposures(san).of(Link("n1", *own), [san.by_id["fabric:A"]]).dependence is dependence


@pytest.mark.parametrize(
    ("own", "other", "dependence"),
    [(SAS, FC, Dependence.NO), (SAS, LATER, Dependence.POSSIBLE), (LATER, SAS, Dependence.POSSIBLE)],
)
def test_it_may_share_a_host_port_even_with_sas(own, other, dependence):
    san = one_node(working(own, other))
    assert Exposures(san).of(Link("n1", *own), [san.by_id[f"n1/{other[0]}"]]).dependence is dependence


@pytest.mark.parametrize(("ports", "may"), [(FC, False), (LATER, True)])
def test_it_may_have_a_fabric_carry_ip_and_need_iscsid(ports, may):
    san, link = one_node(working(ports)), Link("n1", *ports)
    assert link.may_have_fabric
    assert may_carry_ip(san.by_id[ports[1]], Exposures(san)) is may
    assert (iscsid_doubt({"n1": Reading(IscsidFacts(stopped=True), "")}, link) is not None) is may
