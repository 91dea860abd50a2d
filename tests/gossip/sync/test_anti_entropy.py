"""Anti-entropy with digests and deltas: requests, replies and tracking of missing edits."""

from collections.abc import Callable
from random import Random
from typing import Any

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from gossip.causal_stability import clock_hash
from gossip.health_streams import ALL_NODES, NO_NODES
from gossip.peers.overlay import PULL_ONLY_MAX_MEMBERS
from gossip.sync import anti_entropy
from gossip.sync.anti_entropy import (
    ANNOUNCE_MS,
    FULL_HEALTH_INTERVAL_MS,
    HEALTH_REQUEST_TIMEOUT_MS,
    MIN_DIGEST_INTERVAL_MS,
    RECENT_HEALTH_MS,
    RECENT_HEARTBEAT_MS,
    UNKNOWN_CLOCK,
)
from gossip.sync.retransmit import EDIT_RETRY_DELAYS_MS, LAZY_PUSH_DELAYS_MS
from gossip.wire.messages import Delta, Digest, Ping
from store.health.cells import Cell
from store.health.streams import OwnStream
from store.limits import LIMITS, Limit, limit
from store.replica.auth.members import MemberState
from store.replica.clocks import dominates, join_clocks
from store.replica.edits import SignedEdit, decode_edit
from tests.support.edits import Scribe

Make = Callable[..., Any]
OTHER = b"o" * 32
MEMBERS = 3
"""The number of edits that found a cluster of n1, n2 and n3."""


def overrides(text: str) -> dict[str, dict[str, str]]:
    return {"overrides": {"text": text}}


def commit_edits(parts: Any, count: int, author: str = "n1") -> list[SignedEdit]:
    """Commit and return `count` consecutive edits of one author."""
    made = []
    for number in range(count):
        signed = Scribe.edit(author, overrides(f"{author} {number}"), dict(parts.state.replica.registers.clock))
        parts.commit(signed)
        made.append(signed)
    return made


def full_digest(parts: Any, clock: dict[bytes, int], **more: Any) -> Digest:
    return Digest(clock_hash(clock), OTHER, True, dict(clock), **more)


def answer(parts: Any, peer: Any, digest: Digest) -> bool:
    parts.pull.unanswered[peer.key] = digest
    return bool(parts.pull.answer(peer, parts.now))


def sent_edits(parts: Any) -> list[tuple[tuple[str, ...], list[str]]]:
    """Return the recipients and the texts of the edits that were sent."""
    return [
        (names, [str((decode_edit(raw).edit.changes["overrides"] or {})["text"]) for raw in delta.edits])
        for names, delta in parts.sent(Delta)
        if delta.edits
    ]


# -- requests ----------------------------------------------------------------------------------------------------------


def test_a_full_digest_has_the_clock_and_held_back_edits_and_a_short_one_only_the_hash(parts: Make) -> None:
    p = parts("n2", "n3")
    peer = p.open("n2")
    later = Scribe.edit("n2", overrides("waits"), {**p.clock, Scribe.actor("n3"): 1})
    p.holdback.offer([later.raw])
    p.pull.request(peer, p.now)
    p.pull.request(peer, p.now, full=False, answer=True, span=NO_NODES)
    (_, long), (names, short) = p.sent(Digest)
    assert long.full and long.clock == p.clock and long.held == ((later.dot.actor, later.dot.counter),)
    assert long.health.keys() == {"n1"}
    assert names == ("n2",) and not short.full and not short.clock and not short.held and not short.health and short.answer
    assert short.clock_hash == long.clock_hash == clock_hash(p.clock)


def test_a_large_cluster_asks_only_the_first_new_peer_for_all_health(parts: Make) -> None:
    names = [f"n{n}" for n in range(2, PULL_ONLY_MAX_MEMBERS + 2)]
    p = parts(*names)
    peers = [p.open(name) for name in names]
    for peer in peers:
        p.pull.request_initial(peer, p.now)
    assert [digest.span for _, digest in p.sent(Digest)] == [ALL_NODES] + [NO_NODES] * (len(peers) - 1)
    p.now += FULL_HEALTH_INTERVAL_MS
    p.pull.request_initial(peers[1], p.now)
    assert [digest.span for _, digest in p.sent(Digest)] == [ALL_NODES]


def test_a_small_cluster_asks_every_peer_for_all_health(parts: Make) -> None:
    p = parts("n2", "n3")
    for name in ("n2", "n3"):
        p.pull.request_initial(p.open(name), p.now)
        assert [digest.span for _, digest in p.sent(Digest)] == [ALL_NODES]


