"""The report for `pathmesh doctor`: this node's findings from the status, plus checks of connections, disk, clocks and settings."""

import shlex
import shutil
from collections.abc import Collection, Iterator
from ipaddress import ip_address
from typing import Any

from agent.node import Node
from agent.reports.diagnose import judgement
from agent.statedir.bootstrap import advertised
from agent.view.clock_skew import MOST_SECONDS
from agent.view.connectivity import in_words, read_reach
from agent.view.matrix.cell_json import lasting
from apply.config import recheck_wwid
from gossip.peers.failure_detector import Opinion
from gossip.peers.peer import LATELY_MS, Peer
from gossip.runner import boottime_ms
from gossip.wire.addresses import parse_endpoint
from gossip.wire.sockets import check_file_limit
from store.codes.cluster import (
    ADVERTISES_LOOPBACK,
    DISK_LOW,
    ENDPOINT_DIFFERS,
    NOT_CONNECTED,
    REACH,
)
from store.codes.entry import Severity
from store.codes.files import FILE_LIMIT
from store.codes.finding import About, Finding, finding
from store.codes.host import CLOCK_SKEW
from store.codes.maps import FLAPPING, LUN_SHRUNK, MERGED_LUNS
from store.codes.settings import RECHECK_WWID_OFF
from store.codes.table import advice
from store.errors import PathmeshError, UsageError, listed
from store.health.cells import GOSSIP_REACH, MULTIPATH_MAP, STORAGE
from store.replica.auth.key_rotation import successor_actor
from store.replica.clocks import covers

LEAST_FREE_BYTES = 256 * 2**20
_NAMED = 5
_GRAVITY = [*Severity]
_AT_RISK = frozenset({MERGED_LUNS, LUN_SHRUNK})


def diagnose(node: Node) -> list[Finding]:
    """Return all findings for this node, worst first.

    Two kinds of finding on other nodes are included if this node has the resource too: those about a storage, because a node that
    lacks it cannot take over, and those about a LUN whose data is at risk.
    """
    name = node.birth.name
    local_ids = {row.id for kind in (STORAGE, MULTIPATH_MAP) for row in node.picture.rows(kind).values() if name in row.nodes}
    cluster_findings = judgement(node, at_work=True).findings
    relevant = [item for item in cluster_findings if name in item.nodes or not item.nodes or _is_of(item, local_ids)]
    findings = [*relevant, *_connections(node), *_storage(node), *_clocks(node), *_settings(node)]
    return sorted(findings, key=lambda item: _GRAVITY.index(item.severity))


def recommendations(node: Node) -> list[Finding]:
    """Return advice for this node. It is separate from the findings, because any finding makes `pathmesh doctor` exit with status 1."""
    snapshot = node.picture.multipathd
    if snapshot is not None and recheck_wwid.is_recommended(node.picture.config.model, snapshot.config, node.host.host_files()):
        return [finding(RECHECK_WWID_OFF)]
    return []


def _is_of(problem: Finding, shared: Collection[str]) -> bool:
    return (problem.about is About.STORAGE or problem.code in _AT_RISK) and not set(shared).isdisjoint(problem.ids)


def _connections(node: Node) -> Iterator[Finding]:
    engine, now = node.runner.engine, boottime_ms()
    if engine.member is None or not engine.member.active or node.runner.withdrawn:
        return
    in_maintenance, reach = node.picture.maintenance(), node.host.reach
    for peer in sorted(engine.peers.values(), key=lambda peer: peer.name):
        lost = engine.liveness.opinion(peer.name) is not Opinion.ONLINE or peer.name in reach.unheard | reach.unreached
        if peer.contested or peer.guest or not lost:
            continue
        yield _not_connected(node, peer, Severity.INFO if peer.name in in_maintenance else None, now)
    flapping = [peer.name for peer in engine.peers.values() if engine.liveness.flapping(peer.name, now)]
    if flapping:
        yield finding(FLAPPING, f"lost and found again and again: {_named(flapping)}", "its network, its load, its agent")
    reports = {name: read_reach(node.picture.cell(name, GOSSIP_REACH, "reach")) for name in node.picture.heard()}
    for line in in_words({**reports, node.birth.name: node.host.reach}):
        yield finding(REACH, line)


