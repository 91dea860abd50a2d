"""Exchange of health streams: finding missing content, splitting deltas and reassembling parts."""

import hashlib
from collections import Counter
from collections.abc import Iterable
from random import Random
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from gossip.health_streams import ENVELOPE_BYTES, FIELD_NAMES_BYTES, PART_BYTES, PART_CELLS, HealthStreams, ReplyCursor, split_delta
from gossip.wire import codec
from gossip.wire.messages import Delta, Digest, StreamVersion
from store.health.cells import Cell, PackedCell
from store.health.streams import (
    CellEntry,
    Head,
    HealthDelta,
    MergeResult,
    OwnStream,
    StoredEntry,
    Truncation,
    digest_entry,
    store_peer_entry,
)
from store.limits import LIMITS, Limit, limit
from store.replica.auth.members import MemberState, Registry
from tests.support.edits import Scribe

NAMES = ("n1", "n2", "n3")


def digest(health: dict[str, StreamVersion] | None = None, **more: Any) -> Digest:
    return Digest(bytes(32), bytes(32), health=health or {}, **more)


class Site:
    """The health streams of one node, in a cluster with a fixed member list."""

    def __init__(self, name: str, *, epoch: int = 1, names: Iterable[str] = NAMES) -> None:
        self.name = name
        self.counters: Counter[str] = Counter()
        self.registry = Registry({n: Scribe.member(n) for n in names})
        self.own = OwnStream(name, Scribe.actor(name), epoch, lambda body: Scribe.sign(name, body), 0)
        self.health = HealthStreams(self.own, {}, Scribe.verify, self.counters)

    def digest(self, whole: tuple[str, ...] = ()) -> Digest:
        return digest(self.health.places(), whole=whole, refused=self.health.refused)

    def merge(self, delta: HealthDelta, now_ms: int = 0, carrier: str = "p") -> MergeResult:
        return self.health.merge_delta(delta, self.registry, now_ms, carrier)

    def pull(self, source: "Site", now_ms: int = 0, *, whole: tuple[str, ...] = (), most: int = 100) -> int:
        """Pull until the reply is complete and return the number of messages."""
        cursor: ReplyCursor | None = None
        sent = 0
        for _ in range(most):
            answer = source.health.build_reply(self.digest(whole), self.name, cursor, now_ms)
            for deltas in answer.messages:
                assert len(codec.encode_message(Delta(health=deltas))[1]) <= limit("bulk_message_bytes")
                sent += 1
                for delta in deltas:
                    self.merge(delta, now_ms, source.name)
            for node, beat in answer.beats.items():
                self.health.merge_heartbeat(node, beat, self.registry, now_ms)
            cursor = answer.cursor
            if cursor is None:
                return sent
        raise AssertionError("the answer never ends")

    def cell_states(self, node: str) -> dict[str, str]:
        return {c.id: c.state for c in self.health.streams[node].cells()}