def test_a_nodes_health_is_requested_from_one_peer_at_a_time(parts: Make) -> None:
    p = parts("n2", "n3", "n4")
    first, second = p.open("n2"), p.open("n3")
    p.pull.request_health(first, ["n4"], p.now)
    p.pull.request_health(second, ["n4"], p.now)
    assert [names for names, _ in p.sent(Digest)] == [("n2",)]
    p.pull.request_health(first, ["n3"], p.now + 1)
    assert not p.sent(Digest), "it was asked only just now"
    p.now += HEALTH_REQUEST_TIMEOUT_MS
    p.pull.request_health(second, ["n4"], p.now)
    assert [names for names, _ in p.sent(Digest)] == [("n3",)]


def test_a_peer_that_was_just_asked_is_not_asked_again(parts: Make) -> None:
    p = parts("n2")
    peer = p.open("n2")
    p.pull.request_throttled(peer, p.now)
    p.pull.request_throttled(peer, p.now + MIN_DIGEST_INTERVAL_MS - 1)
    assert len(p.sent(Digest)) == 1
    p.pull.request_throttled(peer, p.now + MIN_DIGEST_INTERVAL_MS)
    assert len(p.sent(Digest)) == 1


@settings(max_examples=25)
@given(count=st.integers(1, 700), seed=st.integers(0, 99))
def test_consecutive_digests_cover_every_stream(parts: Make, count: int, seed: int) -> None:
    p = parts("n2")
    peer, random = p.open("n2"), Random(seed)
    names = sorted({f"x{random.randrange(10_000)}" for _ in range(count)})
    for name in names:
        p.state.health.streams[name] = OwnStream(name, bytes(16), 1, lambda body: b"", p.now).stream
    named, rounds = set(), -(-len(p.state.health.streams) // limit("digest_streams"))
    for _ in range(rounds):
        p.pull.request(peer, p.now)
        ((_, digest),) = p.sent(Digest)
        first, last = digest.span
        inside = {name for name in p.state.health.streams if first <= name and (not last or name <= last)}
        assert digest.health.keys() == inside, "who reads the span knows which are not held here"
        assert len(inside) <= limit("digest_streams")
        named |= inside
    assert named == {*names, "n1"}


# -- replies -----------------------------------------------------------------------------------------------------------


def test_a_peer_receives_exactly_its_missing_edits(parts: Make) -> None:
    p = parts("n2", "n3")
    peer = p.open("n2")
    commit_edits(p, 4)
    assert not answer(p, peer, full_digest(p, {Scribe.actor("n1"): MEMBERS + 1}))
    assert sent_edits(p) == [(("n2",), ["n1 1", "n1 2", "n1 3"])]


def test_edits_that_the_peer_holds_back_are_not_sent_again(parts: Make) -> None:
    p = parts("n2", "n3")
    peer = p.open("n2")
    made = commit_edits(p, 3)
    answer(p, peer, full_digest(p, p.clock, held=((made[1].dot.actor, made[1].dot.counter),)))
    assert sent_edits(p) == [(("n2",), ["n1 0", "n1 2"])]


def test_a_digest_that_comes_too_soon_waits_and_the_newest_is_answered(parts: Make) -> None:
    p = parts("n2")
    peer = p.open("n2")
    commit_edits(p, 2)
    answer(p, peer, full_digest(p, p.clock))
    assert len(sent_edits(p)) == 1
    newest = full_digest(p, join_clocks(p.clock, {Scribe.actor("n1"): 3}))
    p.pull.unanswered[peer.key] = newest
    p.now += limit("answer_gap_ms") - 1
    assert not p.pull.answer(peer, p.now) and p.pull.needs_fast_tick and not p.sent(Delta)
    p.now += 1
    p.pull.answer(peer, p.now)
    assert sent_edits(p) == [(("n2",), ["n1 1"])] and not p.pull.needs_fast_tick


def test_a_truncated_reply_continues_immediately_but_only_one_round_ahead(parts: Make, monkeypatch: pytest.MonkeyPatch) -> None:
    p = parts("n2")
    peer = p.open("n2")
    commit_edits(p, 3)
    monkeypatch.setitem(LIMITS, "delta_bytes", Limit(1, "bytes", "", ""))
    for later_ms, has, deltas in ((0, 2, 1), (0, 2, 0), (0, 3, 1), (limit("answer_gap_ms") - 1, 4, 0), (1, 4, 1)):
        p.now += later_ms
        answer(p, peer, full_digest(p, join_clocks(p.clock, {Scribe.actor("n1"): has})))
        assert len(sent_edits(p)) == deltas


def test_a_short_digest_with_another_clock_is_answered_with_a_full_one(parts: Make) -> None:
    p = parts("n2")
    peer = p.open("n2")
    assert not answer(p, peer, Digest(OTHER, OTHER))
    ((_, digest),) = p.sent(Digest)
    assert digest.full and not digest.answer


def test_a_reply_digest_is_not_answered(parts: Make) -> None:
    p = parts("n2")
    peer = p.open("n2")
    assert answer(p, peer, full_digest(p, p.clock, answer=True))
    assert not p.sent(Digest)
    p.now += limit("answer_gap_ms")
    assert answer(p, peer, full_digest(p, p.clock))
    ((_, digest),) = p.sent(Digest)
    assert digest.answer, "so that it ends there"


def test_no_edits_are_sent_to_a_peer_that_cannot_apply_them_or_while_this_node_is_silent(parts: Make) -> None:
    p = parts("n2")
    peer = p.open("n2")
    commit_edits(p, 2)
    answer(p, peer, full_digest(p, p.clock, floor={Scribe.actor("n2"): 5}))
    assert not sent_edits(p), "this node is behind the peer's stable clock and must catch up first"
    p.now += limit("answer_gap_ms")
    p.pull.suspended = True
    answer(p, peer, full_digest(p, p.clock))
    p.pull.push([b"x"], (peer.key,))
    assert not sent_edits(p)


@given(seed=st.integers(0, 10_000), budget=st.integers(1, 1_500), count=st.integers(0, 14))
def test_truncated_replies_deliver_all_edits_in_causal_order(parts: Make, seed: int, budget: int, count: int) -> None:
    random = Random(seed)
    p = parts("n2", "n3")
    peer = p.open("n2")
    for number in range(count):
        author = random.choice(("n1", "n2", "n3"))
        clock = p.state.replica.registers.clock
        p.commit(Scribe.edit(author, overrides(str(number) + "x" * random.randrange(300)), dict(clock)))
    theirs: dict[bytes, int] = dict(p.clock)
    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(LIMITS, "delta_bytes", Limit(budget, "bytes", "", ""))
        for _ in range(count + 1):
            answer(p, peer, full_digest(p, theirs))
            deltas = [delta for _, delta in p.sent(Delta) if delta.edits]
            for signed in (decode_edit(raw) for delta in deltas for raw in delta.edits):
                assert dominates(theirs, signed.edit.context), "nothing comes before what it builds on"
                assert signed.dot.counter == theirs.get(signed.dot.actor, 0) + 1
                theirs[signed.dot.actor] = signed.dot.counter
            assert bool(deltas and deltas[-1].ahead) is (theirs != p.state.clocks.own), "the reply shows whether more edits remain"
            p.now += limit("answer_gap_ms")
    assert theirs == p.state.clocks.own


# -- missing edits -----------------------------------------------------------------------------------------------------


def test_advertised_edits_are_missing_until_they_arrive(parts: Make) -> None:
    p = parts("n2", "n3")
    peer = p.open("n2")
    assert p.pull.has_met_peer and not p.pull.peers_ahead and p.pull.registry_synced
    signed = Scribe.edit("n2", overrides("new"), p.clock)
    p.pull.record_digest(peer, full_digest(p, {**p.clock, Scribe.actor("n2"): 1}))
    assert p.pull.peers_ahead.keys() == {peer.key} and not p.pull.registry_synced
    p.commit(signed)
    p.pull.on_committed()
    assert not p.pull.peers_ahead


def test_an_unknown_peer_clock_covers_nothing_and_is_dropped_with_the_connection(parts: Make) -> None:
    p = parts("n2")
    peer = p.open("n2")
    p.pull.record_digest(peer, Digest(OTHER, OTHER))
    assert p.pull.peers_ahead == {peer.key: UNKNOWN_CLOCK}
    commit_edits(p, 1)
    p.pull.on_committed()
    assert p.pull.peers_ahead == {peer.key: UNKNOWN_CLOCK}
    p.pull.forget(peer.key)
    assert not p.pull.peers_ahead
    p.pull.record_digest(peer, full_digest(p, {Scribe.actor("n2"): 9}))
    p.pull.forget(peer.key)
    assert p.pull.peers_ahead, "what it has for certain is lacking also while it is away"


def test_missing_edits_are_requested_from_all_holders_a_limited_number_of_times(parts: Make) -> None:
    p = parts("n2", "n3", "n4")
    peers = [p.open(name) for name in ("n2", "n3", "n4")]
    p.pull.tick(p.now)
    assert not p.pull.needs_fast_tick and not p.sent(Digest), "nothing is lacking"
    signed = Scribe.edit("n2", overrides("new"), p.clock)
    for _ in range(2):
        for peer in peers[:2]:
            p.pull.record_digest(peer, full_digest(p, {**p.state.clocks.own, Scribe.actor("n2"): signed.dot.counter + 1}))
            p.pull.request(peer, p.now)
        p.sent(Digest)
        asked = []
        for _ in range(100):
            p.now += 100
            p.pull.tick(p.now)
            asked += [names for names, digest in p.sent(Digest) if digest.full and digest.span == NO_NODES]
        assert asked == [(("n2",), ("n3",))[n % 2] for n in range(len(EDIT_RETRY_DELAYS_MS))] and not p.pull.needs_fast_tick
        p.pull.peers_ahead.clear()
        p.pull.tick(p.now)


def test_edits_that_are_being_committed_are_not_requested_again(parts: Make) -> None:
    p = parts("n2")
    peer = p.open("n2")
    signed = Scribe.edit("n2", overrides("new"), p.clock)
    p.pull.record_digest(peer, full_digest(p, {**p.clock, signed.dot.actor: signed.dot.counter}))
    p.holdback.offer([signed.raw])
    p.holdback.next_batch()
    p.now += 10_000
    p.pull.tick(p.now)
    assert p.holdback.in_flight and not p.sent(Digest) and not p.pull.needs_fast_tick


def test_dependencies_of_a_held_back_edit_are_requested_again(parts: Make) -> None:
    p = parts("n2", "n3")
    p.open("n3")
    p.holdback.offer([Scribe.edit("n2", overrides("waits"), {**p.clock, Scribe.actor("n3"): 1}).raw])
    p.now += 10_000
    p.pull.tick(p.now)
    assert [names for names, _ in p.sent(Digest)] == [("n3",)]


def test_edits_of_a_failed_commit_are_requested_from_all_peers(parts: Make) -> None:
    p = parts("n2", "n3", "n4")
    open_keys = {p.open(name).key for name in ("n2", "n3")}
    p.pull.assume_peers_ahead()
    assert p.pull.peers_ahead.keys() == open_keys


def test_an_empty_clock_proves_nothing(parts: Make) -> None:
    p = parts("n2")
    peer = p.open("n2", met=False)
    p.pull.record_digest(peer, full_digest(p, {}))
    assert not p.pull.has_met_peer
    p.pull.record_digest(peer, full_digest(p, p.clock))
    assert p.pull.has_met_peer


def test_edits_advertised_by_a_retired_member_are_not_missing(parts: Make) -> None:
    p = parts("n2", "n3")
    peer = p.open("n2")
    p.pull.record_digest(peer, full_digest(p, {Scribe.actor("n2"): 9}))
    assert p.pull.peers_ahead
    retired = Scribe.member("n2", state=MemberState.RETIRED)
    p.commit(Scribe.registration("n1", retired, p.clock))
    p.pull.on_members_changed()
    assert not p.pull.peers_ahead


def test_a_peer_that_has_lost_edits_is_notified_until_it_has_them_again(parts: Make) -> None:
    p = parts("n2")
    peer = p.open("n2")
    once = {**p.clock, Scribe.actor("n2"): 4}
    for clock in (once, p.clock):
        p.pull.record_digest(peer, full_digest(p, clock))
    p.pull.request(peer, p.now)
    assert [digest.yours for _, digest in p.sent(Digest)] == [once]
    p.pull.record_digest(peer, full_digest(p, once))
    p.pull.request(peer, p.now)
    assert [digest.yours for _, digest in p.sent(Digest)] == [{}]


# -- pushes ------------------------------------------------------------------------------------------------------------


def test_edits_are_pushed_to_peers_whose_stable_clock_is_known_and_covered(parts: Make) -> None:
    p = parts("n2", "n3", "n4")
    p.open("n2")
    p.open("n3", met=False)
    p.pull.record_digest(p.open("n4"), full_digest(p, {**p.clock, Scribe.actor("n4"): 3}, floor={Scribe.actor("n4"): 3}))
    signed = Scribe.edit("n1", overrides("new"), p.clock)
    p.pull.push([signed.raw], [peer.key for peer in p.mesh.open_peers])
    assert [names for names, delta in p.sent(Delta) if delta.push] == [("n2",)]


def test_the_clock_after_a_push_is_announced_to_peers_that_may_be_behind(parts: Make) -> None:
    p = parts("n2", "n3")
    for name in ("n2", "n3"):
        p.open(name)
    commit_edits(p, 1)
    p.state.clocks.record_same_clock(p.members["n3"].actor)
    p.pull.announce(b"", p.now)
    reported = []
    for ms in range(0, 1_500, 50):
        p.pull.tick(p.now + ms)
        reported += [(ms, names, digest.full) for names, digest in p.sent(Digest)]
    assert reported == [(ms, ("n2",), False) for ms in ANNOUNCE_MS] and not p.pull.needs_fast_tick


def test_edits_of_other_nodes_are_relayed_once_with_bounded_memory(parts: Make, monkeypatch: pytest.MonkeyPatch) -> None:
    p = parts("n2", "n3")
    keys = [p.open(name).key for name in ("n2", "n3")]
    first, second = (Scribe.edit("n2", overrides(text), p.clock, life=text) for text in ("one", "two"))
    p.pull.forward([first], keys, p.now)
    p.pull.forward([first, second], keys, p.now)
    assert [texts for _, texts in sent_edits(p)] == [["one"], ["two"]]
    monkeypatch.setattr(anti_entropy, "limit", lambda name: 1)
    p.pull.forward([Scribe.edit("n3", overrides("three"), p.clock)], keys, p.now)
    assert [texts for _, texts in sent_edits(p)] == [["three"]]
    p.pull.forward([first], keys, p.now)
    assert [texts for _, texts in sent_edits(p)] == [["one"]], "the oldest are forgotten"


def test_a_neighbour_not_known_to_have_an_edit_is_sent_the_clock(parts: Make) -> None:
    p = parts("n2", "n3")
    keys = [p.open(name).key for name in ("n2", "n3")]
    signed = Scribe.edit("n2", overrides("new"), p.clock)
    p.pull.forward([signed], keys, p.now)
    p.commit(signed)
    p.pull.lazy_push.record_echo(keys[0], (signed.raw,))
    assert p.pull.needs_fast_tick
    p.sent(Delta)
    p.pull.tick(p.now + LAZY_PUSH_DELAYS_MS[0])
    assert [(names, digest.full) for names, digest in p.sent(Digest)] == [(("n3",), False)]
    p.state.clocks.record_same_clock(p.members["n3"].actor)
    p.pull.tick(p.now + LAZY_PUSH_DELAYS_MS[1])
    assert not p.sent(Digest) and not p.pull.needs_fast_tick, "it has shown since that it has the edit"


def test_health_is_sent_only_to_members_and_resumes_after_truncation(parts: Make) -> None:
    p = parts("n2", "n3")
    peer = p.open("n2")
    p.state.health.own.report([Cell("multipath.map", "36000", "healthy")], p.now)
    answer(p, peer, Digest(p.state.clocks.hash, OTHER))
    assert [[part.node for part in delta.health] for _, delta in p.sent(Delta)] == [["n1"]]
    p.now += limit("answer_gap_ms")
    peer.contested = True
    answer(p, peer, Digest(p.state.clocks.hash, OTHER))
    assert not p.sent(Delta), "the loser of a contested name receives only edits"


# -- skipped requests --------------------------------------------------------------------------------------------------


def with_health(parts: Make) -> tuple[Any, Any]:
    """Return a node that has just received a health push from its only peer, and that peer."""
    p = parts("n2")
    peer = p.open("n2")
    theirs = OwnStream("n2", Scribe.actor("n2"), 1, lambda body: Scribe.sign("n2", body), p.now)
    p.health_push.on_delta(peer, Delta(health=(theirs.stream.delta(None, p.now),)), 0, p.now)
    p.effects()
    return p, peer


@pytest.mark.parametrize(("age", "turn"), [(RECENT_HEALTH_MS - 1, False), (RECENT_HEALTH_MS, True)])
def test_no_pull_is_made_while_pushes_deliver_all_health(parts: Make, age: int, turn: bool) -> None:
    p, peer = with_health(parts)
    p.pull.pull(peer, p.now + age, immediately=False)
    assert bool(p.sent(Ping)) is turn


@pytest.mark.parametrize(
    ("age", "same", "asked"), [(RECENT_HEARTBEAT_MS - 1, True, False), (RECENT_HEARTBEAT_MS, True, True), (0, False, True)]
)
def test_newer_heartbeats_are_requested_only_when_they_matter(parts: Make, age: int, same: bool, asked: bool) -> None:
    p, peer = with_health(parts)
    p.state.clocks.record_clock(peer.actor, p.state.clocks.own if same else {})
    p.now += age
    newer = msgspec.structs.replace(p.state.health.places()["n2"], beat=9)
    answer(p, peer, Digest(p.state.clocks.hash, OTHER, False, health={"n2": newer}))
    assert bool(p.sent(Digest)) is asked
