"""The path counts that peers expect, aggregated from their cells."""

from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from agent.host.health.peer_path_counts import PeerPathCounts
from apply.cells.node_maps import MapReader, NodeMaps
from apply.config.expected_nodes import ExpectedNodes
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, Cell
from store.health.streams import HealthStream, MergeResult, OwnStream, new_stream

A = "3624a9370e92ace0b12e941bf000cb4d5"
B = "360014050000000100004000800000000"
EVERYWHERE = dict.fromkeys((A, B), ExpectedNodes(frozenset({"n1", "n2", "n3"}), "explicit"))


def cell(wwid: str, baseline: Any) -> Cell:
    return Cell(MULTIPATH_MAP, wwid, "healthy", (), {"baseline": baseline})


def maps_of(streams: dict[str, HealthStream], peers: set[str]) -> dict[str, NodeMaps]:
    return {name: MapReader().read(stream.entries) for name, stream in streams.items() if name in peers}


class Peer:
    """A peer, and the local copy of its health stream."""

    def __init__(self, name: str, *cells: Cell) -> None:
        self.own = OwnStream(name, bytes(16), 1, lambda body: b"s", 0)
        self.stream: HealthStream | None = None
        self.report(*cells)

    def report(self, *cells: Cell) -> HealthStream:
        self.own.report(cells, 0)
        delta = self.own.stream.delta(self.stream.head.content if self.stream else None, 0)
        if self.stream is None:
            self.stream, result = new_stream(delta, 0, lambda *_: True)
        else:
            result = self.stream.merge(delta, 0, lambda *_: True)
        assert result is MergeResult.TAKEN and self.stream is not None
        return self.stream


def test_every_peers_expectation_counts() -> None:
    sizes, peers = PeerPathCounts(), {"n2", "n3", "n4"}
    n2, n3 = Peer("n2", cell(A, ["p1", "p2"]), cell(B, ["p1"])), Peer("n3", cell(A, ["p1"] * 4), Cell(NODE_FACTS, "node", "healthy"))
    own = Peer("n1", cell(A, ["p1"] * 9))
    streams = {name: peer.stream for name, peer in (("n1", own), ("n2", n2), ("n3", n3)) if peer.stream is not None}
    assert sizes.update(maps_of(streams, peers), EVERYWHERE) == {A: (2, 4), B: (1,)}
    n2.report(cell(A, ["p1", "p2", "p3"]))
    assert sizes.update(maps_of(streams, peers), EVERYWHERE) == {A: (3, 4)}
    n2.report(cell(A, []), cell(B, {"not": "a list"}))
    assert sizes.update(maps_of(streams, peers), EVERYWHERE) == {A: (4,)}
    del streams["n3"]
    assert sizes.update(maps_of(streams, peers), EVERYWHERE) == {}
    rebuilt = Peer("n2", cell(B, ["p1", "p2"])).stream
    assert rebuilt is not None
    assert sizes.update(maps_of({"n2": rebuilt}, peers), EVERYWHERE) == {B: (2,)}


def test_only_nodes_on_which_a_lun_is_expected_count() -> None:
    """A backup host that is zoned with one path does not indicate how many paths the other nodes should have."""
    found = {name: Peer(name, cell(A, ["p1"] * n), cell(B, ["p1"])).stream for n, name in enumerate(("n2", "n3", "n4"), 2)}
    streams = {name: stream for name, stream in found.items() if stream is not None}
    expected = {A: ExpectedNodes(frozenset({"n1", "n3"}), "explicit")}
    sizes = PeerPathCounts()
    assert sizes.update(maps_of(streams, {"n2", "n3", "n4"}), expected) == {A: (3,)}
    assert sizes.update(maps_of(streams, {"n2", "n3", "n4"}), {A: ExpectedNodes(frozenset({"n1", "n4"}), "explicit")}) == {A: (4,)}
    assert sizes.update(maps_of(streams, {"n2", "n4"}), EVERYWHERE) == {A: (2,), B: (1,)}


def test_the_best_priority_that_a_peer_knows() -> None:
    sizes = PeerPathCounts()
    reported = [Cell(MULTIPATH_MAP, A, "healthy", (), {"baseline": ["p1"], **more}) for more in ({"priority": 50}, {"priority": 10}, {})]
    found = {f"n{n}": Peer(f"n{n}", each).stream for n, each in enumerate(reported, 2)}
    streams = {name: stream for name, stream in found.items() if stream is not None}
    sizes.update(maps_of(streams, set(streams)), EVERYWHERE)
    assert sizes.priorities == {A: 50}
    sizes.update(maps_of(streams, {"n4"}), {A: ExpectedNodes(frozenset(streams), "explicit")})
    assert sizes.priorities == {A: 0}


@given(st.lists(st.tuples(st.integers(0, 2), st.sampled_from([10, 50]), st.booleans(), st.booleans()), max_size=6))
def test_an_incremental_update_equals_a_full_one(steps: list[tuple[int, int, bool, bool]]) -> None:
    sizes, peer = PeerPathCounts(), Peer("n2", cell(A, []))
    for paths, priority, received, expected in steps:
        stream = peer.report(
            Cell(MULTIPATH_MAP, A, "healthy", (), {"baseline": ["p"] * paths, "priority": priority, "n": peer.own.stream.head.seq})
        )
        asked, rebuilt = (maps_of({"n2": stream}, {"n2"} if received else set()), EVERYWHERE if expected else {}), PeerPathCounts()
        assert (sizes.update(*asked), sizes.priorities) == (rebuilt.update(*asked), rebuilt.priorities)


def test_a_peer_that_knows_a_priority_and_no_path_yet_is_not_compared_with() -> None:
    own = OwnStream("n2", bytes(16), 1, lambda _: b"s", 0)
    own.report([Cell(MULTIPATH_MAP, "361", "healthy", (), {"baseline": [], "priority": 50})], 0)
    sizes = PeerPathCounts()
    assert sizes.update(maps_of({"n2": own.stream}, {"n2"}), {"361": ExpectedNodes(frozenset({"n2"}), "explicit")}) == {}
    assert sizes.priorities == {}
