"""The ages of a node's links, as `ok-to-stop` reads them."""

from math import inf

import pytest

from agent.cluster.san.parts import Link
from agent.cluster.view.san.link_ages import NVME_DETECTION_SECONDS, LinkAgeArrivals, node_ages
from apply.cells.link_ages import LINK_AGES_CELL, LinkAge, LinkAges
from apply.cells.ports import ArrayPort, PortFacts
from store.health.cells import NODE_FACTS, Cell
from tests.agent.cluster.view.san.fake_view import FakeView

HOST_PORT, ARRAY_PORT = "nvme:10.0.0.5", "nvme:10.0.0.10:4420"


def ages_of(daemon, *changed):
    report = Cell(*LINK_AGES_CELL, "healthy", (), LinkAges(others=3600, changed=changed).to_plain())
    view = FakeView().report("n1", Cell(NODE_FACTS, "node", "healthy", (), {"daemon": daemon}), report)
    view.link_age_arrivals = LinkAgeArrivals()
    view.port_facts = lambda _node: PortFacts(array_ports=[ArrayPort(ARRAY_PORT, via=HOST_PORT)])
    return node_ages(view, "n1")


@pytest.mark.parametrize(("daemon", "seconds"), [("not-installed", NVME_DETECTION_SECONDS), ("running", inf)])
def test_only_a_host_without_multipathd_needs_no_polling_interval(daemon, seconds):
    assert ages_of(daemon).detection == seconds


def test_the_change_of_a_link_without_a_host_address_belongs_to_the_source_that_the_kernel_chose():
    ages = ages_of("not-installed", LinkAge(host_port="", array_port=ARRAY_PORT, seconds=3))
    assert (ages.changed, ages.new) == ({Link("n1", HOST_PORT, ARRAY_PORT): 3}, set())
