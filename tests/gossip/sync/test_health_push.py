"""Health pushes: when this node sends its health, which deltas it accepts, and which peer is blamed for invalid ones."""

from collections.abc import Callable
from dataclasses import replace
from random import Random
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from gossip.events import LocalSnapshot, Publish, SetEpoch
from gossip.peers.heartbeats import STALE_MS
from gossip.sync.health_push import EPOCH_JUMP_INTERVAL_MS, HEALTH_FANOUT, HEALTH_PUSH_INTERVAL_MS, MAX_EPOCH_JUMP
from gossip.wire.messages import Delta, Digest, StreamVersion
from store.codes.finding import Finding
from store.health.cells import Cell
from store.health.matrix import Freshness
from store.health.streams import HealthDelta, OwnStream
from store.limits import LIMITS, Limit, limit
from tests.support.edits import Scribe

Make = Callable[..., Any]
MAP = "multipath.map"


def snapshot(parts: Any, **states: str) -> None:
    parts.health_push.on_snapshot(LocalSnapshot(tuple(Cell(MAP, wwid, state) for wwid, state in states.items())), parts.now)


def pushed(parts: Any) -> list[tuple[tuple[str, ...], dict[str, str]]]:
    """Return the recipients and the cell states of each health push."""
    return [
        (names, {entry.cell.id: entry.cell.state for part in delta.health for entry in part.cells})
        for names, delta in parts.sent(Delta)
        if delta.push
    ]


def stream_of(name: str, now: int = 1_000_000) -> OwnStream:
    """Return a new health stream of this member."""
    return OwnStream(name, Scribe.actor(name), 1, lambda body: Scribe.sign(name, body), now)


def report(own: OwnStream, now: int, **states: str) -> HealthDelta:
    """Report these states in the member's stream and return a full delta."""
    own.report([Cell(MAP, wwid, state) for wwid, state in states.items()], now)
    return own.stream.delta(None, now)


def receive(parts: Any, delta: HealthDelta, carrier: str = "n2", *, push: bool = False, waited_ms: int = 0) -> None:
    parts.health_push.on_delta(parts.mesh.by_name[carrier], Delta(health=(delta,), push=push), waited_ms, parts.now)


def cell_states(parts: Any, name: str) -> dict[str, str]:
    stream = parts.state.health.streams.get(name)
    return {cell.id: cell.state for cell in stream.cells()} if stream is not None else {}


# -- this node's health ------------------------------------------------------------------------------------------------


def test_a_change_is_pushed_immediately_and_later_ones_are_batched(parts: Make) -> None:
    p = parts("n2", "n3")
    p.open("n2")
    p.open("n3")
    snapshot(p, a="healthy")
    assert pushed(p) == [(("n2", "n3"), {"a": "healthy"})]
    p.now += 10
    snapshot(p, a="degraded")
    snapshot(p, a="degraded", b="failed")
    p.health_push.tick(p.now)
    assert not pushed(p) and p.health_push.push_pending
    p.now += HEALTH_PUSH_INTERVAL_MS
    p.health_push.tick(p.now)
    assert pushed(p) == [(("n2", "n3"), {"a": "degraded", "b": "failed"})] and not p.health_push.push_pending


def test_an_unchanged_snapshot_is_not_pushed(parts: Make) -> None:
    p = parts("n2")
    p.open("n2")
    snapshot(p, a="healthy")
    p.effects()
    p.now += 60_000
    snapshot(p, a="healthy")
    assert not p.effects() and p.health_push.observed_ms == p.now, "but it was observed"


def test_the_loser_of_a_contested_name_receives_no_push(parts: Make) -> None:
    p = parts("n2")
    p.open("n2").contested = True
    snapshot(p, a="healthy")
    assert not pushed(p)


def test_a_cell_that_peers_would_refuse_loses_its_detail(parts: Make) -> None:
    p = parts("n2")
    p.open("n2")
    for detail in ({"x": "y" * limit("cell_bytes")}, {"x": {1: "a key that is no text"}}):
        p.health_push.on_snapshot(LocalSnapshot((Cell(MAP, "a", "failed", (), detail),)), p.now)
        (cell,) = p.state.health.own.stream.cells()
        assert cell.state == "failed" and not cell.detail and "truncated" in cell.reasons
    assert p.state.counters["cells_oversized"] == 2


def test_oversized_health_is_truncated_and_reported(parts: Make, monkeypatch: pytest.MonkeyPatch) -> None:
    old = LIMITS["stream_bytes"]
    monkeypatch.setitem(LIMITS, "stream_bytes", Limit(400, old.unit, old.reason, old.effect, old.counter))
    p = parts("n2")
    cells = tuple(Cell(MAP, f"{n}", "healthy", (), {"paths": ["p"] * 50}) for n in range(3))
    for _ in range(2):
        p.health_push.on_snapshot(LocalSnapshot(cells), p.now)
    assert [effect.code for effect in p.effects() if isinstance(effect, Finding)] == ["health-cut"]
    assert all("truncated" in cell.reasons for cell in p.state.health.own.stream.cells())


