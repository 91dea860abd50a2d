"""When a connected peer counts as silent, and which changes of a reason are logged."""

import logging

import pytest

from gossip.connection_failures import ConnectionFailures
from gossip.peers.failure_detector import PeerStatus
from gossip.peers.peer import Peer
from gossip.wire.failures import Connected, ConnectionFailure, FailureReason


class Observer:
    """A node with one connected peer, in virtual time."""

    def __init__(self):
        self.failures = ConnectionFailures()
        self.peer = Peer("key", "n2", "tcp://192.0.2.2:7946", "n2", b"", up=True, hello=object())
        self.now_ms = 0
        self.connect()

    def connect(self, **details):
        self.failures.record("key", Connected(self.peer.endpoint, **details), self.now_ms)

    def record(self, reason):
        self.failures.record("key", reason and ConnectionFailure(reason, self.peer.endpoint), self.now_ms)

    def after(self, seconds, status=PeerStatus.ONLINE, *, receives=False):
        """Let time pass, and return the reason."""
        for _ in range(seconds):
            self.now_ms += 1000
            if receives:
                self.peer.received_ms = self.now_ms
            self.failures.update({"key": self.peer}, lambda _: status, self.now_ms)
        failure = self.failures.by_node.get("n2")
        return failure and failure.reason


def test_a_quiet_peer_that_others_vouch_for_is_silent_only_after_a_long_time():
    node = Observer()
    assert node.after(20) is None
    assert node.after(100) is FailureReason.SILENT
    assert node.after(1, receives=True) is None


def test_a_silence_at_a_remembered_address_includes_the_failed_lookup():
    node = Observer()
    node.record(FailureReason.REFUSED)
    node.connect(lookup_error="no answer in time")
    assert node.after(5, PeerStatus.OFFLINE) is FailureReason.SILENT
    assert node.failures.by_node["n2"].lookup_error == "no answer in time"


def test_a_pause_of_this_process_is_no_silence_of_the_peer():
    node = Observer()
    node.now_ms += 60_000
    assert node.after(1) is None


@pytest.mark.parametrize(("field", "value"), [("up", False), ("guest", True), ("contested", True), ("last_alarm", "another version")])
def test_silence_is_claimed_only_of_a_connected_peer_that_should_send(field, value):
    node = Observer()
    setattr(node.peer, field, value)
    assert {node.after(1, PeerStatus.OFFLINE) for _ in range(30)} == {None}


def test_a_silence_outlasts_a_reconnection_but_not_the_connection():
    node = Observer()
    node.peer.hello = None
    assert node.after(5) is FailureReason.SILENT
    node.peer.up = False
    assert node.after(1) is FailureReason.SILENT
    assert node.after(5) is None


def test_repeated_silence_remains_between_the_silences_and_then_ends():
    node = Observer()
    reasons = [(node.after(6, PeerStatus.SUSPECT), node.after(1, receives=True)) for _ in range(3)]
    assert reasons == [("silent", None), ("silent", None), ("repeated-silence", "repeated-silence")]
    assert node.after(30, receives=True) is None


@pytest.mark.parametrize(("gap", "expected"), [(7, FailureReason.REPEATED_SILENCE), (40, None)])
def test_stalled_connections_count_although_the_peers_messages_arrive(gap, expected):
    node = Observer()
    for _ in range(3):
        assert node.after(gap, receives=True) is None
        node.connect(follows_stall=True)
    assert node.after(1, receives=True) is expected


def test_each_change_is_logged_once(caplog):
    caplog.set_level(logging.INFO, "gossip")
    node = Observer()
    node.after(5, receives=True)
    node.peer.up = False
    for reason in (FailureReason.REFUSED, None, FailureReason.REFUSED, FailureReason.NO_ANSWER, None):
        node.record(reason)
        assert node.after(5, PeerStatus.OFFLINE) is reason
    node.peer.up = True
    node.after(5, receives=True)
    lines = [(record.message, record.fields.get("reason")) for record in caplog.records]
    assert lines == [("connection failed", "refused"), ("connection failed", "no-answer"), ("connection restored", None)]


def test_the_brief_rejection_by_a_starting_agent_is_no_failure():
    node = Observer()
    node.peer.up = False
    node.after(60)
    node.record(FailureReason.HANDSHAKE_REJECTED)
    assert node.after(4) is None
    assert node.after(1) is FailureReason.HANDSHAKE_REJECTED
