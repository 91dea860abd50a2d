"""The reasons for failed connections, as real libzmq shows them on loopback."""

import asyncio
import errno
import socket
from contextlib import ExitStack, closing

import pytest

from gossip.wire import attempts, link
from gossip.wire.addresses import TcpEndpoint
from gossip.wire.attempts import Attempts
from gossip.wire.failures import Connected, ConnectionFailure, FailureReason
from gossip.wire.keys import NodeKeys
from gossip.wire.resolver import Resolver
from gossip.wire.transport import PeerUp
from gossip.wire.zeromq import ZeroMQTransport
from scripts.cluster.ports import free_ports
from tests.support.name_server import NameServer
from tests.support.waiting import until

pytestmark = pytest.mark.anyio
PEER = NodeKeys.generate()
TARGET = TcpEndpoint("127.0.0.1", 7946)


class Caller:
    """A transport that connects to `PEER` at `port`, with its events and its reports of failures."""

    def __init__(self, stack):
        self.stack = stack
        self.events = []
        self.reports = []
        [self.port] = free_ports(1)
        self.transport = ZeroMQTransport(
            NodeKeys.generate(), "tcp://127.0.0.1:0", bool, self.events.append, on_failure=lambda _, failure: self.reports.append(failure)
        )
        stack.callback(self.transport.close)

    def start_peer(self, keys=PEER, *, admits=True):
        return self.stack.enter_context(closing(ZeroMQTransport(keys, f"tcp://127.0.0.1:{self.port}", lambda _: admits, lambda _: None)))

    def connect(self, host="127.0.0.1"):
        self.transport.add_peer(PEER.mesh_public, f"tcp://{host}:{self.port}")

    async def failure(self):
        await until("the attempt is reported", lambda: self.reports and self.reports[-1], seconds=20)
        return self.reports[-1]

    async def connected(self, times=1):
        await until("the peer is connected", lambda: self.events.count(PeerUp(PEER.mesh_public)) == times, seconds=20)


@pytest.fixture
async def caller():
    with ExitStack() as stack:
        yield Caller(stack)


async def test_a_closed_port_is_refused_until_the_peer_starts(caller):
    caller.connect()
    assert (await caller.failure()).reason is FailureReason.REFUSED
    caller.start_peer()
    await caller.connected()
    assert list(map(type, caller.reports)) == [ConnectionFailure, Connected]


async def test_dropped_packets_are_no_answer_without_a_probe(caller, monkeypatch):
    monkeypatch.setattr(link, "CONNECT_TIMEOUT_MS", 300)
    monkeypatch.setattr(link, "NO_ANSWER_SECONDS", 0.05)
    address = ("127.0.0.1", caller.port)
    with socket.create_server(address, backlog=0), socket.create_connection(address):  # a full backlog drops each further SYN
        caller.connect()
        assert await caller.failure() == ConnectionFailure(FailureReason.NO_ANSWER, f"tcp://127.0.0.1:{caller.port}")


async def test_a_node_of_another_cluster_fails_the_handshake_whatever_the_other_addresses_do(caller, monkeypatch):
    NameServer(monkeypatch, {"n2.example": ["127.0.0.2", "127.0.0.1", "127.0.0.3"]})
    caller.start_peer(NodeKeys.generate())
    caller.connect("n2.example")
    failure = await caller.failure()
    assert (failure.reason, failure.address) == (FailureReason.HANDSHAKE_FAILED, "127.0.0.1")


async def test_another_program_fails_the_handshake_and_the_peer_is_found_afterwards(caller):
    with socket.create_server(("127.0.0.1", caller.port)) as server:
        server.setblocking(False)
        caller.connect()
        connection, _ = await asyncio.get_running_loop().sock_accept(server)
        with connection:
            connection.send(b"SSH-2.0-other\r\n")
            assert (await caller.failure()).reason is FailureReason.HANDSHAKE_FAILED
    caller.start_peer()
    await caller.connected()


async def test_a_peer_that_does_not_know_this_node_rejects_it(caller):
    caller.start_peer(admits=False)
    caller.connect()
    assert (await caller.failure()).reason is FailureReason.HANDSHAKE_REJECTED


