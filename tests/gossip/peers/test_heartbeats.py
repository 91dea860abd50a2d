"""Heartbeats, pings, indirect probes and the freshness of each node."""

from collections.abc import Callable
from typing import Any

import msgspec
import pytest

from gossip.events import LocalSnapshot, Publish
from gossip.peers.failure_detector import OFFLINE_AFTER_MS, PING_AFTER_MS, SUSPECT_AFTER_MS, PeerStatus
from gossip.peers.heartbeats import (
    ANY_ANSWER,
    CROSSED_MS,
    FORWARD_INTERVAL_MS,
    HEARTBEAT_FANOUT,
    HEARTBEAT_MS,
    HUGE_CLUSTER_SIZE,
    HUGE_HEARTBEAT_MS,
    LARGE_HEARTBEAT_MS,
    PROBE_FANOUT,
    PROBE_REPLY_TIMEOUT_MS,
    RESUME_MS,
    STALE_MS,
)
from gossip.peers.overlay import PULL_ONLY_MAX_MEMBERS
from gossip.wire.messages import Alive, Beat, Delta, Ping, Pong, Probe
from store.health.cells import Cell
from store.health.matrix import Freshness
from store.health.streams import OwnStream
from store.limits import limit
from store.replica.auth.members import MemberState
from tests.support.edits import Scribe

Make = Callable[..., Any]


class RemoteStream:
    """The health stream of another member."""

    def __init__(self, parts: Any, name: str) -> None:
        self.name = name
        self.parts = parts
        self.own = OwnStream(name, Scribe.actor(name), 1, lambda body: Scribe.sign(name, body), parts.now)
        self.own.report([Cell("multipath.map", "a", "healthy")], parts.now)

    def content(self, carrier: str) -> None:
        """Deliver the whole stream through this peer."""
        peer = self.parts.mesh.by_name[carrier]
        self.parts.health_push.on_delta(peer, Delta(health=(self.own.stream.delta(None, self.parts.now),)), 0, self.parts.now)

    def beat(self, age_ms: int = 0) -> Beat:
        """Return the next heartbeat, with the given age."""
        self.own.heartbeat(self.parts.now - age_ms)
        head = self.own.stream.head
        return Beat(head.actor[:4], head.epoch, head.seq, head.beat, head.clock_tag, age_ms, self.own.stream.signature)


def receive_heartbeats(parts: Any, carrier: str, **beats: Beat) -> tuple[list[str], int]:
    """Receive heartbeats from a peer. Return the nodes whose content is missing and the number of forgeries."""
    found: tuple[list[str], int] = parts.heartbeats.on_heartbeats(parts.mesh.by_name[carrier], beats, parts.now)
    return found


def large_cluster(parts: Make, more: int = 0) -> Any:
    """Return a fully connected node in a cluster that is large enough to relay heartbeats."""
    p = parts(*(f"n{n}" for n in range(2, PULL_ONLY_MAX_MEMBERS + 2 + more)))
    for name in p.mesh.by_name:
        p.open(name)
    return p


def freshness_changes(parts: Any) -> set[str]:
    return {name for effect in parts.effects() if isinstance(effect, Publish) for name in effect.freshness}


def pass_time(parts: Any, ms: int, *, step: int = 500) -> None:
    """Advance the clock in ticks of `step` milliseconds, with heartbeats enabled."""
    for _ in range(0, ms, step):
        parts.now += step
        parts.heartbeats.tick(parts.now, beats=True)


# -- freshness ---------------------------------------------------------------------------------------------------------


