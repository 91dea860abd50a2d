"""A layer reports all of its worst faults, so that accepting one of them hides no other."""

from ipaddress import ip_interface

import pytest

from agent.features.audit.layers.model import combined, fails, not_checked, unreadable
from apply.host.network.routes import Route
from tests.agent.features.audit.layers.network_host import NetworkHost

pytestmark = pytest.mark.anyio


def test_faults_of_several_checks_are_reported_as_the_layers_own():
    doubt, of_rule, other = not_checked("a", "x", "Look"), fails("b", "y", "Fix", "a-code"), fails("c", "z", "Undo")
    assert combined([doubt, of_rule]) == of_rule
    assert combined([doubt, of_rule, other]) == fails("b c", "y; z", "Fix. Undo")


def test_an_unreadable_fact_cannot_be_accepted_together_with_a_doubt():
    assert combined([not_checked("a", "x", "Look"), unreadable("y")]).is_unreadable


async def test_an_interface_reports_all_doubts(tmp_path):
    host = NetworkHost(tmp_path, "ifupdown2")
    host.edit_answers('"bridge-ports":"eth2"', '"bridge-ports":"eth2 eth9","vrf":"storage"')
    assert (await host.layers())["br0"].verdict.faults == "unevaluated further-port"


async def test_another_prefix_hides_no_lost_route(tmp_path):
    host = NetworkHost(tmp_path, "ifupdown2")
    host.set_address("10.0.1.11", address=ip_interface("10.0.1.11/25"))
    assert await host.verdict() == "10.0.1.11"
    host.routes["10.0.1.11"] = Route("eth1", "10.0.1.2")
    assert await host.verdict() == "10.0.1.11 10.9.0.10"