async def test_a_frozen_peer_lets_the_handshake_time_out(caller, monkeypatch):
    monkeypatch.setattr(link, "MESH_HANDSHAKE_SECONDS", 0.3)
    with socket.create_server(("127.0.0.1", caller.port)):
        caller.connect()
        await until(
            "the attempt is reported", lambda: FailureReason.HANDSHAKE_TIMEOUT in [failure.reason for failure in caller.reports], seconds=20
        )


async def test_a_name_is_unresolved_only_until_one_of_its_addresses_has_worked(caller, monkeypatch):
    names = NameServer(monkeypatch, {})
    peer = caller.start_peer()
    caller.connect("n2.example")
    assert (await caller.failure()).reason is FailureReason.UNRESOLVED
    names.addresses["n2.example"] = ["127.0.0.2", "127.0.0.1"]
    await caller.connected()
    assert list(map(type, caller.reports)) == [ConnectionFailure, Connected]
    names.addresses.clear()
    peer.close()
    await until("the attempt is reported", lambda: caller.reports[-1] and caller.reports[-1].lookup_error, seconds=20)
    assert (caller.reports[-1].reason, caller.reports[-1].address) == (FailureReason.REFUSED, "127.0.0.1")
    caller.start_peer()
    await caller.connected(2)
    assert caller.reports[-1].lookup_error


def fail_quickly(outcomes):
    outcomes.failed(TARGET, None)
    outcomes.end_round(Resolver(TARGET))


@pytest.fixture
def probe_errors(monkeypatch):
    """Return the list from which each probe takes its result."""
    errors = []

    async def connect_error(_target):
        return errors.pop(0)

    monkeypatch.setattr(attempts, "connect_error", connect_error)
    return errors


async def test_probes_are_limited_and_claim_only_what_they_saw(probe_errors, monkeypatch):
    probe_errors += [errno.ECONNREFUSED, errno.ENETUNREACH, errno.EMFILE]
    reports = []
    outcomes = Attempts(lambda failure: reports.append(failure and failure.reason))
    for _ in range(3):
        fail_quickly(outcomes)
        await asyncio.sleep(0)
    assert reports == [FailureReason.REFUSED]
    monkeypatch.setattr(attempts, "PROBE_INTERVAL_SECONDS", 0)
    for _ in range(2):
        fail_quickly(outcomes)
        await asyncio.sleep(0)
    assert reports == [FailureReason.REFUSED, FailureReason.NO_ANSWER, None]


async def test_neither_an_old_reason_nor_a_late_probe_outlives_a_newer_outcome(probe_errors):
    probe_errors.append(errno.ECONNREFUSED)
    reports = []
    outcomes = Attempts(reports.append)
    outcomes.failed(TARGET, FailureReason.HANDSHAKE_FAILED)
    outcomes.end_round(Resolver(TARGET))
    fail_quickly(outcomes)
    assert reports[1:] == [None]
    outcomes.succeeded(Resolver(TARGET), TARGET)
    await asyncio.sleep(0)
    assert reports[2:] == [Connected(str(TARGET))]


@pytest.mark.parametrize(("seconds", "was_closed", "has_stalled"), [(7, False, True), (1, False, False), (7, True, False)])
async def test_a_restart_or_a_short_connection_is_no_stall(probe_errors, seconds, was_closed, has_stalled):
    reports = []
    outcomes = Attempts(reports.append)
    outcomes.lost(seconds)
    if was_closed:
        fail_quickly(outcomes)
    outcomes.succeeded(Resolver(TARGET), TARGET)
    assert reports == [Connected(str(TARGET), follows_stall=has_stalled)]


async def test_a_probes_error_outlasts_timeouts_until_the_next_probe_is_due(monkeypatch):
    async def no_route(_):
        return errno.EHOSTUNREACH

    def fail(reason):
        outcomes.failed(TARGET, reason)
        outcomes.end_round(Resolver(TARGET))

    monkeypatch.setattr(attempts, "connect_error", no_route)
    reports = []
    outcomes = Attempts(reports.append)
    fail(None)
    await until("the attempt is reported", lambda: reports, seconds=20)
    fail(FailureReason.NO_ANSWER)
    assert reports[-1].error == "No route to host"
    monkeypatch.setattr(attempts, "PROBE_INTERVAL_SECONDS", 0)
    fail(FailureReason.NO_ANSWER)
    assert not reports[-1].error