def test_a_clone_does_not_push_its_health(parts: Make) -> None:
    p = parts("n2", "n3")
    p.open("n2").reports_clone = p.open("n3").reports_clone = True
    assert not p.health_push.may_send
    snapshot(p, a="healthy")
    assert not pushed(p)
    p.mesh.by_name["n2"].reports_clone = False
    p.health_push.tick(p.now)
    assert pushed(p) == [(("n2", "n3"), {"a": "healthy"})]


# -- earlier incarnations of this node ---------------------------------------------------------------------------------


def receive_own_position(parts: Any, epoch: int, seq: int = 1, beat: int = 1) -> bool:
    """Receive a digest in which a peer has n1's stream at this position."""
    place = StreamVersion(parts.state.identity.actor[:4], epoch, seq, beat, b"tag!")
    return bool(parts.health_push.advance_epoch_if_behind(Digest(b"", b"", health={"n1": place}), parts.now))


def epochs(parts: Any) -> list[int]:
    return [effect.epoch for effect in parts.effects() if isinstance(effect, SetEpoch)]


def test_a_node_behind_its_own_stream_moves_to_a_later_epoch_once_that_is_durable(parts: Make) -> None:
    p = parts("n2")
    p.open("n2")
    snapshot(p, a="healthy")
    p.effects()
    assert receive_own_position(p, 7) and epochs(p) == [8]
    snapshot(p, a="failed")
    assert not pushed(p), "nothing is sent in an epoch that may be gone after a crash"
    p.state.identity = replace(p.state.identity, epoch=8)
    p.health_push.start_epoch(8, p.now + HEALTH_PUSH_INTERVAL_MS)
    assert pushed(p) == [(("n2",), {"a": "failed"})]
    assert p.state.health.own.stream.head.content == (8, 1)


def test_a_current_or_older_position_does_not_advance_the_epoch(parts: Make) -> None:
    p = parts("n2")
    p.open("n2")
    snapshot(p, a="healthy")
    p.effects()
    head, tag = p.state.health.own.stream.head, p.state.health.own.stream.map_hash[:4]
    for place in (StreamVersion(head.actor[:4], 0, 9, 9, tag), StreamVersion(head.actor[:4], head.epoch, head.seq, head.beat, tag)):
        assert not p.health_push.advance_epoch_if_behind(Digest(b"", b"", health={"n1": place}), p.now)
    other = StreamVersion(head.actor[:4], head.epoch, head.seq, head.beat, b"else")
    assert p.health_push.advance_epoch_if_behind(Digest(b"", b"", health={"n1": other}), p.now), "the same position, and other content"


def test_a_peer_cannot_drive_the_epoch_up(parts: Make) -> None:
    p = parts("n2")
    p.open("n2")
    assert not receive_own_position(p, MAX_EPOCH_JUMP + 2) and not epochs(p)
    assert receive_own_position(p, 5) and not receive_own_position(p, 9) and epochs(p) == [6]
    p.now += EPOCH_JUMP_INTERVAL_MS
    assert receive_own_position(p, 9) and epochs(p) == [10]


# -- other nodes' health -----------------------------------------------------------------------------------------------


def test_a_delta_is_merged_and_counts_as_a_heartbeat(parts: Make) -> None:
    p = parts("n2", "n3")
    p.open("n2")
    assert p.heartbeats.freshness("n3", p.now) is Freshness.OFFLINE
    receive(p, report(stream_of("n3"), p.now, a="failed"))
    assert cell_states(p, "n3") == {"a": "failed"} and p.heartbeats.freshness("n3", p.now) is Freshness.FRESH
    published = [effect for effect in p.effects() if isinstance(effect, Publish)]
    assert any("n3" in effect.health for effect in published) and any("n3" in effect.freshness for effect in published)


def test_queueing_time_is_added_to_the_age(parts: Make) -> None:
    p = parts("n2")
    p.open("n2")
    receive(p, report(stream_of("n2"), p.now, a="failed"), waited_ms=STALE_MS + 1)
    assert cell_states(p, "n2") == {"a": "failed"} and p.heartbeats.freshness("n2", p.now) is Freshness.STALE


def test_forged_health_is_blamed_on_its_sender(parts: Make) -> None:
    p = parts("n2", "n3")
    peer = p.open("n2")
    delta = report(stream_of("n3"), p.now, a="failed")
    receive(p, msgspec.structs.replace(delta, signature=b"x" * 64))
    assert not cell_states(p, "n3") and peer.bad_messages == 1 and p.state.counters["health_bad"] == 1


