"""Peer connectivity: each node's report on its own links, and the node-by-node matrix built from these reports.

A node reports only exceptions among the members that it believes to be up. It receives nothing directly from those in `unheard`,
and its outgoing connection to those in `unreached` is down. Each node opens its own connection to each peer, so a link can fail in
only one direction.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from agent.cluster.diagnosis.connections import ExplainedFailure
from agent.responses.cells import LivenessJson
from agent.responses.membership import ConnectionFailureJson, ReachJson
from gossip.engine import Engine
from gossip.peers.failure_detector import PeerStatus
from gossip.wire.failures import FailureReason
from store.codes.advice import steps_json, text_of
from store.health.cells import GOSSIP_REACH, Cell, CellView
from store.health.detail import Detail

CONNECTIVITY_CELL_ID = "reach"
SILENCE_BASE_MS = 10_000
SILENCE_PER_PEER_MS = 3_000
SILENCE_MAX_EXTRA_MS = 15_000
"""These three values bound how long a peer may be silent: a base time, an allowance per peer, and a cap on that allowance.

In a quiet cluster, each pair of nodes talks about once per round of pulls. Rounds are long in a large cluster, so the failure
detector probes a peer that has been silent for a while (gossip/peers/failure_detector.py).
"""
MAX_REPORTED_PEERS = 256
_STATE_OF_FAILURE = {FailureReason.SILENT: "unheard", FailureReason.REPEATED_SILENCE: "unheard"}


class Connectivity(NamedTuple):
    """The peers from which a node receives nothing, and the peers to which it cannot connect."""

    unheard: frozenset[str] = frozenset()
    unreached: frozenset[str] = frozenset()


class _ConnectivityDetail(Detail, frozen=True):
    """The form of `Connectivity` in a cell's detail."""

    unheard: Sequence[str] = []
    unreached: Sequence[str] = []


def observe_connectivity(engine: Engine, now_ms: int) -> Connectivity:
    """Return this node's current connectivity to the peers that it keeps a connection to and that are not offline."""
    timeout_ms = SILENCE_BASE_MS + min(SILENCE_PER_PEER_MS * len(engine.peers), SILENCE_MAX_EXTRA_MS)
    unheard, unreached, detector = set(), set(), engine.failure_detector
    for peer in engine.peers.values():
        if peer.contested or peer.guest or detector.status(peer.name) is PeerStatus.OFFLINE:
            continue
        age = detector.direct_age_ms(peer.name, now_ms)
        if age is None or age > timeout_ms:
            unheard.add(peer.name)
        if not peer.up:
            unreached.add(peer.name)
    return Connectivity(frozenset(unheard), frozenset(unreached))


class ConnectivityFilter:
    """A filter that accepts a change after two consecutive observations, which hides connections that are being established."""

    def __init__(self) -> None:
        self._last = Connectivity()
        self.connectivity = Connectivity()

    def observe(self, observed: Connectivity) -> Connectivity:
        """Record an observation and return the filtered connectivity."""
        if observed == self._last == self.connectivity:
            return self.connectivity
        self.connectivity = Connectivity(
            *(now & last | (now | last) & current for now, last, current in zip(observed, self._last, self.connectivity, strict=True))
        )
        self._last = observed
        return self.connectivity


def connectivity_cell(reach: Connectivity, wall: float) -> Cell:
    """Return the cell that reports this node's connectivity to its peers."""
    detail = _ConnectivityDetail(sorted(reach.unheard)[:MAX_REPORTED_PEERS], sorted(reach.unreached)[:MAX_REPORTED_PEERS])
    state = "degraded" if detail != _ConnectivityDetail() else "healthy"
    return Cell(GOSSIP_REACH, CONNECTIVITY_CELL_ID, state, (), detail.to_plain(), {}, wall)


def read_connectivity(cell: CellView | None) -> Connectivity | None:
    """Decode a node's connectivity cell. Return None if the node has not reported one."""
    if cell is None:
        return None
    detail = cell.read(_ConnectivityDetail)
    return Connectivity(frozenset(detail.unheard), frozenset(detail.unreached))


