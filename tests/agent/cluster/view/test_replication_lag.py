"""When a node is behind, from its heartbeats alone, as for a peer without a direct connection."""

from types import SimpleNamespace

import pytest

from agent.cluster.view.replication_lag import ReplicationLag
from apply.cells.activity import Activity
from gossip.causal_stability import MemberClocks
from store.health.matrix import Freshness
from store.health.streams import Head


class Observer:
    """The parts of n1's engine and view that the rule reads. n1 has two changes, and n2 has one."""

    def __init__(self):
        self.identity = SimpleNamespace(name="n1")
        self.member = SimpleNamespace(active=True)
        self.health = SimpleNamespace(streams={})
        self.replica = SimpleNamespace(registers=SimpleNamespace(), needs_snapshot=lambda _: False)
        self.clocks = MemberClocks({b"a": 1})
        self.peer_changes = 1
        self.peer_freshness = Freshness.FRESH
        self.peer_activity = Activity.RUNNING
        self.now_ms = 0
        self.lag = ReplicationLag(self, self)
        self.commit(2)

    def node_names(self):
        return ["n2"]

    def activity(self, name):
        return self.peer_activity

    def freshness(self, name, now_ms):
        return self.peer_freshness

    def clock_of(self, name):
        return self.clocks.clock_of(b"n2")

    def commit(self, changes):
        self.clocks.advance({b"a": changes})
        self.replica.registers.clock = self.clocks.own

    def run(self, seconds, *, beats=True):
        """Let time pass, and return whether n2 is behind then."""
        for _ in range(seconds // 10):
            self.now_ms += 10_000
            if beats:
                tag = MemberClocks({b"a": self.peer_changes}).tag
                self.clocks.record_tag(b"n2", tag)
                self.health.streams["n2"] = SimpleNamespace(head=Head(b"n2", 1, 1, self.now_ms, tag))
            self.lag.update(self.now_ms)
        return self.lag.is_behind("n2")


@pytest.fixture
def observer():
    """Return an observer that has seen n2 lack a change for 50 seconds."""
    observer = Observer()
    assert not observer.run(60)
    return observer


def test_a_node_is_behind_from_one_minute_until_it_makes_progress(observer):
    assert observer.run(10)
    observer.peer_changes = 2
    assert not observer.run(10) and not observer.run(100)


def test_further_changes_do_not_hide_a_stalled_node(observer):
    for changes in range(3, 50):
        observer.commit(changes)
        assert observer.run(10)


@pytest.mark.parametrize("distance", [1, 30])
def test_a_stream_of_changes_raises_nothing(observer, distance):
    for changes in range(2, 80):
        observer.peer_changes = changes
        observer.commit(changes + distance)
        assert not observer.run(20)


def test_a_peer_that_has_overtaken_a_stalled_observer_is_not_behind(observer):
    observer.peer_changes = 3
    assert not observer.run(200)


def test_a_pause_of_the_observer_does_not_count(observer):
    observer.now_ms += 300_000
    assert not observer.run(60) and observer.run(10)


def test_the_verdict_needs_a_new_heartbeat(observer):
    assert not observer.run(10, beats=False)


def test_silence_restarts_the_minute_but_ends_no_verdict(observer):
    for was_behind in (False, True):
        observer.peer_freshness = Freshness.OFFLINE
        observer.run(100, beats=False)
        observer.peer_freshness = Freshness.FRESH
        assert observer.run(60) is was_behind and observer.run(10)


def test_receiving_a_snapshot_is_progress(observer):
    observer.replica.needs_snapshot = lambda _: True
    observer.peer_activity = Activity.RECEIVING_SNAPSHOT
    assert not observer.run(400)
    observer.peer_activity = Activity.RUNNING
    assert not observer.run(60) and observer.run(10)


def test_a_former_member_blames_no_peer(observer):
    observer.member.active = False
    assert not observer.run(100)
