"""The node's own address: how it is chosen, and that tokens, the registration and the doctor agree on it."""

import asyncio
from ipaddress import ip_address
from types import SimpleNamespace

import pytest

from agent.base.settings import own_addresses
from agent.base.settings.advertised import OwnAddress
from agent.base.settings.schema import GossipSettings, Settings
from agent.cluster.view.connectivity import Connectivity
from agent.features.membership.address import AddressUpdater
from agent.reports.own_node.address_checks import check_address, join_listener_advice
from gossip.join.tokens import JoinToken
from tests.support.waiting import until

OLD, NEW, OTHER, IPV6 = "192.0.2.1", "192.0.2.2", "192.0.2.3", "2001:db8::1"
LOOPBACK = "127.0.0.1"


def at(host, port=7946):
    return f"tcp://[{host}]:{port}" if ":" in host else f"tcp://{host}:{port}"


@pytest.fixture(autouse=True)
def host(monkeypatch):
    """Return the fake network of the host. No test in this file opens a connection."""
    host = SimpleNamespace(addresses=[], routed=None)

    def interface_addresses():
        return [own_addresses.InterfaceAddress(ip_address(ip), "eth0") for ip in host.addresses]

    monkeypatch.setattr(own_addresses, "interface_addresses", interface_addresses)
    monkeypatch.setattr(own_addresses, "routed_address", lambda: host.routed and ip_address(host.routed))
    return host


@pytest.mark.parametrize(
    ("addresses", "routed", "settings", "expected", "in_token"),
    [
        ([], None, {}, OLD, OLD),
        ([IPV6], None, {}, OLD, OLD),
        ([NEW], None, {}, NEW, NEW),
        ([NEW], None, {"listen": at("*")}, NEW, NEW),
        ([NEW, OTHER], None, {}, OLD, OLD),
        ([NEW, OTHER], OTHER, {}, OTHER, OTHER),
        ([OLD, OTHER], OTHER, {}, OLD, OLD),
        ([NEW, OTHER], OTHER, {"advertise": at(NEW)}, NEW, NEW),
        ([NEW, OTHER], None, {"listen": at(NEW)}, NEW, NEW),
        ([NEW], None, {"advertise": at("relay.example")}, "relay.example", NEW),
        ([], None, {"advertise": at("n1.example")}, "n1.example", "n1.example"),
        ([IPV6], None, {"listen": at("::"), "join_listen": at("::", 7947)}, IPV6, IPV6),
        ([], None, {"listen": at("::1")}, "::1", LOOPBACK),
        ([NEW], NEW, {"advertise": at(LOOPBACK), "join_advertise": at(LOOPBACK, 7947)}, LOOPBACK, LOOPBACK),
    ],
)
def test_the_choice_of_the_address(host, addresses, routed, settings, expected, in_token):
    host.addresses = addresses
    host.routed = routed
    own = OwnAddress(GossipSettings(**settings), at(OLD), has_peers=True)
    assert (own.endpoint, own.join_endpoint, own.token_warning()) == (at(expected), at(in_token, 7947), "")


def test_a_token_warns_of_a_listener_without_ipv6(host):
    host.addresses = [IPV6]
    assert "tcp://[::]:7947" in OwnAddress(GossipSettings(listen=at("::"))).token_warning()


@pytest.mark.anyio
async def test_an_address_that_appears_after_the_start_is_used(host, memory_cluster, monkeypatch):
    monkeypatch.setattr("agent.features.membership.address._REFRESH_SECONDS", 0.01)
    node = memory_cluster("n1")["n1"]
    own = node.members._address = OwnAddress(GossipSettings())
    assert LOOPBACK in (await node.members.create_token("editor", 1, 60))["warning"]
    async with asyncio.TaskGroup() as group:
        updating = group.create_task(AddressUpdater(node.runner, node.writer, own).run())
        await until("the registered address is used", lambda: own.endpoint == at("n1"))
        host.addresses = [NEW]
        await until("the new address is registered", lambda: node.engine.member.endpoint == at(NEW))
        updating.cancel()
    created = await node.members.create_token("editor", 1, 60)
    assert JoinToken.parse(created["token"]).endpoints == (at(NEW, 7947),) and "warning" not in created


@pytest.fixture
async def node_with(memory_cluster):
    """Return a factory for n1 as the doctor sees it. Its peer n2 is on another host."""
    cluster = memory_cluster("n1", "n2")

    def is_online():
        for node in cluster.nodes.values():
            node.tick()
        return cluster["n1"].engine.failure_detector.status("n2") == "online"

    def make(*, is_reached, **settings):
        gossip = GossipSettings(**settings)
        reach = Connectivity(unheard=frozenset(() if is_reached else ("n2",)))
        own = OwnAddress(gossip, at(OLD))
        return cluster["n1"].shown(settings=Settings(gossip=gossip), own_address=own, host=SimpleNamespace(connectivity=reach))

    await until("n2 is online", is_online)
    return make


def findings(node):
    return {finding.code: finding for finding in check_address(node)}


@pytest.mark.anyio
@pytest.mark.parametrize(("settings", "needs_restart"), [({}, False), ({"advertise": at(OLD)}, True), ({"listen": at(OLD)}, True)])
async def test_the_doctor_reports_whether_a_changed_address_needs_a_restart(host, node_with, settings, needs_restart):
    host.addresses = [OLD]
    node = node_with(is_reached=True, **settings)
    assert "address-missing" not in findings(node)
    host.addresses = [NEW]
    missing = findings(node)["address-missing"]
    assert at(OLD) in missing.message and ("without a restart" not in missing.hint) == needs_restart
    node.own_address.refresh(at(OLD), has_peers=True)
    assert ("address-missing" in findings(node)) == needs_restart
    assert (at(NEW) in findings(node)["endpoint-differs"].message) != needs_restart


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("address", "bound", "is_wrong"), [(OLD, "127.0.1.1", True), (IPV6, "0.0.0.0", True), (OLD, "0.0.0.0", False), (IPV6, "::", False)]
)
async def test_the_doctor_reports_listeners_that_other_hosts_cannot_reach(node_with, address, bound, is_wrong):
    node = node_with(is_reached=False, listen=at("n1"), advertise=at(address))
    node.own_address.bound = {"gossip.listen": at(bound), "gossip.join_listen": at(bound, 7947)}
    assert ("listener-unreachable" in findings(node)) == is_wrong
    assert [advice.severity for advice in join_listener_advice(node)] == (["info"] if is_wrong else [])


@pytest.mark.anyio
@pytest.mark.parametrize("is_reached", [True, False])
async def test_a_relay_is_no_fault_while_it_works(node_with, is_reached):
    node = node_with(is_reached=is_reached, advertise=at(OTHER))
    node.own_address.bound["gossip.listen"] = at(LOOPBACK)
    assert findings(node).keys() - {"endpoint-differs"} == (set() if is_reached else {"address-missing", "listener-unreachable"})