def connectivity_matrix(
    names: Iterable[str], reports: Mapping[str, Connectivity | None], offline: frozenset[str]
) -> dict[str, dict[str, str]]:
    """Return the state of the link from each node to each other node.

    The states are `self`, `ok` (no problem reported), `unheard`, `unreached`, `cut` (both), `offline`, and `unknown` if the
    observing node has not reported.
    """
    members = list(names)
    return {a: {b: _link_state(a, b, reports.get(a), offline) for b in members} for a in members}


def _link_state(a: str, b: str, reach: Connectivity | None, offline: frozenset[str]) -> str:
    if a == b:
        return "self"
    if reach is None:
        return "unknown"
    if b in offline:
        return "offline"
    if b in reach.unheard:
        return "cut" if b in reach.unreached else "unheard"
    return "unreached" if b in reach.unreached else "ok"


def one_way_links(reports: Mapping[str, Connectivity | None]) -> list[tuple[str, str]]:
    """Return the pairs `(a, b)` where traffic passes from b to a, but not from a to b. Both nodes must have reported."""
    broken = _broken_links(reports)
    return sorted((a, b) for a, b in broken if (b, a) not in broken)


def cut_links(reports: Mapping[str, Connectivity | None]) -> list[tuple[str, str]]:
    """Return the pairs of nodes that cannot communicate in either direction, although others can reach both."""
    broken = _broken_links(reports)
    return sorted((a, b) for a, b in broken if a < b and (b, a) in broken)


def _broken_links(reports: Mapping[str, Connectivity | None]) -> set[tuple[str, str]]:
    """Return the pairs `(a, b)` where no traffic passes from a to b.

    Either b reports that it receives nothing, or a reports that its connection is down, which it notices immediately.
    """
    reported = {name: reach for name, reach in reports.items() if reach is not None}
    unheard = {(a, b) for b, reach in reported.items() for a in reach.unheard if a in reported}
    return unheard | {(a, b) for a, reach in reported.items() for b in reach.unreached if b in reported}


def describe_broken_links(reports: Mapping[str, Connectivity | None]) -> list[str]:
    """Return one line of text for each pair of nodes with a broken link."""
    lines = []
    for a, b in one_way_links(reports):
        report_b = reports[b]
        silent = report_b is not None and a in report_b.unheard
        lines.append(
            f"{a} receives messages from {b}, but {b} receives none from {a}"
            if silent
            else f"{a} cannot connect to {b}, but receives its messages"
        )
    for a, b in cut_links(reports):
        report_a, other = reports[a], reports[b]
        silent = report_a is not None and other is not None and b in report_a.unheard and a in other.unheard
        lines.append(f"{a} and {b} receive no messages from each other" if silent else f"{a} and {b} cannot connect to each other")
    return lines


def connectivity_document(nodes: Mapping[str, LivenessJson], reports: Mapping[str, Connectivity | None]) -> ReachJson:
    """Return the API document for the connectivity matrix. `nodes` contains each node's `state` and `age_seconds`."""
    offline = frozenset(name for name, node in nodes.items() if node["state"] == "offline")
    links = connectivity_matrix(nodes, reports, offline)
    return {
        "nodes": [
            {
                "node": name,
                **node,
                "unheard": sorted(reach.unheard) if (reach := reports.get(name)) is not None else None,
                "unreached": sorted(reach.unreached) if reach is not None else None,
                "sees": links[name],
            }
            for name, node in nodes.items()
        ],
        "one_way": [{"hears": a, "unheard": b} for a, b in one_way_links(reports)],
        "cut": [list(pair) for pair in cut_links(reports)],
        "problems": describe_broken_links(reports),
        "failures": [],
    }


def with_own_failures(document: ReachJson, own: str, failures: Mapping[str, ExplainedFailure]) -> ReachJson:
    """Return the document with the reasons that the node `own` has observed. None of its links with a reason remains `ok`."""
    rows = []
    for row in document["nodes"]:
        sees = dict(row["sees"])
        for peer, failure in failures.items() if row["node"] == own else ():
            if sees.get(peer) == "ok":
                sees[peer] = _STATE_OF_FAILURE.get(failure.reason, "unreached")
        rows.append(row | {"sees": sees})
    listed = [
        ConnectionFailureJson(
            node=own,
            peer=peer,
            reason=failure.reason.value,
            message=failure.message,
            hint=text_of(failure.step),
            steps=steps_json(failure.step),
        )
        for peer, failure in failures.items()
    ]
    return {**document, "nodes": rows, "failures": listed}