def test_freshness_of_another_node(parts: Make) -> None:
    p = parts("n2", "n3")
    assert p.heartbeats.freshness("n2", p.now) is Freshness.OFFLINE
    assert p.heartbeats.freshness("n9", p.now) is Freshness.LEFT
    p.open("n2")
    assert p.heartbeats.freshness("n2", p.now) is Freshness.UNHEARD, "it is online but has not reported its health"
    RemoteStream(p, "n2").content("n2")
    assert p.heartbeats.freshness("n2", p.now) is Freshness.FRESH
    pass_time(p, SUSPECT_AFTER_MS)
    assert p.heartbeats.freshness("n2", p.now) is Freshness.SUSPECT
    p.heartbeats.record_alive("n2", p.now, direct=True)
    assert p.heartbeats.freshness("n2", p.now) is Freshness.FRESH
    for _ in range(STALE_MS // 1_000 + 1):
        pass_time(p, 1_000)
        p.heartbeats.record_alive("n2", p.now, direct=True)
    assert p.heartbeats.freshness("n2", p.now) is Freshness.STALE, "it lives, and has no beat"
    pass_time(p, 2 * OFFLINE_AFTER_MS)
    assert p.heartbeats.freshness("n2", p.now) is Freshness.OFFLINE
    p.commit(Scribe.registration("n1", Scribe.member("n2", state=MemberState.LEFT), p.clock))
    assert p.heartbeats.freshness("n2", p.now) is Freshness.LEFT


def test_this_node_is_fresh_while_it_sends_heartbeats(parts: Make) -> None:
    p = parts("n2")
    pass_time(p, STALE_MS)
    assert p.heartbeats.freshness("n1", p.now) is Freshness.FRESH
    for _ in range(0, STALE_MS + HEARTBEAT_MS, 500):
        p.now += 500
        p.heartbeats.tick(p.now, beats=False)
    assert p.heartbeats.freshness("n1", p.now) is Freshness.STALE


def test_freshness_is_published_only_when_it_changes(parts: Make) -> None:
    p = parts("n2", "n3")
    p.open("n2")
    RemoteStream(p, "n2").content("n2")
    assert "n2" in freshness_changes(p)
    p.heartbeats.publish_changes(["n2", "n3"], p.now)
    p.heartbeats.record_alive("n2", p.now, direct=True)
    assert not freshness_changes(p)
    p.commit(Scribe.registration("n1", Scribe.member("n2", state=MemberState.RETIRED), p.clock))
    p.mesh.update_peers()
    p.heartbeats.on_members_changed(p.now)
    assert freshness_changes(p) == {"n2"}


# -- heartbeats --------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("members", "every"),
    [
        (3, HEARTBEAT_MS),
        (limit("full_mesh"), HEARTBEAT_MS),
        (limit("full_mesh") + 1, LARGE_HEARTBEAT_MS),
        (HUGE_CLUSTER_SIZE + 1, HUGE_HEARTBEAT_MS),
    ],
)
def test_the_heartbeat_interval_grows_with_the_cluster(parts: Make, members: int, every: int) -> None:
    p = parts(*(f"n{n}" for n in range(2, members + 1)))
    assert p.heartbeats.interval_ms == every and p.heartbeats.failure_detector.slack_ms == every - HEARTBEAT_MS
    first = p.state.health.own.stream.head.beat
    pass_time(p, 20_000)
    assert abs(p.state.health.own.stream.head.beat - first - 20_000 // every) <= 1


def test_a_relayed_heartbeat_is_evidence_of_its_age(parts: Make) -> None:
    p = parts("n2", "n3")
    p.open("n2")
    heart = RemoteStream(p, "n3")
    heart.content("n2")
    pass_time(p, SUSPECT_AFTER_MS)
    assert p.heartbeats.failure_detector.status("n3") is PeerStatus.SUSPECT
    assert receive_heartbeats(p, "n2", n3=heart.beat(SUSPECT_AFTER_MS + 1)) == ([], 0)
    assert p.heartbeats.failure_detector.status("n3") is PeerStatus.SUSPECT, "too old to clear it"
    receive_heartbeats(p, "n2", n3=heart.beat(100))
    assert p.heartbeats.freshness("n3", p.now) is Freshness.FRESH
    assert p.state.health.streams["n3"].age_ms(p.now) == 100


def test_a_heartbeat_for_missing_content_is_reported(parts: Make) -> None:
    p = parts("n2", "n3")
    p.open("n2")
    heart = RemoteStream(p, "n3")
    assert receive_heartbeats(p, "n2", n3=heart.beat()) == (["n3"], 0)
    heart.content("n2")
    heart.own.report([], p.now)
    assert receive_heartbeats(p, "n2", n3=heart.beat(), n9=heart.beat()) == (["n3"], 0)
    assert p.state.health.streams["n3"].head.seq == 1


def test_forged_heartbeats_are_counted_until_the_message_is_dropped(parts: Make) -> None:
    p = large_cluster(parts, more=5)
    hearts = [RemoteStream(p, name) for name in sorted(p.mesh.by_name)]
    for heart in hearts:
        heart.content("n2")
    forged = {heart.name: msgspec.structs.replace(heart.beat(), signature=b"x" * 64) for heart in hearts}
    assert len(forged) > limit("forged_beats")
    assert receive_heartbeats(p, "n2", **forged) == ([], limit("forged_beats"))
    assert p.state.counters["beats_forged"] == limit("forged_beats")


def test_the_clock_tag_of_a_heartbeat_identifies_the_nodes_clock(parts: Make) -> None:
    p = parts("n2", "n3")
    p.open("n2")
    heart = RemoteStream(p, "n3")
    heart.content("n2")
    assert p.state.clocks.clock_of(Scribe.actor("n3")) is None
    heart.own.clock_tag = p.state.clocks.tag
    receive_heartbeats(p, "n2", n3=heart.beat())
    assert p.state.clocks.clock_of(Scribe.actor("n3")) == p.clock


def test_a_small_cluster_does_not_relay_heartbeats(parts: Make) -> None:
    p = parts("n2", "n3")
    p.open("n2")
    p.open("n3")
    heart = RemoteStream(p, "n3")
    heart.content("n3")
    receive_heartbeats(p, "n3", n3=heart.beat())
    assert not p.heartbeats.forwarding


def test_new_heartbeats_are_relayed_to_a_few_peers_but_not_back(parts: Make) -> None:
    p = large_cluster(parts)
    heart = RemoteStream(p, "n3")
    heart.content("n2")
    newest = heart.beat()
    receive_heartbeats(p, "n2", n3=newest)
    receive_heartbeats(p, "n4", n3=newest)
    assert p.heartbeats.forwarding
    p.effects()
    p.now += FORWARD_INTERVAL_MS
    p.heartbeats.tick(p.now, beats=False)
    sent = [(names, delta.beats) for names, delta in p.sent(Delta)]
    assert 1 <= len(sent) <= HEARTBEAT_FANOUT and not p.heartbeats.forwarding
    for (name,), beats in sent:
        assert name != "n2" and beats.keys() == {"n3"}
        assert beats["n3"].beat == newest.beat and beats["n3"].age_ms == FORWARD_INTERVAL_MS, "its age keeps growing"
    pass_time(p, FORWARD_INTERVAL_MS)
    assert all("n3" not in delta.beats for _, delta in p.sent(Delta)), "each is relayed once"


# -- pings and probes --------------------------------------------------------------------------------------------------


def test_a_ping_is_answered(parts: Make) -> None:
    p = parts("n2")
    p.heartbeats.on_ping(p.open("n2"), Ping(7), p.now)
    assert p.sent(Pong) == [(("n2",), Pong(7))]


@pytest.mark.parametrize(("nonce", "later_ms", "answered"), [(ANY_ANSWER, 0, False), (ANY_ANSWER, CROSSED_MS + 1, True), (7, 0, True)])
def test_a_ping_that_crosses_our_own_needs_no_pong(parts: Make, nonce: int, later_ms: int, answered: bool) -> None:
    p = parts("n2")
    peer = p.open("n2")
    p.heartbeats.record_alive("n2", p.now, direct=True)
    pass_time(p, 2_000)
    assert p.sent(Ping) == [(("n2",), Ping(ANY_ANSWER))]
    p.heartbeats.on_ping(peer, Ping(nonce), p.now + later_ms)
    assert p.sent(Pong) == [(("n2",), Pong(nonce))] * answered


def test_a_silent_member_is_pinged_and_then_probed_through_three_others(parts: Make) -> None:
    p = parts(*(f"n{n}" for n in range(2, 8)))
    names = sorted(p.mesh.by_name)
    for name in names:
        p.open(name)
    pinged, probed, began = [], [], p.now
    for _ in range(0, SUSPECT_AFTER_MS + 500, 500):
        for name in names[1:]:
            p.heartbeats.record_alive(name, p.now, direct=True)
        p.now += 500
        p.heartbeats.tick(p.now, beats=True)
        effects = p.state.effects[:]
        pinged += [(p.now, who) for who, _ in p.sent(Ping)]
        p.state.effects = effects
        probed += p.sent(Probe)
    assert pinged[0] == (began + PING_AFTER_MS, ("n2",)) and len(probed) == 2
    for helpers, probe in probed:
        assert probe == Probe("n2") and len(set(helpers)) == PROBE_FANOUT and "n2" not in helpers
    assert [who for _, who in pinged if who != ("n2",)] == [helpers[:1] for helpers, _ in probed]


def test_a_probe_goes_to_the_member_and_its_answer_back_to_the_asker(parts: Make) -> None:
    p = parts("n2", "n3", "n4")
    asker = p.open("n2")
    p.open("n3")
    p.heartbeats.on_probe(asker, Probe("n3"), p.now)
    (((target,), ping),) = p.sent(Ping)
    assert target == "n3"
    p.now += 40
    p.heartbeats.record_alive("n3", p.now, direct=True)
    p.heartbeats.on_pong(asker, Pong(ping.nonce), p.now)
    assert p.sent(Alive) == [(("n2",), Alive("n3", 0))]
    p.heartbeats.on_pong(asker, Pong(ping.nonce), p.now)
    p.heartbeats.on_pong(asker, Pong(99), p.now)
    p.heartbeats.on_probe(asker, Probe("n4"), p.now)
    p.heartbeats.on_probe(asker, Probe("n9"), p.now)
    assert not p.effects(), "one answer to one question; who cannot be reached here is not asked"


def test_a_probe_reply_counts_once_and_only_if_recently_requested(parts: Make) -> None:
    p = parts("n2", "n3", "n4")
    for name in ("n2", "n3", "n4"):
        p.open(name)
    while p.heartbeats.failure_detector.status("n3") is PeerStatus.ONLINE:
        for name in ("n2", "n4"):
            p.heartbeats.record_alive(name, p.now, direct=True)
        pass_time(p, 500)
    third, other = p.mesh.by_name["n2"], p.mesh.by_name["n3"]
    p.heartbeats.on_alive(other, Alive("n3", 0), p.now)
    assert p.heartbeats.failure_detector.status("n3") is PeerStatus.SUSPECT, "that peer was not asked"
    p.heartbeats.on_alive(third, Alive("n3", 0), p.now + PROBE_REPLY_TIMEOUT_MS + 1)
    assert p.heartbeats.failure_detector.status("n3") is PeerStatus.SUSPECT, "too late"
    p.heartbeats.on_alive(third, Alive("n3", 0), p.now)
    assert p.heartbeats.failure_detector.status("n3") is PeerStatus.SUSPECT, "that question is answered"
    p.heartbeats.on_alive(p.mesh.by_name["n4"], Alive("n3", 10), p.now)
    assert p.heartbeats.failure_detector.status("n3") is PeerStatus.ONLINE


def test_an_unanswered_prober_reports_its_last_evidence_and_then_a_late_answer(parts: Make) -> None:
    p = parts("n2", "n3")
    asker, target = p.open("n2"), p.open("n3")
    p.heartbeats.on_probe(asker, Probe("n3"), p.now)
    ((_, ping),) = p.sent(Ping)
    assert p.heartbeats.needs_fast_tick
    pass_time(p, 1_000, step=100)
    p.heartbeats.record_alive("n3", p.now, direct=True)
    p.heartbeats.on_pong(target, Pong(ping.nonce), p.now)
    assert [alive for _, alive in p.sent(Alive)] == [Alive("n3", 300), Alive("n3", 0)]


def test_frequent_health_changes_replace_heartbeats(parts: Make) -> None:
    p = parts("n2")
    for number in range(5):
        p.health_push.on_snapshot(LocalSnapshot((Cell("multipath.map", str(number), "healthy"),)), p.now)
        pass_time(p, HEARTBEAT_MS)
    assert p.state.health.own.stream.head.beat == 5
    pass_time(p, 500)
    assert p.state.health.own.stream.head.beat == 6


def test_a_small_cluster_relays_no_heartbeats_and_has_a_short_timeout(parts: Make) -> None:
    names = [f"n{number}" for number in range(2, 12)]
    p = parts(*names)
    for name in names:
        p.open(name)
    p.heartbeats.queue_forward("n1", "")
    assert not p.heartbeats.forwarding
    for _ in range(50):
        for name in names[1:]:
            p.heartbeats.record_alive(name, p.now, direct=True)
        pass_time(p, 100, step=100)
    assert p.heartbeats.failure_detector.status("n2") is PeerStatus.OFFLINE


@pytest.mark.parametrize("ticks_first", [False, True])
def test_a_pause_of_this_process_makes_no_node_stale(parts: Make, ticks_first: bool) -> None:
    p = parts("n2", "n3")
    for name, seconds in (("n3", STALE_MS // 1_000 + 1), ("n2", 0)):
        p.open(name)
        RemoteStream(p, name).content(name)
        for _ in range(seconds):
            pass_time(p, 1_000)
            p.heartbeats.record_alive(name, p.now, direct=True)

    def freshness() -> list[Freshness]:
        for name in ("n2", "n3"):
            p.heartbeats.record_alive(name, p.now, direct=True)
        return [p.heartbeats.freshness(name, p.now) for name in ("n2", "n3")]

    assert freshness() == [Freshness.FRESH, Freshness.STALE]
    p.now += 2 * STALE_MS
    if ticks_first:
        p.heartbeats.tick(p.now, beats=True)
    assert freshness() == [Freshness.SUSPECT, Freshness.STALE]
    for _ in range((HEARTBEAT_MS + RESUME_MS) // 1_000 + 1):
        pass_time(p, 1_000)
        last = freshness()
    assert last == [Freshness.STALE, Freshness.STALE], "no heartbeat has followed"