def cells(count: int, size: int = 0, state: str = "healthy") -> list[Cell]:
    filler = hashlib.sha256(b"x").hexdigest() * (size // 64 + 1)
    return [Cell("multipath.map", f"m{n:05}", state, detail={"x": filler[:size]} if size else {}) for n in range(count)]


@pytest.fixture
def sites() -> tuple[Site, Site, Site]:
    one, two, three = (Site(name) for name in NAMES)
    return one, two, three


def test_content_and_heartbeats_are_relayed_to_a_third_node(sites: tuple[Site, Site, Site]) -> None:
    one, two, three = sites
    one.own.report(cells(3), 0)
    two.pull(one)
    three.pull(two)
    assert three.cell_states("n1") == one.cell_states("n1")
    one.own.heartbeat(1_000)
    assert three.health.streams["n1"].age_ms(1_000) == 1_000
    two.pull(one, 1_500)
    three.pull(two, 2_000)
    assert three.health.streams["n1"].age_ms(2_000) == 1_000
    assert three.pull(two, 3_000) == 0


def test_a_small_change_travels_alone(sites: tuple[Site, Site, Site]) -> None:
    one, two, _ = sites
    one.own.report(cells(50), 0)
    two.pull(one)
    one.own.report([*cells(49), Cell("multipath.map", "m00049", "failed")], 10)
    (delta,) = one.health.deltas("n1", two.health.streams["n1"].head.content, 10)
    assert [e.cell.id for e in delta.cells] == ["m00049"]
    assert two.merge(delta, 10) is MergeResult.TAKEN
    assert two.cell_states("n1") == one.cell_states("n1")


def test_a_node_is_not_sent_its_own_stream(sites: tuple[Site, Site, Site]) -> None:
    one, two, _ = sites
    one.own.report(cells(1), 0)
    two.pull(one)
    content, beats = two.health.missing_at_peer(digest(), "n1", 0)
    assert "n1" not in content
    assert beats == {}
    assert one.merge(one.own.stream.delta(None, 0)) is MergeResult.OLD


def test_the_stalest_comes_first() -> None:
    hub = Site("n1")
    for name in ("n2", "n3"):
        other = Site(name)
        other.own.report(cells(1), 0)
        hub.pull(other)
    theirs = digest({"n2": StreamVersion(Scribe.actor("n2")[:4], 1, 0, 0, bytes(4))})
    assert hub.health.missing_at_peer(theirs, "n9", 0)[0] == ["n1", "n3", "n2"]


def test_a_digest_of_a_slice_is_answered_with_that_slice() -> None:
    hub = Site("n1", names=[f"n{n}" for n in range(1, 8)])
    for number in range(2, 8):
        other = Site(f"n{number}", names=["n1"])
        other.own.report(cells(1), 0)
        hub.pull(other)
    assert sorted(hub.health.places(("n3", "n5"))) == ["n3", "n4", "n5"]
    assert sorted(hub.health.places(("n6", ""))) == ["n6", "n7"]
    assert sorted(hub.health.missing_at_peer(digest(span=("n3", "n5")), "n4", 0)[0]) == ["n3", "n5"]
    assert sorted(hub.health.missing_at_peer(digest(span=("", "n2")), "n9", 0)[0]) == ["n1", "n2"]


def test_wanted_means_newer_content_of_members(sites: tuple[Site, Site, Site]) -> None:
    one, two, _ = sites
    one.own.report(cells(1), 0)
    places = one.health.places()
    assert two.health.newer_at_peer(places, two.registry) == ["n1"]
    two.pull(one)
    assert two.health.newer_at_peer(places, two.registry) == []
    assert not two.health.peer_has_newer_heartbeats(places)
    one.own.heartbeat(10)
    assert two.health.newer_at_peer(one.health.places(), two.registry) == []
    assert two.health.peer_has_newer_heartbeats(one.health.places())
    tag = Scribe.actor("n9")[:4]
    assert two.health.newer_at_peer({"n9": StreamVersion(tag, 1, 1, 1, tag), "n1": StreamVersion(tag, 9, 9, 9, tag)}, two.registry) == []
    assert one.health.newer_at_peer({"n1": StreamVersion(Scribe.actor("n1")[:4], 9, 9, 9, tag)}, one.registry) == []


def test_a_node_detects_that_peers_have_a_later_position_of_its_stream(sites: tuple[Site, Site, Site]) -> None:
    one, two, _ = sites
    one.own.report(cells(3), 0)
    two.pull(one)
    assert one.health.conflicting_own_epoch(two.health.places()) is None
    again = Site("n1")
    assert again.health.conflicting_own_epoch(two.health.places()) == 1
    again.own.report(cells(2), 0)
    again.own.begin_epoch(2, 5)
    assert again.health.conflicting_own_epoch(two.health.places()) is None
    two.pull(again, 10)
    assert two.cell_states("n1") == again.cell_states("n1")
    tag = Scribe.actor("n9")[:4]
    assert one.health.conflicting_own_epoch({"n1": StreamVersion(tag, 9, 9, 9, tag)}) is None, "another's"


def test_only_streams_of_registered_members_are_accepted(sites: tuple[Site, Site, Site]) -> None:
    one, two, _ = sites
    one.own.report(cells(1), 0)
    delta = one.own.stream.delta(None, 0)
    imposter = OwnStream("n1", Scribe.actor("n9"), 5, lambda body: Scribe.sign("n9", body), 0)
    imposter.report(cells(1, state="failed"), 0)
    assert two.merge(imposter.stream.delta(None, 0)) is MergeResult.OLD
    assert two.merge(msgspec.structs.replace(delta, node="n9")) is MergeResult.OLD
    assert two.merge(msgspec.structs.replace(delta, node="n3")) is MergeResult.OLD
    assert "n1" not in two.health.streams
    assert two.merge(delta) is MergeResult.TAKEN


def test_a_new_incarnation_of_a_name_replaces_the_old_one(sites: tuple[Site, Site, Site]) -> None:
    one, two, _ = sites
    one.own.report(cells(1), 0)
    two.pull(one)
    two.registry = Registry({"n1": Scribe.member("n1", actor="anew"), "n2": Scribe.member("n2")})
    assert two.health.prune(two.registry) == {"n1"}
    assert two.health.prune(two.registry) == set()
    rebuilt = OwnStream("n1", Scribe.actor("anew"), 1, lambda body: Scribe.sign("anew", body), 0)
    assert two.merge(rebuilt.stream.delta(None, 0)) is MergeResult.TAKEN
    assert two.merge(one.own.stream.delta(None, 0)) is MergeResult.OLD
    one.own.heartbeat(1)
    assert two.health.merge_heartbeat("n1", one.health.heartbeat("n1", 1), two.registry, 1) is MergeResult.OLD


def test_a_member_that_left_keeps_its_stream(sites: tuple[Site, Site, Site]) -> None:
    one, two, _ = sites
    two.pull(one)
    two.registry = Registry({"n1": Scribe.member("n1", state=MemberState.LEFT)})
    assert two.health.prune(two.registry) == set()


def entries(sizes: list[int]) -> HealthDelta:
    made = tuple(CellEntry(1, Cell("k", f"c{n}", "s", detail={"x": "y" * size})) for n, size in enumerate(sizes))
    return HealthDelta("n1", Head(bytes(16), 1, 1, 1), 0, 0, bytes(32), 0, b"", made)


def stored_entries(delta: HealthDelta) -> dict[tuple[str, str], StoredEntry]:
    return {entry.cell.key: store_peer_entry(entry) for entry in delta.cells}


@given(st.integers(0, 2**53), st.lists(st.text(), max_size=3), st.dictionaries(st.text(), st.integers(0, 9)), st.floats(0, 2e9))
def test_an_entry_is_no_longer_than_the_size_in_its_digest(seq: int, reasons: list[str], detail: dict[str, int], at: float) -> None:
    entry = CellEntry(seq, Cell("multipath.map", "m1", "healthy", tuple(reasons), detail, detail, at))
    assert len(msgspec.msgpack.encode(entry)) <= digest_entry(entry).size + FIELD_NAMES_BYTES


@given(st.lists(st.integers(0, limit("cell_bytes") - 200), max_size=60))
def test_every_part_fits_and_nothing_is_lost(sizes: list[int]) -> None:
    delta = entries(sizes)
    parts = split_delta(delta, stored_entries(delta))
    assert [e for part in parts for e in part.cells] == list(delta.cells)
    assert [(p.part, p.parts) for p in parts] == [(n, len(parts)) for n in range(len(parts))]
    for part in parts:
        assert len(msgspec.msgpack.encode(part)) <= PART_BYTES + ENVELOPE_BYTES


def test_few_large_cells_are_split_too() -> None:
    """Two hundred cells of 8 KiB exceed the size of one message."""
    delta = entries([8_000] * 200)
    parts = split_delta(delta, stored_entries(delta))
    assert len(parts) > 1
    for part in parts:
        codec.encode_message(Delta(health=(part,)))


def test_many_tiny_cells_are_split_by_number() -> None:
    delta = entries([0] * (2 * PART_CELLS + 1))
    parts = split_delta(delta, stored_entries(delta))
    assert [len(p.cells) for p in parts] == [PART_CELLS, PART_CELLS, 1]
    assert [codec.decode_message(*codec.encode_message(Delta(health=(p,)))) for p in parts]


LARGE = (600, 8_000)  # about 4.8 MB: eleven parts


def test_a_large_stream_arrives_through_real_messages(sites: tuple[Site, Site, Site]) -> None:
    one, two, three = sites
    one.own.report(cells(*LARGE), 0)
    assert two.pull(one) >= 5
    three.pull(two)
    assert three.health.streams["n1"].map_hash == one.own.stream.map_hash
    assert not three.health._assemblies


def test_a_stream_larger_than_one_answer_arrives_in_several(sites: tuple[Site, Site, Site], monkeypatch: pytest.MonkeyPatch) -> None:
    from store import limits

    monkeypatch.setitem(limits.LIMITS, "answer_parts", limits.Limit(2, "messages", "", ""))
    one, two, _ = sites
    one.own.report(cells(*LARGE), 0)
    answer = one.health.build_reply(digest(), "n2", None, 0)
    assert len(answer.messages) == 2
    assert answer.cursor == ReplyCursor("n1", sum(len(m) for m in answer.messages))
    assert two.pull(one) >= 5
    assert two.cell_states("n1") == one.cell_states("n1")


@pytest.mark.parametrize("seed", range(8))
def test_parts_in_any_order_with_losses_and_repetitions(sites: tuple[Site, Site, Site], seed: int) -> None:
    one, two, _ = sites
    one.own.report(cells(*LARGE), 0)
    parts = one.health.deltas("n1", None, 0)
    random = Random(seed)
    taken = 0
    for now in range(0, 100_000, 1_000):
        one.own.heartbeat(now)
        parts = one.health.deltas("n1", None, now + 300)
        random.shuffle(parts)
        for part in parts:
            for _ in range(random.choice((0, 1, 1, 2))):
                taken += two.merge(part, now + 300) is MergeResult.TAKEN
        if taken:
            break
    assert taken == 1
    assert two.health.streams["n1"].map_hash == one.own.stream.map_hash
    assert two.health.streams["n1"].age_ms(now + 300) >= 300


def test_parts_are_held_packed_and_give_the_same_stream_as_one_delta(sites: tuple[Site, Site, Site]) -> None:
    one, two, three = sites
    one.own.report(cells(*LARGE), 0)
    *early, last = one.health.deltas("n1", None, 0)
    assert {two.merge(part) for part in early} == {MergeResult.OLD}
    (assembly,) = two.health._assemblies.values()
    assert not assembly.first.cells
    assert {type(entry.cell) for part in assembly.parts.values() for entry in part} == {PackedCell}
    assert two.merge(last) is three.merge(one.own.stream.delta(None, 0)) is MergeResult.TAKEN
    assert two.health.streams["n1"].entries == three.health.streams["n1"].entries


def test_repeated_parts_bring_their_heartbeat_and_are_not_held(sites: tuple[Site, Site, Site]) -> None:
    one, two, _ = sites
    one.own.report(cells(*LARGE), 0)
    two.pull(one)
    entries = two.health.streams["n1"].entries
    one.own.heartbeat(10)
    *early, last = one.health.deltas("n1", None, 10)
    assert {two.merge(part, 10) for part in early} == {MergeResult.OLD}
    assert [assembly.size for assembly in two.health._assemblies.values()] == [0]
    assert two.merge(last, 10) is MergeResult.BEAT
    assert two.health.streams["n1"].entries is entries


@pytest.mark.parametrize("state", ["healthy", "degraded"])
def test_relayed_cells_encode_like_decoded_ones(sites: tuple[Site, Site, Site], state: str) -> None:
    one, two, _ = sites
    one.own.report([*cells(*LARGE, state), Cell("kind", "empty", state)], 0)
    two.pull(one)
    relayed = two.health.streams["n1"]
    assert msgspec.msgpack.encode(relayed.delta(None, 0).cells) == msgspec.msgpack.encode(
        [CellEntry(e.seq, e.cell.decoded()) for e in relayed.entries.values()]
    )


def test_newer_content_restarts_the_reassembly(sites: tuple[Site, Site, Site]) -> None:
    one, two, _ = sites
    one.own.report(cells(*LARGE), 0)
    old = one.health.deltas("n1", None, 0)
    one.own.report(cells(*LARGE, "degraded"), 10)
    new = one.health.deltas("n1", None, 10)
    for part in (*old[:-1], *new):
        two.merge(part, 20)
    assert two.cell_states("n1") == one.cell_states("n1")


def test_two_peers_parts_are_not_mixed(sites: tuple[Site, Site, Site]) -> None:
    """Wrong cells under a valid head from one peer do not affect the parts from an honest peer."""
    one, two, _ = sites
    one.own.report(cells(*LARGE), 0)
    parts = one.health.deltas("n1", None, 0)
    for part in parts:
        two.merge(msgspec.structs.replace(part, cells=part.cells[:1]), 0, "liar")
        result = two.merge(part, 0, "honest")
    assert result is MergeResult.TAKEN


@pytest.mark.parametrize("change", [{"part": 64}, {"part": 11, "parts": 11}, {"signature": bytes(64)}, {"map_hash": bytes(32)}])
def test_impossible_parts_count_as_forged_and_are_discarded(sites: tuple[Site, Site, Site], change: dict[str, Any]) -> None:
    one, two, _ = sites
    one.own.report(cells(*LARGE), 0)
    part = one.health.deltas("n1", None, 0)[0]
    assert two.merge(msgspec.structs.replace(part, **change)) is MergeResult.FORGED
    assert not two.health._assemblies
    assert two.counters["health_forged"] == 1


def test_incomplete_deltas_are_bounded(sites: tuple[Site, Site, Site]) -> None:
    one, two, _ = sites
    """A peer is detected as soon as it has sent more than the node signed."""
    one.own.report(cells(10, 50_000), 0)
    delta = one.own.stream.delta(None, 0)
    for n in range(64):
        part = msgspec.structs.replace(delta, part=n, parts=64)
        assert two.merge(part, 0, "liar") is (MergeResult.MISMATCH if n % 2 else MergeResult.OLD)
        assert sum(a.size for a in two.health._assemblies.values()) <= delta.size
    two.merge(msgspec.structs.replace(delta, part=0, parts=64), 0, "liar")
    two.health.forget_peer("liar")
    assert not two.health._assemblies


@pytest.mark.parametrize(("bound", "value"), [("stream_bytes", 2_000_000), ("stream_cells", 500)])
def test_a_stream_beyond_the_bounds_is_refused_once_and_not_asked_for_again(
    sites: tuple[Site, Site, Site], monkeypatch: pytest.MonkeyPatch, bound: str, value: int
) -> None:
    one, two, three = sites
    one.own.report(cells(100, 100), 0)
    two.pull(one)
    before = two.cell_states("n1")
    one.own.report(cells(*LARGE), 10)
    monkeypatch.setitem(LIMITS, bound, Limit(value, "", "", ""))
    assert two.pull(one, 20) >= 5
    assert two.counters["health_oversized"] == 1
    assert two.cell_states("n1") == before
    for now in range(1_000, 5_000, 1_000):
        one.own.heartbeat(now)
        assert two.pull(one, now) == 0
        assert not two.health.newer_at_peer(one.health.places(), two.registry)
    assert two.counters["health_oversized"] == 1
    assert two.health.streams["n1"].age_ms(5_000) == 5_000, "what it shows grows old"
    assert three.health.newer_at_peer(two.health.places(), three.registry), "a third finds out for itself"
    assert three.pull(two) == 1, "from one that has the former content only"
    assert two.merge(one.own.stream.delta(None, 6_000), 6_000) is MergeResult.OLD, "from any sender"
    one.own.report(cells(10), 7_000)
    two.pull(one, 7_000, whole=("n1",))
    assert two.cell_states("n1") == one.cell_states("n1")
    assert two.health.refused == {}


def test_a_refusal_is_forgotten_with_its_actor(sites: tuple[Site, Site, Site], monkeypatch: pytest.MonkeyPatch) -> None:
    one, two, _ = sites
    one.own.report(cells(*LARGE), 0)
    monkeypatch.setitem(LIMITS, "stream_bytes", Limit(2_000_000, "", "", ""))
    two.pull(one)
    assert two.health.refused == {"n1": (1, 1)}
    two.health.prune(Registry({"n1": Scribe.member("n1", actor="anew")}))
    assert two.health.refused == {}


@pytest.mark.slow
def test_the_largest_possible_report_gets_through(sites: tuple[Site, Site, Site]) -> None:
    """The report has the maximum number of LUNs and paths, with names of realistic length."""
    one, two, _ = sites
    names = [f"fc:0x21000024ff7a{n:04x}>0x500a09828dfb{n:04x}" for n in range(limit("paths_per_lun"))]
    paths = [{"id": n, "class": "active", "group": 1, "chk": "ready", "dm": "active", "dev_state": "running"} for n in names]
    measures = {"sysfs": "dm-1", "devs": dict.fromkeys(names, "sdaaa"), "priorities": dict.fromkeys(names, 50)}
    detail = {"alias": "a" * 40, "vendor": "NETAPP", "product": "LUN C-Mode", "path_list": paths, "baseline": names, "missing_paths": []}
    whole = [Cell("multipath.map", f"36{n:030x}", "healthy", (), detail, measures, 1e9) for n in range(limit("luns_per_node"))]
    one.own.report(whole, 0)
    assert one.own.truncation is Truncation.NOTHING
    assert 24 * 2**20 < one.own.stream.size < limit("stream_bytes")
    two.pull(one)
    assert two.health.streams["n1"].map_hash == one.own.stream.map_hash


def test_a_heartbeat_counts_only_with_its_nodes_signature(sites: tuple[Site, Site, Site]) -> None:
    one, two, three = sites
    one.own.report(cells(1), 0)
    two.pull(one)
    three.pull(two)
    one.own.heartbeat(1_000)
    true = one.health.heartbeat("n1", 1_000)
    for forged in (
        msgspec.structs.replace(true, beat=2**53),
        msgspec.structs.replace(true, clock_tag=b"another!"),
        msgspec.structs.replace(true, signature=b""),
        msgspec.structs.replace(true, signature=bytes(64)),
    ):
        assert two.health.merge_heartbeat("n1", forged, two.registry, 1_000) is MergeResult.FORGED
    assert two.health.merge_heartbeat("n1", true, two.registry, 1_000) is MergeResult.BEAT
    assert three.health.merge_heartbeat("n1", two.health.heartbeat("n1", 1_500), three.registry, 1_500) is MergeResult.BEAT
    assert three.health.streams["n1"].age_ms(1_500) == 500
    assert two.health.merge_heartbeat("n2", two.health.heartbeat("n2", 0), two.registry, 0) is MergeResult.OLD
    assert two.health.merge_heartbeat("n9", true, two.registry, 0) is MergeResult.OLD


@pytest.mark.slow
def test_a_stream_that_only_changes_never_reaches_its_limit(sites: tuple[Site, Site, Site]) -> None:
    one, two, _ = sites
    for n in range(60):
        one.own.report(cells(100, 5_000, f"s{n}"), n)
        two.pull(one, n)
    assert two.counters["health_oversized"] == 0
    assert two.cell_states("n1") == one.cell_states("n1")
