"""The doctor's checks of this node's own address and listeners."""

from collections.abc import Iterator

from agent.base.settings.own_addresses import host_of, ip_of, is_local, is_loopback, on_all_addresses
from agent.node import Node
from agent.reports.own_node.node_findings import list_names
from gossip.peers.failure_detector import PeerStatus
from store.codes.cluster import ADDRESS_MISSING, ADVERTISES_LOOPBACK, ENDPOINT_DIFFERS, LISTENER_UNREACHABLE
from store.codes.entry import Severity
from store.codes.finding import Finding, finding
from store.codes.table import advice_for
from store.replica.auth.members import Role

_RESTART = "then run `systemctl restart pathmesh`"


def check_address(node: Node) -> Iterator[Finding]:
    """Yield the reasons in this node's addresses why other nodes may be unable to reach it."""
    member = node.runner.engine.member
    if member is None or not member.active or node.runner.withdrawn:
        return
    address = node.own_address.endpoint
    if member.endpoint != address:
        message = "this node is registered at {registered} but now advertises {address}, so other nodes may be unable to reach it"
        hint = advice_for(ENDPOINT_DIFFERS, NODE=member.name, ADDRESS=address)
        yield finding(ENDPOINT_DIFFERS, message, hint, registered=member.endpoint, address=address)
    remote = _remote_nodes(node)
    if remote and is_loopback(member.endpoint):
        message = "this node is registered at the loopback address {address}, which {peers} cannot reach"
        yield finding(ADVERTISES_LOOPBACK, message, address=member.endpoint, peers=list_names(remote))
    # Behind a relay, a foreign address and a listener on loopback are correct. A message from another host proves that they work.
    is_unreached = bool(remote) and not any(_is_heard(node, name) for name in remote)
    yield from _check_host_has_address(node, is_unreached=is_unreached)
    if is_unreached:
        yield from _check_listener(node, "gossip.listen", node.settings.gossip.listen, f"{list_names(remote)} cannot connect to this node")


def join_listener_advice(node: Node) -> Iterator[Finding]:
    """Yield advice if no host can join through this admin node. An admin may have closed that port on purpose."""
    member = node.runner.engine.member
    if member is not None and member.role is Role.ADMIN and _remote_nodes(node):
        effect = "hosts on this node's network cannot join through it directly"
        yield from _check_listener(node, "gossip.join_listen", node.settings.gossip.join_listen, effect, Severity.INFO)


def _remote_nodes(node: Node) -> list[str]:
    members = node.runner.engine.replica.registry.active
    return [member.name for member in members if member.name != node.identity.name and not is_loopback(member.endpoint)]


def _is_heard(node: Node, name: str) -> bool:
    return node.runner.engine.failure_detector.status(name) is PeerStatus.ONLINE and name not in node.host.connectivity.unheard


def _check_host_has_address(node: Node, *, is_unreached: bool) -> Iterator[Finding]:
    own = node.own_address
    if ip_of(own.endpoint) is None or is_local(own.endpoint):
        return
    message = "this node advertises {address}, but no active interface of this host has that address"
    if own.is_automatic:
        hint = (
            "Check the host's network. The agent uses a new address without a restart, if it is the only one or has the default route. "
            f"To choose among several, set `gossip.advertise`, {_RESTART}"
        )
        yield finding(ADDRESS_MISSING, message, hint, address=own.endpoint)
    elif own.was_local:
        yield finding(ADDRESS_MISSING, message, address=own.endpoint)
    elif is_unreached:
        yield finding(ADDRESS_MISSING, message + ", which works only with a relay or NAT", address=own.endpoint)


def _check_listener(node: Node, setting: str, value: str, effect: str, severity: Severity | None = None) -> Iterator[Finding]:
    bound = node.own_address.bound.get(setting)
    if bound is None:
        return
    ip = ip_of(node.own_address.endpoint)
    needs_ipv6 = ip is not None and ip.version == 6
    if is_loopback(bound):
        message = "{setting} ({value}) is bound to the loopback address {address}, so {effect}"
    elif needs_ipv6 and ":" not in host_of(bound):
        message = "{setting} ({value}) accepts only IPv4, but this node's address is {address}, so {effect}"
    else:
        return
    hint = f"Set `{setting}` to an external address of this host or to {on_all_addresses(value, ipv6=needs_ipv6)}, {_RESTART}"
    address = host_of(bound) if is_loopback(bound) else str(ip)
    yield finding(LISTENER_UNREACHABLE, message, hint, severity, setting=setting, value=value, address=address, effect=effect)