def _not_connected(node: Node, peer: Peer, severity: Severity | None, now: int) -> Finding:
    """Return a finding that says in which direction the connection to a peer is broken.

    For a peer that is not online, either direction may be broken. The only known fact is whether a connection to it is open.
    """
    engine, reach, member = node.runner.engine, node.host.reach, node.runner.engine.member
    status = engine.liveness.opinion(peer.name)
    no_inbound = status is not Opinion.ONLINE or peer.name in reach.unheard
    no_outbound = not peer.up if status is not Opinion.ONLINE else peer.name in reach.unreached
    age = engine.liveness.direct_age_ms(peer.name, now)
    since = "since this agent's start" if age is None else f"for {lasting(age / 1000)}"
    own_port = f"this node's mesh port{f' ({member.endpoint})' if member is not None else ''}"
    attempt_ms = engine.replaced_knock_ms(peer.name)
    # A node that rotates its keys may use the old ones briefly, so only an attempt well after its last message counts.
    if no_inbound and attempt_ms is not None and (age is None or attempt_ms - (now - age) > LATELY_MS):
        problem = "a host has tried to connect with keys that this member has replaced, so it was probably restored from an older backup"
        hint = (
            f"Run `pathmesh doctor` on {peer.name} for the next steps. If {peer.name} has a new address, "
            f"first run `pathmesh member find {peer.name} ADDRESS` on {node.birth.name}."
        )
    elif no_inbound and no_outbound:
        problem = f"neither heard nor reached {since}"
        hint = f"is its agent running? can {peer.endpoint} be reached from here, and {own_port} from there?{_key_advice(node, peer, age)}"
    elif no_inbound:
        problem = f"a connection to it stands, but it was not heard directly {since}"
        hint = f"can {own_port} be reached from there? a firewall here, gossip.advertise; its log says what it finds"
    else:
        problem = "it is heard, but no connection to it can be made"
        hint = f"can {peer.endpoint} be reached from here? a firewall there, the route to it, its gossip.advertise"
    return finding(NOT_CONNECTED, f"{peer.name} ({status.value}): {problem}", hint, severity)


def _key_advice(node: Node, peer: Peer, age_ms: int | None) -> str:
    """Return the sentences to add to a hint if a key change can explain why a peer is unreachable."""
    name, engine = node.birth.name, node.runner.engine
    me, added = engine.member, ""
    if me is None:
        return added
    changed_keys = me.actor == successor_actor(name, me.signing_key, me.curve_key)
    if changed_keys and not covers(engine.clock_of(peer.name) or {}, engine.replica.authors[me.actor][0].by):
        added += f" If it missed this node's key change and has moved, run `pathmesh member find {peer.name} ADDRESS` on {name}."
    if age_ms is not None:
        return added
    address = advertised(node.settings.gossip.listen, node.settings.gossip.advertise)
    if me.endpoint != address:
        find = shlex.join(["pathmesh", "member", "find", name, address])
        added += f" If keys were changed while this node was away, run `{find}` on {peer.name}."
    if engine.identity.restored:
        added += " If keys were changed after this node's backup was made, restore a newer backup or let this node join again."
    return added


def _storage(node: Node) -> Iterator[Finding]:
    directory = node.settings.node.state_dir
    free = shutil.disk_usage(directory).free
    if free < LEAST_FREE_BYTES:
        yield finding(DISK_LOW, f"{directory}: {free / 2**20:.0f} MiB are free")
    try:
        check_file_limit(len(node.runner.engine.replica.registry.active))
    except PathmeshError as error:
        yield finding(FILE_LIMIT, error.message, error.hint)


def _clocks(node: Node) -> Iterator[Finding]:
    for name, seconds in sorted(node.skew.known().items()):
        if name in node.picture.node_names() and abs(seconds) > MOST_SECONDS:
            direction = "ahead of" if seconds > 0 else "behind"
            yield finding(CLOCK_SKEW, f"the wall clock of {name} is {lasting(abs(seconds))} {direction} this node's")


def _settings(node: Node) -> Iterator[Finding]:
    member = node.runner.engine.member
    if member is None or node.runner.withdrawn:
        return
    address = advertised(node.settings.gossip.listen, node.settings.gossip.advertise)
    if member.active and member.endpoint != address:
        message = f"the cluster reaches this node at {member.endpoint}, but it is set to be reached at {address}: nothing may arrive here"
        yield finding(ENDPOINT_DIFFERS, message, advice(ENDPOINT_DIFFERS, NODE=member.name, ADDRESS=address))
    others = [m.name for m in node.runner.engine.replica.registry.active if m.name != member.name and not _is_loopback(m.endpoint)]
    if others and _is_loopback(member.endpoint):
        message = f"this node is registered at {member.endpoint}, where no other host can reach it; {_named(others)} are elsewhere"
        yield finding(ADVERTISES_LOOPBACK, message)


def _is_loopback(endpoint: str) -> bool:
    try:
        host = parse_endpoint(endpoint).host
        return host == "localhost" or ip_address(host).is_loopback
    except (UsageError, ValueError):
        return False  # a host name, or a format from another version


def _named(names: Any) -> str:
    """Return the first few names in sorted order, and how many more there are."""
    return listed(sorted(names), _NAMED)