def test_a_gap_or_a_hash_mismatch_triggers_a_request(parts: Make) -> None:
    p = parts("n2", "n3")
    p.open("n2")
    own = stream_of("n3")
    report(own, p.now, a="healthy")
    base = own.stream.head.content
    report(own, p.now, a="failed")
    receive(p, own.stream.delta(base, p.now))
    ((names, digest),) = p.sent(Digest)
    assert names == ("n2",) and not digest.whole and "n3" not in digest.health
    p.now += 1_000
    whole = own.stream.delta(None, p.now)
    receive(p, msgspec.structs.replace(whole, cells=whole.cells[:0]))
    assert [digest.whole for _, digest in p.sent(Digest)] == [("n3",)], "what does not fit what was signed is wanted whole"
    receive(p, whole)
    assert cell_states(p, "n3") == {"a": "failed"} and not p.pull.full_streams_wanted


def test_two_contents_for_one_position_are_reported_once(parts: Make) -> None:
    p = parts("n2", "n3")
    p.open("n2")
    receive(p, report(stream_of("n3"), p.now, a="healthy"))
    p.effects()
    for _ in range(3):
        receive(p, report(stream_of("n3"), p.now, a="failed"))
    assert [effect.code for effect in p.effects() if isinstance(effect, Finding)] == ["equivocation"]
    assert cell_states(p, "n3") == {"a": "healthy"}


def test_a_map_beyond_the_limit_is_refused_and_not_asked_for_again(parts: Make, monkeypatch: pytest.MonkeyPatch) -> None:
    p = parts("n2", "n3")
    peer = p.open("n2")
    delta = report(stream_of("n3"), p.now, a="healthy")
    old = LIMITS["stream_bytes"]
    monkeypatch.setitem(LIMITS, "stream_bytes", Limit(delta.size - 1, old.unit, old.reason, old.effect, old.counter))
    receive(p, delta)
    receive(p, delta)
    assert [effect.code for effect in p.effects() if isinstance(effect, Finding)] == ["health-oversized"]
    p.pull.request(peer, p.now)
    assert [digest.refused for _, digest in p.sent(Digest)] == [{"n3": delta.head.content}]


def test_a_stranger_has_no_health(parts: Make) -> None:
    p = parts("n2")
    p.open("n2")
    receive(p, report(stream_of("n9"), p.now, a="failed"))
    receive(p, report(stream_of("n1"), p.now, a="failed"))
    assert not cell_states(p, "n9") and not cell_states(p, "n1"), "and what others say of this node itself is nothing"


def test_a_large_cluster_relays_a_push_to_some_peers_but_never_back(parts: Make) -> None:
    names = [f"n{n}" for n in range(2, limit("full_mesh") + 6)]
    p = parts(*names)
    assert not p.mesh.view.full_mesh
    connected = sorted(p.mesh.by_name)
    for name in connected:
        p.open(name)
    carrier = connected[0]
    own = stream_of("n3")
    receive(p, report(own, p.now, a="failed"), carrier, push=True)
    sent = [names for names, delta in p.sent(Delta) if delta.push]
    assert len(sent) == 1 and len(set(sent[0])) == HEALTH_FANOUT and carrier not in sent[0]
    receive(p, own.stream.delta(None, p.now), carrier, push=True)
    assert not p.sent(Delta), "what is known goes no further"
    receive(p, report(own, p.now, a="healthy"), carrier)
    assert not p.sent(Delta), "nor what answers a question"


@given(seed=st.integers(0, 100_000), steps=st.integers(1, 12))
def test_only_reported_states_are_shown_in_any_delivery_order(parts: Make, seed: int, steps: int) -> None:
    """Deltas from any base are lost, duplicated and reordered. The stream never moves backwards and is complete in the end."""
    random, p = Random(seed), parts("n2", "n3")
    p.open("n2")
    own = stream_of("n2")
    positions = [own.stream.head.content]
    truth: dict[tuple[int, int], dict[str, str]] = {}
    deltas = []
    for _ in range(steps):
        states = {wwid: random.choice(("healthy", "failed")) for wwid in "abc" if random.random() < 0.7}
        own.report([Cell(MAP, wwid, state) for wwid, state in states.items()], p.now)
        head = own.stream.head.content
        truth[head] = {cell.id: cell.state for cell in own.stream.cells()}
        deltas += [own.stream.delta(base, p.now) for base in (None, random.choice(positions))]
        positions.append(head)
    random.shuffle(deltas)
    before = (0, 0)
    for delta in [*deltas, *random.choices(deltas, k=5)]:
        if random.random() < 0.8:
            receive(p, delta)
        stream = p.state.health.streams.get("n2")
        if stream is not None:
            assert stream.head.content >= before and cell_states(p, "n2") == truth.get(stream.head.content, {})
            before = stream.head.content
    receive(p, own.stream.delta(None, p.now))
    assert cell_states(p, "n2") == truth.get(own.stream.head.content, {})
