"""Peer connectivity: each node's report on its own links, and the node-by-node matrix built from these reports.

A node reports only exceptions among the members that it believes to be up. It receives nothing directly from those in `unheard`,
and its outgoing connection to those in `unreached` is down. Each node opens its own connection to each peer, so a link can fail in
only one direction.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from gossip.engine import Engine
from gossip.peers.failure_detector import Opinion
from store.health.cells import GOSSIP_REACH, Cell, CellView
from store.health.detail import Detail

REACH_ID = "reach"
HEARD_WITHIN_MS = 10_000
HEARD_PER_PEER_MS = 3_000
HEARD_PER_PEER_MOST_MS = 15_000
"""These three values bound how long a peer may be silent: a base time, an allowance per peer, and a cap on that allowance.

In a quiet cluster, each pair of nodes talks about once per round of pulls. Rounds are long in a large cluster, so the failure
detector probes a peer that has been silent for a while (gossip/peers/failure_detector.py).
"""
MOST_NAMES = 256


class Reach(NamedTuple):
    """The peers from which a node receives nothing, and the peers to which it cannot connect."""

    unheard: frozenset[str] = frozenset()
    unreached: frozenset[str] = frozenset()


class _Told(Detail, frozen=True):
    """The form of `Connectivity` in a cell's detail."""

    unheard: Sequence[str] = []
    unreached: Sequence[str] = []


def look(engine: Engine, now_ms: int) -> Reach:
    """Return this node's current connectivity to the peers that it keeps a connection to and that are not offline."""
    timeout_ms = HEARD_WITHIN_MS + min(HEARD_PER_PEER_MS * len(engine.peers), HEARD_PER_PEER_MOST_MS)
    unheard, unreached, detector = set(), set(), engine.liveness
    for peer in engine.peers.values():
        if peer.contested or peer.guest or detector.opinion(peer.name) is Opinion.OFFLINE:
            continue
        age = detector.direct_age_ms(peer.name, now_ms)
        if age is None or age > timeout_ms:
            unheard.add(peer.name)
        if not peer.up:
            unreached.add(peer.name)
    return Reach(frozenset(unheard), frozenset(unreached))


class Steady:
    """A filter that accepts a change after two consecutive observations, which hides connections that are being established."""

    def __init__(self) -> None:
        self._last = Reach()
        self.reach = Reach()

    def observe(self, observed: Reach) -> Reach:
        """Record an observation and return the filtered connectivity."""
        if observed == self._last == self.reach:
            return self.reach
        self.reach = Reach(
            *(now & last | (now | last) & current for now, last, current in zip(observed, self._last, self.reach, strict=True))
        )
        self._last = observed
        return self.reach


def reach_cell(reach: Reach, wall: float) -> Cell:
    """Return the cell that reports this node's connectivity to its peers."""
    detail = _Told(sorted(reach.unheard)[:MOST_NAMES], sorted(reach.unreached)[:MOST_NAMES])
    return Cell(GOSSIP_REACH, REACH_ID, "degraded" if detail != _Told() else "healthy", (), detail.told(), {}, wall)


def read_reach(cell: CellView | None) -> Reach | None:
    """Decode a node's connectivity cell. Return None if the node has not reported one."""
    if cell is None:
        return None
    detail = cell.read(_Told)
    return Reach(frozenset(detail.unheard), frozenset(detail.unreached))


def matrix(names: Iterable[str], told: Mapping[str, Reach | None], offline: frozenset[str]) -> dict[str, dict[str, str]]:
    """Return the state of the link from each node to each other node.

    The states are `self`, `ok` (no problem reported), `unheard`, `unreached`, `cut` (both), `offline`, and `unknown` if the
    observing node has not reported.
    """
    members = list(names)
    return {a: {b: _sees(a, b, told.get(a), offline) for b in members} for a in members}


def _sees(a: str, b: str, reach: Reach | None, offline: frozenset[str]) -> str:
    if a == b:
        return "self"
    if reach is None:
        return "unknown"
    if b in offline:
        return "offline"
    if b in reach.unheard:
        return "cut" if b in reach.unreached else "unheard"
    return "unreached" if b in reach.unreached else "ok"


def one_way(told: Mapping[str, Reach | None]) -> list[tuple[str, str]]:
    """Return the pairs `(a, b)` where traffic passes from b to a, but not from a to b. Both nodes must have reported."""
    broken = _broken(told)
    return sorted((a, b) for a, b in broken if (b, a) not in broken)


def cut(told: Mapping[str, Reach | None]) -> list[tuple[str, str]]:
    """Return the pairs of nodes that cannot communicate in either direction, although others can reach both."""
    broken = _broken(told)
    return sorted((a, b) for a, b in broken if a < b and (b, a) in broken)


def _broken(told: Mapping[str, Reach | None]) -> set[tuple[str, str]]:
    """Return the pairs `(a, b)` where no traffic passes from a to b.

    Either b reports that it receives nothing, or a reports that its connection is down, which it notices immediately.
    """
    reported = {name: reach for name, reach in told.items() if reach is not None}
    unheard = {(a, b) for b, reach in reported.items() for a in reach.unheard if a in reported}
    return unheard | {(a, b) for a, reach in reported.items() for b in reach.unreached if b in reported}


def in_words(told: Mapping[str, Reach | None]) -> list[str]:
    """Return one line of text for each pair of nodes with a broken link."""
    lines = []
    for a, b in one_way(told):
        report_b = told[b]
        silent = report_b is not None and a in report_b.unheard
        lines.append(f"{a} hears {b}, {b} does not hear {a}" if silent else f"{a} cannot connect to {b}, but hears it")
    for a, b in cut(told):
        report_a, other = told[a], told[b]
        silent = report_a is not None and other is not None and b in report_a.unheard and a in other.unheard
        lines.append(f"{a} and {b} do not hear each other" if silent else f"{a} and {b} do not reach each other")
    return lines


def reach_document(nodes: Mapping[str, Mapping[str, Any]], told: Mapping[str, Reach | None]) -> dict[str, Any]:
    """Return the API document for the connectivity matrix. `nodes` contains each node's `state` and `age_seconds`."""
    offline = frozenset(name for name, node in nodes.items() if node["state"] == "offline")
    links = matrix(nodes, told, offline)
    return {
        "nodes": [
            {
                "node": name,
                **node,
                "unheard": sorted(reach.unheard) if (reach := told.get(name)) is not None else None,
                "unreached": sorted(reach.unreached) if reach is not None else None,
                "sees": links[name],
            }
            for name, node in nodes.items()
        ],
        "one_way": [{"hears": a, "unheard": b} for a, b in one_way(told)],
        "cut": [list(pair) for pair in cut(told)],
        "problems": in_words(told),
    }
