"""The ZeroMQ transport over real loopback sockets: authentication, dropped messages, failure detection and resource limits."""

import asyncio
import gc
import itertools
import os
import resource
import signal
import socket
import sys
import textwrap
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
import zmq

from gossip.wire import link, listener_limits, sockets, zeromq
from gossip.wire.keys import NodeKeys
from gossip.wire.link import MESH_ZAP_DOMAIN
from gossip.wire.sockets import check_file_limit
from gossip.wire.transport import MessageReceived, PeerDown, PeerUp, Transport, TransportEvent
from gossip.wire.zeromq import ZeroMQTransport
from scripts.cluster.namespaces import why_not
from scripts.cluster.patience import patient
from scripts.cluster.ports import free_ports
from store.errors import UnavailableError, UsageError
from store.limits import limit
from tests.support.waiting import until

pytestmark = pytest.mark.anyio
ANY_PORT = "tcp://127.0.0.1:0"


class Node:
    """One transport and the events that it received."""

    def __init__(self, listen: str = ANY_PORT, keys: NodeKeys | None = None) -> None:
        self.keys = keys or NodeKeys.generate()
        self.events: list[TransportEvent] = []
        self.allowed: set[str] = set()
        self.on_key_refused: list[str] = []
        self.transport = ZeroMQTransport(
            self.keys, listen, lambda key: key in self.allowed, self.events.append, on_refused=self.on_key_refused.append
        )

    @property
    def key(self) -> str:
        return self.keys.mesh_public

    @property
    def bodies(self) -> list[bytes]:
        return [event.body for event in self.events if isinstance(event, MessageReceived)]

    def count(self, event: TransportEvent) -> int:
        return self.events.count(event)

    def meet(self, other: "Node") -> None:
        """Allow the other node and connect to it."""
        self.allowed.add(other.key)
        self.transport.add_peer(other.key, other.transport.endpoint)

    def send(self, other: "Node", body: bytes) -> bool:
        return self.transport.send(other.key, (b"header", body))


@contextmanager
def nodes(count: int) -> Iterator[list[Node]]:
    made = [Node() for _ in range(count)]
    try:
        yield made
    finally:
        for node in made:
            node.transport.close()


async def connected(a: Node, b: Node) -> None:
    a.meet(b)
    b.meet(a)
    await until("the peer is connected", lambda: PeerUp(b.key) in a.events and PeerUp(a.key) in b.events)


@contextmanager
def raw_client(node: Node, keys: NodeKeys, **options: object) -> Iterator[zmq.Socket[bytes]]:
    """Yield a plain DEALER socket with its own key, which the test drives directly."""
    context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
    dealer = context.socket(zmq.DEALER)
    dealer.linger = 0
    dealer.curve_serverkey = node.key.encode()
    dealer.curve_publickey = keys.mesh_public.encode()
    dealer.curve_secretkey = keys.mesh_secret.encode()
    dealer.zap_domain = MESH_ZAP_DOMAIN.encode()
    for name, value in options.items():
        setattr(dealer, name, value)
    dealer.connect(node.transport.endpoint)
    try:
        yield dealer
    finally:
        context.destroy(linger=0)


def resident_bytes() -> int:
    return int(Path("/proc/self/statm").read_text().split()[1]) * resource.getpagesize()


def open_files() -> int:
    return len(list(Path("/proc/self/fd").iterdir()))


async def test_messages_go_both_ways_under_the_senders_key() -> None:
    with nodes(2) as (a, b):
        port: Transport = a.transport
        assert port is a.transport
        assert not a.transport.endpoint.endswith(":0")
        await connected(a, b)
        assert a.send(b, b"from a")
        assert b.send(a, b"from b")
        await until("the data arrives", lambda: bool(a.bodies) and bool(b.bodies))
        assert b.events[-1] == MessageReceived(a.key, b"header", b"from a")
        assert a.events[-1] == MessageReceived(b.key, b"header", b"from b")
        assert (a.transport.counters.sent, a.transport.counters.bytes_sent) == (1, len(b"headerfrom a"))
        assert (b.transport.counters.received, b.transport.counters.bytes_received) == (1, len(b"headerfrom a"))


async def test_the_first_send_from_within_peer_up_is_accepted() -> None:
    with nodes(2) as (a, b):
        taken: list[bool] = []
        a.transport.close()
        a.transport = ZeroMQTransport(a.keys, ANY_PORT, lambda _key: True, lambda event: taken.append(a.send(b, b"hello")))
        b.allowed.add(a.key)
        a.transport.add_peer(b.key, b.transport.endpoint)
        await until("the data arrives", lambda: b.bodies == [b"hello"])
        assert taken == [True]


async def test_many_messages_keep_their_order_past_every_buffer_and_batch() -> None:
    with nodes(2) as (a, b):
        await connected(a, b)
        wanted = [number.to_bytes(4, "big") * 500 for number in range(800)]
        for body in wanted:
            await until("the message is queued", lambda body=body: a.send(b, body))  # type: ignore[misc]
        await until("the data arrives", lambda: len(b.bodies) == len(wanted))
        assert b.bodies == wanted


async def test_a_flood_does_not_starve_the_event_loop() -> None:
    with nodes(2) as (a, b):
        taken = 0
        a.transport.close()

        def work(event: TransportEvent) -> None:
            nonlocal taken
            if isinstance(event, MessageReceived):
                taken += 1
                end = time.monotonic() + 0.001
                while time.monotonic() < end:
                    pass

        a.transport = ZeroMQTransport(a.keys, ANY_PORT, lambda _key: True, work)
        a.meet(b)
        b.meet(a)
        await until("the peer is connected", lambda: PeerUp(a.key) in b.events)
        sent, turns = 0, [0]
        while taken < 600:
            while sent < 600 and b.send(a, bytes(100)):
                sent += 1
            await asyncio.sleep(0)
            turns.append(taken)
        assert max(after - before for before, after in itertools.pairwise(turns)) <= 20


async def test_send_returns_false_for_an_unknown_or_unconnected_peer() -> None:
    with nodes(2) as (a, b):
        assert not a.send(b, b"x")
        a.transport.add_peer(b.key, b.transport.endpoint)
        assert not a.send(b, b"x")


async def test_a_frame_that_no_peer_accepts_is_an_error_of_the_sender() -> None:
    with nodes(2) as (a, b):
        await connected(a, b)
        with pytest.raises(ValueError, match="frame"):
            a.send(b, bytes(limit("frame_bytes") + 1))
        assert a.send(b, bytes(limit("frame_bytes")))
        await until("the data arrives", lambda: [len(body) for body in b.bodies] == [limit("frame_bytes")])


async def test_an_unknown_key_is_refused_and_gets_in_once_it_is_allowed() -> None:
    with nodes(2) as (a, b):
        a.transport.add_peer(b.key, b.transport.endpoint)
        await until("the handshakes are refused", lambda: b.transport.counters.refused >= 3)
        assert a.events == [PeerDown(b.key)]
        assert set(b.on_key_refused) == {a.key} and len(b.on_key_refused) == b.transport.counters.refused
        b.allowed.add(a.key)
        await until("the peer is connected", lambda: PeerUp(b.key) in a.events)
        assert a.send(b, b"in")
        await until("the data arrives", lambda: b.bodies == [b"in"])


async def test_a_revoked_member_is_ignored_and_disconnected() -> None:
    with nodes(2) as (a, b):
        await connected(a, b)
        b.allowed.discard(a.key)
        assert a.send(b, b"too late")
        await until("the peer is disconnected", lambda: PeerDown(b.key) in a.events)
        assert b.bodies == []
        assert b.transport.counters.refused >= 1 and a.key in b.on_key_refused
        await until("the handshakes are refused", lambda: b.transport.counters.refused >= 3)
        assert a.count(PeerUp(b.key)) == 1


async def test_a_removed_peer_is_ignored_until_it_is_added_again() -> None:
    with nodes(3) as (a, b, c):
        await connected(a, b)
        await connected(c, b)
        b.transport.remove_peer(a.key)
        assert a.send(b, b"unheard")
        assert c.send(b, b"heard")
        await until("the message arrives and the peer is disconnected", lambda: b.bodies == [b"heard"] and PeerDown(b.key) in a.events)
        assert not b.send(a, b"x")
        b.meet(a)
        await until("the peer is connected again", lambda: a.count(PeerUp(b.key)) == 2)
        assert a.send(b, b"again")
        await until("the data arrives", lambda: b.bodies == [b"heard", b"again"])
        b.transport.remove_peer("nobody")


@pytest.mark.parametrize("frames", [[b"one"], [b"", b"", b""], [b"x"] * 20_000, [b""]])
async def test_anything_but_two_frames_is_dropped_and_counted(frames: list[bytes]) -> None:
    with nodes(1) as (node,):
        keys = NodeKeys.generate()
        node.allowed.add(keys.mesh_public)
        with raw_client(node, keys) as dealer:
            dealer.send_multipart(frames)
            dealer.send_multipart([b"good", b"one"])
            await until("the data arrives", lambda: node.events == [MessageReceived(keys.mesh_public, b"good", b"one")])
            assert node.transport.counters.dropped_bad_frames == 1


async def test_an_oversized_frame_ends_the_connection_and_nothing_else() -> None:
    with nodes(2) as (a, b):
        await connected(a, b)
        keys = NodeKeys.generate()
        a.allowed.add(keys.mesh_public)
        with raw_client(a, keys) as dealer:
            monitor = dealer.get_monitor_socket(zmq.EVENT_DISCONNECTED)
            dealer.send_multipart([b"header", bytes(limit("frame_bytes") + 1)])
            await until("the monitor has an event", lambda: bool(monitor.poll(0)))
            dealer.disable_monitor()
        assert a.bodies == []
        assert b.send(a, b"still here")
        await until("the data arrives", lambda: a.bodies == [b"still here"])


async def test_identity_is_the_key_and_not_the_routing_id_that_a_client_chooses() -> None:
    with nodes(1) as (node,):
        first, second = NodeKeys.generate(), NodeKeys.generate()
        node.allowed |= {first.mesh_public, second.mesh_public}
        with raw_client(node, first, routing_id=b"same") as dealer:
            dealer.send_multipart([b"h", b"1"])
            await until("the data arrives", lambda: node.bodies == [b"1"])
        with raw_client(node, second, routing_id=b"same") as dealer:
            for attempt in range(100):
                dealer.send_multipart([b"h", b"2"])
                if node.bodies[1:]:
                    break
                await asyncio.sleep(0.01 * min(attempt, 5))
            await until("the data arrives", lambda: b"2" in node.bodies)
        assert {(event.key, event.body) for event in node.events if isinstance(event, MessageReceived)} == {
            (first.mesh_public, b"1"),
            (second.mesh_public, b"2"),
        }


ZMTP_NULL_GREETING = b"\xff" + bytes(8) + b"\x7f\x03\x00NULL" + bytes(16) + b"\x00" + bytes(31)


@pytest.mark.parametrize(
    "garbage",
    [bytes(10_000), b"GET / HTTP/1.1\r\nHost: x\r\n\r\n", b"\xff" * 4096, ZMTP_NULL_GREETING + b"\x04\x19\x05READY", os.urandom(100_000)],
    ids=["zeros", "http", "ones", "zmtp-null", "noise"],
)
async def test_a_stranger_who_writes_garbage_is_cut_off(garbage: bytes) -> None:
    with nodes(2) as (a, b):
        await connected(a, b)
        host, port = a.transport.endpoint.removeprefix("tcp://").split(":")
        reader, writer = await asyncio.open_connection(host, int(port))
        writer.write(garbage)
        async with asyncio.timeout(patient(10)):
            try:
                await writer.drain()
                while await reader.read(4096):
                    pass
            except ConnectionError:
                pass
        writer.close()
        assert b.send(a, b"still here")
        await until("the data arrives", lambda: a.bodies == [b"still here"])
        assert a.count(PeerDown(b.key)) == 0


async def test_a_client_without_curve_is_ignored() -> None:
    with nodes(1) as (node,):
        context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        dealer = context.socket(zmq.DEALER)
        monitor = dealer.get_monitor_socket(zmq.EVENT_DISCONNECTED | zmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL)
        dealer.connect(node.transport.endpoint)
        dealer.send_multipart([b"header", b"body"])
        await until("the monitor has an event", lambda: bool(monitor.poll(0)))
        dealer.disable_monitor()
        context.destroy(linger=0)
        assert node.events == []


@pytest.mark.slow
async def test_hundreds_of_strangers_leave_nothing_behind() -> None:
    with nodes(1) as (node,):

        async def knock(times: int) -> None:
            context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
            before = node.transport.counters.refused
            dealers = [context.socket(zmq.DEALER) for _ in range(times)]
            for dealer in dealers:
                dealer.curve_serverkey = node.key.encode()
                dealer.curve_publickey, dealer.curve_secretkey = zmq.curve_keypair()
                dealer.connect(node.transport.endpoint)
            await until("the handshakes are refused", lambda: node.transport.counters.refused == before + times)
            context.destroy(linger=0)

        for _ in range(4):  # the allocators reach their working size
            await knock(100)
        await until("all connections are closed", lambda: node.transport.connections == 0)
        gc.collect()
        files, grown = open_files(), []
        while len(grown) < 4:  # what every stranger left would be left in each round; what allocators keep comes once
            memory = resident_bytes()
            for _ in range(6):
                await knock(100)
            await until("all connections are closed", lambda: node.transport.connections == 0 and open_files() <= files)
            gc.collect()
            grown.append(resident_bytes() - memory)
            if grown[-1] < 3 * 1024 * 1024:
                break
        assert grown[-1] < 3 * 1024 * 1024, grown
        assert node.events == []


async def test_a_flood_of_connections_is_shut_and_members_stay_connected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(zeromq, "SPARE_CONNECTIONS", 10)
    with nodes(2) as (a, b):
        await connected(a, b)
        assert b.send(a, b"hello")
        await until("the data arrives", lambda: a.bodies == [b"hello"])
        a.events.clear()
        host, port = a.transport.endpoint.removeprefix("tcp://").split(":")
        flood = [socket.create_connection((host, int(port))) for _ in range(60)]
        try:
            await until("the surplus connections are closed", lambda: 0 < a.transport.connections <= 2 + 10)
            assert b.send(a, b"still here")
            await until("the data arrives", lambda: a.bodies == [b"still here"])
            assert (a.count(PeerDown(b.key)), b.count(PeerDown(a.key))) == (0, 0)
        finally:
            for connection in flood:
                connection.close()
        await until("the connections are counted", lambda: a.transport.connections == 1)


PEER_PROGRAM = textwrap.dedent(
    """
    import asyncio, sys
    from gossip.wire.keys import NodeKeys
    from gossip.wire.zeromq import ZeroMQTransport

    async def main():
        keys = NodeKeys.generate()
        transport = ZeroMQTransport(keys, "tcp://127.0.0.1:0", lambda key: True, lambda event: None)
        print(keys.mesh_public, transport.endpoint, flush=True)
        await asyncio.Event().wait()

    asyncio.run(main())
    """
)


async def test_a_killed_peer_is_detected_immediately() -> None:
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-c", PEER_PROGRAM, stdout=asyncio.subprocess.PIPE, cwd=Path(__file__).parents[3]
    )
    assert process.stdout is not None
    try:
        async with asyncio.timeout(patient(20)):
            key, endpoint = (await process.stdout.readline()).decode().split()
        with nodes(1) as (node,):
            node.transport.add_peer(key, endpoint)
            await until("the peer is connected", lambda: PeerUp(key) in node.events)
            os.kill(process.pid, signal.SIGKILL)
            await until("the peer is disconnected", lambda: PeerDown(key) in node.events, seconds=1.0)
            assert not node.transport.send(key, (b"", b""))
    finally:
        if process.returncode is None:
            process.kill()
        await process.wait()


async def test_a_stopped_peer_that_reads_nothing_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sockets, "TCP_USER_TIMEOUT_MS", 500)
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-c", PEER_PROGRAM, stdout=asyncio.subprocess.PIPE, cwd=Path(__file__).parents[3]
    )
    assert process.stdout is not None
    try:
        async with asyncio.timeout(patient(20)):
            key, endpoint = (await process.stdout.readline()).decode().split()
        with nodes(1) as (node,):
            node.transport.add_peer(key, endpoint)
            await until("the peer is connected", lambda: PeerUp(key) in node.events)
            process.send_signal(signal.SIGSTOP)  # its kernel takes what it has room for, and answers for as long as it exists
            while PeerDown(key) not in node.events:
                async with asyncio.timeout(patient(10)):
                    while node.transport.send(key, (b"header", bytes(200_000))):
                        await asyncio.sleep(0)
                    await asyncio.sleep(0.01)
            process.send_signal(signal.SIGCONT)
            await until("the peer is connected again", lambda: node.count(PeerUp(key)) == 2)
    finally:
        process.kill()
        await process.wait()


def connection_options() -> list[tuple[int, ...]]:
    """Return the keepalive and timeout options of each TCP connection of this process."""
    found = []
    for entry in Path("/proc/self/fd").iterdir():
        if not (entry.is_symlink() and str(entry.readlink()).startswith("socket:")):
            continue
        with socket.socket(fileno=os.dup(int(entry.name))) as one:
            if one.family == socket.AF_INET and not one.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
                names = (socket.TCP_USER_TIMEOUT, socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT)
                alive = one.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
                found.append((alive, *(one.getsockopt(socket.IPPROTO_TCP, name) for name in names)))
    return found


async def test_tcp_keepalive_is_enabled_at_both_ends() -> None:
    gc.collect()
    before = len(connection_options())
    with nodes(2) as (a, b):
        await connected(a, b)
        assert len(connection_options()) == before + 6, "four ends, and the guards' copies of two"
        assert connection_options().count((1, 6000, 5, 2, 3)) == 6


CUT_PROGRAM = textwrap.dedent(
    """
    import asyncio, subprocess, sys, time
    from gossip.wire.keys import NodeKeys
    from gossip.wire.transport import PeerDown, PeerUp
    from gossip.wire.zeromq import ZeroMQTransport

    RULES = "add table inet cut; add chain inet cut from { type filter hook input priority 0; policy drop; }"

    async def main(talks):
        keys = [NodeKeys.generate() for _ in range(2)]
        events = []
        ends = [ZeroMQTransport(key, "tcp://127.0.0.1:0", lambda _key: True, events.append) for key in keys]
        there = keys[1].mesh_public
        ends[0].add_peer(there, ends[1].endpoint)
        while PeerUp(there) not in events:
            await asyncio.sleep(0.01)
        subprocess.run(["nft", RULES], check=True)
        began = time.monotonic()
        noticed = [None, None]
        while None in noticed:
            if talks:
                ends[0].send(there, (b"are you", b"there?"))
            await asyncio.sleep(0.1)
            for end, gone in enumerate((PeerDown(there) in events, ends[1].connections == 0)):
                if gone and noticed[end] is None:
                    noticed[end] = time.monotonic() - began
        print(*noticed)

    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    asyncio.run(main(sys.argv[1] == "talks"))
    """
)


@pytest.mark.slow
@pytest.mark.netns
@pytest.mark.parametrize("talks", ["talks", "silent"])
async def test_a_connection_that_carries_nothing_any_more_is_found_dead_at_both_ends(talks: str) -> None:
    if reason := why_not():
        if os.environ.get("PATHMESH_REQUIRE_NETNS"):
            pytest.fail(reason)
        pytest.skip(reason)
    command = ("unshare", "--net", sys.executable, "-c", CUT_PROGRAM, talks)
    process = await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.PIPE, cwd=Path(__file__).parents[3])
    try:
        async with asyncio.timeout(patient(30)):
            output, _ = await process.communicate()
    finally:
        if process.returncode is None:
            process.kill()
            await process.wait()
    sender, receiver = map(float, output.split())
    assert sender > 4 and receiver > 4, (sender, receiver)


STALLED_PROGRAM = textwrap.dedent(
    """
    import asyncio, sys, time
    from gossip.wire.keys import NodeKeys
    from gossip.wire.transport import MessageReceived
    from gossip.wire.zeromq import ZeroMQTransport

    async def main():
        keys = NodeKeys.generate()
        done = asyncio.Event()
        taken = []

        def sink(event):
            if not isinstance(event, MessageReceived):
                return
            taken.append(event.body)
            if event.body == b"stall":
                print("stalled", flush=True)
                time.sleep(float(sys.stdin.readline()))
            if event.body == b"last":
                done.set()

        transport = ZeroMQTransport(keys, "tcp://127.0.0.1:0", lambda key: True, sink)
        print(keys.mesh_public, transport.endpoint, flush=True)
        await done.wait()
        await asyncio.sleep(0.5)
        print(len(taken))

    asyncio.run(main())
    """
)


@pytest.mark.slow
@pytest.mark.parametrize(("ping_ms", "stall_seconds"), [(0, 4.5), (50, 0.5)], ids=["a peer", "a peer that pings"])
async def test_a_node_that_was_paused_and_then_stalls_survives_that_a_peer_has_hung_up(ping_ms: int, stall_seconds: float) -> None:
    # With a queue that gets full, libzmq 4.3.5 aborts here: for the peer's ZMTP PING, or for its own, which would be due every 2 s.
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-c",
        STALLED_PROGRAM,
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        cwd=Path(__file__).parents[3],
    )
    assert process.stdin is not None and process.stdout is not None
    context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
    try:
        async with asyncio.timeout(patient(30)):
            key, endpoint = (await process.stdout.readline()).decode().split()
            dealer = context.socket(zmq.DEALER)
            dealer.linger = 0
            dealer.heartbeat_ivl, dealer.heartbeat_timeout = ping_ms, 60_000
            dealer.curve_serverkey, dealer.zap_domain = key.encode(), MESH_ZAP_DOMAIN.encode()
            dealer.curve_publickey, dealer.curve_secretkey = zmq.curve_keypair()
            dealer.connect(endpoint)
            dealer.send_multipart([b"header", b"stall"])
            assert await process.stdout.readline() == b"stalled\n"
            process.send_signal(signal.SIGSTOP)
            for _ in range(60):
                dealer.send_multipart([b"header", b"more"])
                await asyncio.sleep(0.03)
            dealer.send_multipart([b"header", b"last"])
            await asyncio.sleep(0.1)
            context.destroy(linger=0)
            process.stdin.write(b"%f\n" % stall_seconds)
            process.send_signal(signal.SIGCONT)
            output, _ = await process.communicate()
        assert (process.returncode, output) == (0, b"62\n")
    finally:
        context.destroy(linger=0)
        if process.returncode is None:
            process.kill()
            await process.wait()


ANSWERED_PROGRAM = textwrap.dedent(
    """
    import asyncio, sys
    from gossip.wire.keys import NodeKeys
    from gossip.wire.transport import PeerUp
    from gossip.wire.zeromq import ZeroMQTransport

    async def main(key, endpoint):
        up = asyncio.Event()
        transport = ZeroMQTransport(NodeKeys.generate(), "tcp://127.0.0.1:0", lambda key: True, lambda event: up.set())
        transport.add_peer(key, endpoint)
        await up.wait()
        assert transport.send(key, (b"header", b"body"))
        await asyncio.to_thread(sys.stdin.readline)
        for _ in range(100):
            transport.send(key, (b"header", b"body"))
            await asyncio.sleep(0.01)
        transport.close()

    asyncio.run(main(*sys.argv[1:]))
    """
)


@pytest.mark.slow
@pytest.mark.parametrize("ping_ms", [0, 50])
async def test_a_node_survives_a_peer_that_answers_and_hangs_up(ping_ms: int) -> None:
    keys = NodeKeys.generate()
    context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
    router = context.socket(zmq.ROUTER)
    router.linger = 0
    router.heartbeat_ivl, router.heartbeat_timeout = ping_ms, 60_000
    router.curve_server = True
    router.curve_publickey, router.curve_secretkey = keys.mesh_public.encode(), keys.mesh_secret.encode()
    port = router.bind_to_random_port("tcp://127.0.0.1")
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-c",
        ANSWERED_PROGRAM,
        keys.mesh_public,
        f"tcp://127.0.0.1:{port}",
        stdin=asyncio.subprocess.PIPE,
        cwd=Path(__file__).parents[3],
    )
    assert process.stdin is not None
    try:
        await until("a message arrives", lambda: bool(router.poll(0)), 20)
        sender = router.recv_multipart()[0]
        for _ in range(30):
            router.send_multipart([sender, b"never", b"read"])
            await asyncio.sleep(0.02)
        context.destroy(linger=0)
        async with asyncio.timeout(patient(30)):
            await process.communicate(b"\n")
        assert process.returncode == 0
    finally:
        context.destroy(linger=0)
        if process.returncode is None:
            process.kill()
            await process.wait()


async def test_an_endless_message_closes_only_its_senders_connection() -> None:
    with nodes(2) as (a, b):
        await connected(a, b)
        keys = NodeKeys.generate()
        a.allowed.add(keys.mesh_public)
        with raw_client(a, keys, sndhwm=0) as dealer:
            monitor = dealer.get_monitor_socket(zmq.EVENT_DISCONNECTED)
            for _ in range(2 * limit("unread_bytes") // 500_000):
                dealer.send(bytes(500_000), zmq.SNDMORE)
                await asyncio.sleep(0)
            dealer.send(b"")
            await until("the monitor has an event", lambda: bool(monitor.poll(0)))
            dealer.disable_monitor()
            assert a.transport.counters.connections_shut >= 1
        assert b.send(a, b"still here")
        await until("the data arrives", lambda: a.bodies == [b"still here"])
        assert (a.count(PeerDown(b.key)), b.count(PeerDown(a.key))) == (0, 0)


async def test_unread_messages_are_bounded_too(monkeypatch: pytest.MonkeyPatch) -> None:
    with nodes(1) as (node,):
        monkeypatch.setattr(node.transport, "_receive_batch", lambda: False)
        keys = NodeKeys.generate()
        node.allowed.add(keys.mesh_public)
        with raw_client(node, keys, sndhwm=0) as dealer:
            for _ in range(2 * limit("unread_bytes") // 500_000):
                dealer.send_multipart([b"header", bytes(500_000)])
            await until("a connection is shut", lambda: node.transport.counters.connections_shut > 0)


def member_of(node: Node) -> NodeKeys:
    keys = NodeKeys.generate()
    node.allowed.add(keys.mesh_public)
    return keys


async def send_and_await(node: Node, dealer: zmq.Socket[bytes]) -> None:
    before = len(node.bodies)
    dealer.send_multipart([b"header", b"hello"], zmq.NOBLOCK)
    await until("the data arrives", lambda: len(node.bodies) > before)


async def test_a_key_has_a_few_connections_and_a_new_one_closes_its_oldest() -> None:
    few = limit("key_connections")
    with nodes(1) as (node,), ExitStack() as stack:
        dealers = []
        for keys in [member_of(node), *[member_of(node)] * (few + 3)]:
            dealers.append(stack.enter_context(raw_client(node, keys, reconnect_ivl=-1)))
            await send_and_await(node, dealers[-1])
        await until("the connections are counted", lambda: node.transport.connections == 1 + few)
        for dealer in (dealers[0], *dealers[-few:]):
            await send_and_await(node, dealer)
        assert node.transport.counters.connections_shut == 3


async def test_idle_connections_do_not_lock_out_members(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(zeromq, "SPARE_CONNECTIONS", 6)
    with nodes(1) as (node,), ExitStack() as stack:
        for _ in range(6):
            stack.enter_context(socket.create_connection(("127.0.0.1", int(node.transport.endpoint.rpartition(":")[2]))))
        await until("the connections are counted", lambda: node.transport.connections == 6)
        await send_and_await(node, stack.enter_context(raw_client(node, member_of(node), reconnect_ivl=-1)))
        await until("the connections are counted", lambda: node.transport.connections == 6)


async def test_unread_data_has_one_bound_and_the_key_with_the_most_is_disconnected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(listener_limits, "limit", lambda name: 1_250_000 if name == "all_unread_bytes" else limit(name))
    with nodes(1) as (node,), ExitStack() as stack:
        dealers = [stack.enter_context(raw_client(node, keys, reconnect_ivl=-1)) for keys in [member_of(node), *[member_of(node)] * 3]]
        for dealer in dealers:
            await send_and_await(node, dealer)
        monkeypatch.setattr(node.transport, "_receive_batch", lambda: False)
        asyncio.get_running_loop().remove_reader(node.transport._descriptor)
        for dealer, size in zip(dealers, (400_000, 300_000, 300_000, 300_000), strict=True):
            dealer.send_multipart([b"header", bytes(size)])
        await until("the connections are counted", lambda: node.transport.connections == 3)
        assert len({each.key for each in node.transport._guard._open.values()}) == 2


def owners(node: Node) -> list[str]:
    return [each.key for each in node.transport._guard._open.values()]


async def test_idle_connections_count_for_their_key_and_strangers_do_not() -> None:
    few = limit("key_connections")
    with nodes(1) as (node,), ExitStack() as stack:
        stack.enter_context(socket.create_connection(("127.0.0.1", int(node.transport.endpoint.rpartition(":")[2]))))
        modest, greedy = member_of(node), member_of(node)
        stack.enter_context(raw_client(node, modest, reconnect_ivl=-1))
        await until("the connections have their owners", lambda: owners(node) == ["", modest.mesh_public])
        for _ in range(few + 3):
            stack.enter_context(raw_client(node, greedy, reconnect_ivl=-1))
        await until("the connections have their owners", lambda: owners(node) == ["", modest.mesh_public, *[greedy.mesh_public] * few])
        assert not any(map(os.get_blocking, node.transport._guard._open))


async def test_simultaneous_keys_from_one_address_are_not_confused() -> None:
    with nodes(1) as (node,), ExitStack() as stack:
        members = [member_of(node) for _ in range(12)]
        for dealer in [stack.enter_context(raw_client(node, keys, reconnect_ivl=-1)) for keys in members]:
            await send_and_await(node, dealer)
        assert sorted(owners(node)) == sorted(keys.mesh_public for keys in members)
        assert node.transport.counters.connections_shut == 0


async def test_a_connection_is_read_although_its_routing_id_is_in_use() -> None:
    with nodes(1) as (node,), ExitStack() as stack:
        for keys in [member_of(node)] * 2:
            await send_and_await(node, stack.enter_context(raw_client(node, keys, routing_id=b"same")))


async def send_and_disconnect(node: Node, keys: NodeKeys, size: int) -> None:
    """Connect, send a message, and hang up."""
    before = len(node.transport._guard._closed)
    with raw_client(node, keys) as dealer:
        dealer.send_multipart([b"header", bytes(size)])
        dealer.close(linger=10_000)
        await until("a connection is shut", lambda: len(node.transport._guard._closed) > before)


@contextmanager
def not_reading(node: Node) -> Iterator[None]:
    loop = asyncio.get_running_loop()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(node.transport, "_receive_batch", lambda: False)
        loop.remove_reader(node.transport._descriptor)
        yield
    loop.add_reader(node.transport._descriptor, node.transport._on_readable)
    node.transport._schedule_read()


def may_connect(node: Node, keys: NodeKeys) -> bool:
    return node.transport._may_connect(keys.mesh_public, "127.0.0.1") is not None


async def test_unread_data_of_closed_connections_counts_towards_the_bound(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(listener_limits, "limit", lambda name: 1_250_000 if name == "all_unread_bytes" else limit(name))
    with nodes(1) as (node,):
        modest, greedy = member_of(node), member_of(node)
        with not_reading(node):
            for keys, size in ((modest, 400_000), (greedy, 300_000), (greedy, 310_000), (greedy, 300_000)):
                await send_and_disconnect(node, keys, size)
            await until("the peer is refused", lambda: not may_connect(node, greedy))
            assert may_connect(node, modest)
        await until("the peer may connect", lambda: may_connect(node, greedy))
        assert sorted(map(len, node.bodies)) == [300_000, 300_000, 400_000]
        assert not node.transport._guard._by_ticket


async def test_a_key_with_unread_messages_cannot_add_more_by_reconnecting(monkeypatch: pytest.MonkeyPatch) -> None:
    with nodes(1) as (node,):
        keys = member_of(node)
        with not_reading(node):
            for _ in range(limit("key_connections") + 1):
                await send_and_disconnect(node, keys, 10)
            assert not may_connect(node, keys)
        monkeypatch.setattr(node.transport._guard, "drained", lambda: None)  # as when another one floods
        with raw_client(node, member_of(node)) as dealer:
            for _ in range(2 * listener_limits.SPARE_TURNS):
                dealer.send_multipart([b"header", b"flood"])
            await until("the peer may connect", lambda: may_connect(node, keys))


async def test_bytes_read_are_counted_exactly() -> None:
    with nodes(2) as (a, b):
        await connected(a, b)
        [connection] = a.transport._guard._open.values()
        handshake = connection.unread
        assert 0 < handshake < 1024
        sizes = [0, 1, *range(210, 260), 1000, 65_536, limit("frame_bytes")]
        for size in sizes:
            await until("the message is queued", lambda size=size: b.send(a, bytes(size)))  # type: ignore[misc]
        await until("the data arrives", lambda: len(a.bodies) == len(sizes) and connection.unread == handshake)


async def test_the_connection_guard_sleeps_until_data_arrives_even_if_libzmq_reads_it_first(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(listener_limits, "SWEEP_SECONDS", 600)
    with nodes(1) as (node,), raw_client(node, member_of(node)) as dealer:
        await send_and_await(node, dealer)
        [connection] = node.transport._guard._open.values()
        await until("the guard's timer stops", lambda: node.transport._guard._timer is None)
        with not_reading(node):
            dealer.send_multipart([b"header", bytes(10_000)])
            assert node.transport._listener.poll(patient(10_000))
            await until("the bytes are counted", lambda: connection.unread > 10_000)


async def test_a_connection_without_kernel_notifications_is_checked_too(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(listener_limits, "SWEEP_SECONDS", 0.02)
    with nodes(1) as (node,), raw_client(node, member_of(node)) as dealer:
        await send_and_await(node, dealer)
        [connection] = node.transport._guard._open.values()
        node.transport._guard._arrivals.unregister(connection.descriptor)
        await until("the guard's timer stops", lambda: node.transport._guard._timer is None)
        dealer.send_multipart([b"header", bytes(10_000)])
        await until("the bytes are counted", lambda: connection.received_bytes > 10_000)


async def test_a_peer_that_restarts_on_its_port_is_found_again() -> None:
    with nodes(2) as (a, b):
        await connected(a, b)
        endpoint = b.transport.endpoint
        b.transport.close()
        await until("the peer is disconnected", lambda: PeerDown(b.key) in a.events)
        assert not a.send(b, b"nobody there")
        again = Node(endpoint, b.keys)
        try:
            again.allowed.add(a.key)
            await until("the peer is connected again", lambda: a.count(PeerUp(b.key)) == 2)
            assert a.send(again, b"welcome back")
            await until("the data arrives", lambda: again.bodies == [b"welcome back"])
        finally:
            again.transport.close()


async def test_a_peer_that_starts_late_is_found() -> None:
    with nodes(1) as (a,):
        endpoint = f"tcp://127.0.0.1:{free_ports(1)[0]}"
        late = NodeKeys.generate()
        a.transport.add_peer(late.mesh_public, endpoint)
        await asyncio.sleep(0.15)  # long enough for one attempt to be refused; the test holds without it too
        b = Node(endpoint, late)
        try:
            b.allowed.add(a.key)
            await until("the peer is connected", lambda: PeerUp(late.mesh_public) in a.events)
        finally:
            b.transport.close()


async def test_an_incoming_message_triggers_an_immediate_connection_attempt(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(link, "RECONNECT_MS", 3_600_000)
    monkeypatch.setattr(link, "RECONNECT_MAX_MS", 3_600_000)
    with nodes(1) as (a,):
        endpoint = f"tcp://127.0.0.1:{free_ports(1)[0]}"
        late = NodeKeys.generate()
        a.allowed.add(late.mesh_public)
        a.transport.add_peer(late.mesh_public, endpoint)
        await asyncio.sleep(0.15)  # long enough for the one attempt to be refused; the test holds without it too
        b = Node(endpoint, late)
        try:
            b.meet(a)
            await until("the peer is connected", lambda: PeerUp(a.key) in b.events)
            assert PeerUp(b.key) not in a.events, "left alone it would take an hour"
            async with asyncio.timeout(patient(10)):
                while PeerUp(b.key) not in a.events:
                    b.send(a, b"here I am")
                    await asyncio.sleep(0.05)
        finally:
            b.transport.close()


@pytest.mark.slow
async def test_connection_attempts_triggered_by_messages_are_rate_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    opened: list[float] = []
    with nodes(2) as (a, b), socket.socket() as shut:
        shut.bind(("127.0.0.1", 0))
        a.allowed.add(b.key)
        a.transport.add_peer(b.key, f"tcp://127.0.0.1:{shut.getsockname()[1]}")
        made = a.transport._links[b.key]
        original = made.open

        def counted() -> None:
            opened.append(time.monotonic())
            original()

        monkeypatch.setattr(made, "open", counted)
        b.transport.add_peer(a.key, a.transport.endpoint)
        b.allowed.add(a.key)
        await until("the peer is connected", lambda: PeerUp(a.key) in b.events)
        async with asyncio.timeout(patient(10)):
            while len(opened) < 3:
                b.send(a, b"here I am")
                await asyncio.sleep(0.005)
        gaps = [later - earlier for earlier, later in itertools.pairwise(opened)]
        assert all(gap >= wait - 0.3 for gap, wait in zip(gaps, (0.4, 0.8), strict=False))


async def test_a_wrong_server_key_stays_down_and_is_reported_once() -> None:
    with nodes(2) as (a, b):
        b.allowed.add(a.key)
        wrong = NodeKeys.generate().mesh_public
        a.transport.add_peer(wrong, b.transport.endpoint)
        await until("the peer is disconnected", lambda: PeerDown(wrong) in a.events)
        await connected(a, b)
        assert a.count(PeerDown(wrong)) == 1
        assert a.count(PeerUp(wrong)) == 0


async def test_a_listener_that_never_answers_the_handshake_is_retried(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(link, "MESH_HANDSHAKE_SECONDS", 0.3)
    connections: list[asyncio.StreamWriter] = []
    server = await asyncio.start_server(lambda _reader, writer: connections.append(writer), "127.0.0.1", 0)
    with nodes(1) as (a,):
        mute = NodeKeys.generate().mesh_public
        a.transport.add_peer(mute, f"tcp://127.0.0.1:{server.sockets[0].getsockname()[1]}")
        await until("the node has tried again", lambda: len(connections) >= 3)
        assert a.events == [PeerDown(mute)]
    for writer in connections:
        writer.close()
    server.close()
    await server.wait_closed()


async def test_reconnect_and_a_changed_endpoint_open_a_new_connection() -> None:
    with nodes(3) as (a, b, elsewhere):
        await connected(a, b)
        a.events.clear()
        a.transport.reconnect(b.key)
        assert a.events == []
        await until("the peer is connected again", lambda: a.events == [PeerDown(b.key), PeerUp(b.key)])
        a.transport.add_peer(b.key, b.transport.endpoint)
        assert a.send(b, b"the same endpoint changes nothing")
        a.transport.add_peer(b.key, elsewhere.transport.endpoint)
        assert not a.send(b, b"x")
        await until("the peer is disconnected", lambda: a.count(PeerDown(b.key)) == 2)
        a.transport.add_peer(b.key, b.transport.endpoint)
        await until("the peer is connected again", lambda: a.count(PeerUp(b.key)) == 2)
        a.transport.reconnect("nobody")


async def test_peer_down_is_reported_first_however_quick_the_new_connection_is(monkeypatch: pytest.MonkeyPatch) -> None:
    with nodes(2) as (a, b):
        await connected(a, b)
        a.events.clear()
        made, loop = a.transport._links[b.key], asyncio.get_running_loop()
        monkeypatch.setattr(made, "open", lambda: loop.call_soon(made._on_up))
        a.transport.reconnect(b.key)
        await until("all events arrive", lambda: len(a.events) == 2)
        assert a.events == [PeerDown(b.key), PeerUp(b.key)]


async def test_closing_right_after_reconnect_reports_no_more_events() -> None:
    with nodes(2) as (a, b):
        await connected(a, b)
        a.events.clear()
        a.transport.reconnect(b.key)
        a.transport.remove_peer(b.key)
        await asyncio.sleep(0)
        assert a.events == []


async def test_a_peer_that_does_not_read_fills_a_bounded_buffer_and_then_frees_it() -> None:
    keys = NodeKeys.generate()
    context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
    router = context.socket(zmq.ROUTER)
    router.rcvhwm = 1
    router.curve_server = True
    router.curve_publickey, router.curve_secretkey = keys.mesh_public.encode(), keys.mesh_secret.encode()
    port = router.bind_to_random_port("tcp://127.0.0.1")
    with nodes(1) as (a,):
        a.transport.add_peer(keys.mesh_public, f"tcp://127.0.0.1:{port}")
        await until("the peer is connected", lambda: PeerUp(keys.mesh_public) in a.events)
        frames = (b"header", bytes(200_000))
        accepted = 0
        quiet = 0
        while quiet < 20:  # libzmq and the kernel take some more while they can; then it stays full
            if a.transport.send(keys.mesh_public, frames):
                accepted, quiet = accepted + 1, 0
            else:
                quiet += 1
                await asyncio.sleep(0.005)
            assert accepted < 200
        received = 0

        def drained() -> bool:
            nonlocal received
            while router.poll(0):
                assert [len(frame) for frame in router.recv_multipart()[1:]] == [6, 200_000]
                received += 1
            return received == accepted

        await until("the queue is drained", drained)
        assert a.transport.send(keys.mesh_public, frames)
    context.destroy(linger=0)


class HesitantDealer:
    """A socket that refuses some sends although it has room, as libzmq does for a millisecond after its last check."""

    def __init__(self, refusals: int, events: int) -> None:
        self.refusals, self.events = refusals, events
        self.sent: list[bytes] = []

    def send(self, frame: bytes, _flags: int) -> None:
        if self.refusals:
            self.refusals -= 1
            raise zmq.Again
        self.sent.append(frame)

    def getsockopt(self, _option: int) -> int:
        return self.events


@pytest.mark.parametrize(
    ("refusals", "events", "taken"), [(0, 0, True), (1, zmq.POLLOUT, True), (1, 0, False), (2, zmq.POLLOUT, False), (1, zmq.POLLIN, False)]
)
async def test_a_refused_send_is_tried_again_only_if_there_is_room(refusals: int, events: int, taken: bool) -> None:
    with nodes(2) as (a, b):
        one = link.PeerLink(zmq.Context.instance(), a.keys, b.key, b.transport.endpoint, a.events.append)
        dealer = HesitantDealer(refusals, events)
        one._dealer = dealer  # type: ignore[assignment]
        assert one.send((b"header", b"body")) is taken
        assert dealer.sent == ([b"header", b"body"] if taken else [])


async def test_an_error_in_the_sink_loses_no_later_message() -> None:
    with nodes(2) as (a, b):
        await connected(a, b)
        failures: list[dict[str, object]] = []
        asyncio.get_running_loop().set_exception_handler(lambda _loop, details: failures.append(details))
        got: list[bytes] = []

        def sink(event: TransportEvent) -> None:
            if isinstance(event, MessageReceived):
                got.append(event.body)
                if event.body == b"0":
                    raise RuntimeError("bug")

        b.transport._sink = sink
        for number in range(5):
            assert a.send(b, str(number).encode())
        await until("the data arrives", lambda: got == [b"0", b"1", b"2", b"3", b"4"])
        assert [type(failure["exception"]) for failure in failures] == [RuntimeError]


async def test_closing_from_within_the_sink_is_allowed() -> None:
    with nodes(2) as (a, b):
        await connected(a, b)
        closed: list[TransportEvent] = []

        def sink(event: TransportEvent) -> None:
            closed.append(event)
            b.transport.close()

        b.transport._sink = sink
        for _ in range(5):
            assert a.send(b, b"x")
        await until("the peer is disconnected", lambda: PeerDown(b.key) in a.events)
        assert len(closed) == 1
        b.transport.close()


async def test_an_occupied_port_is_reported_with_its_setting() -> None:
    with nodes(1) as (a,):
        with pytest.raises(UnavailableError) as caught:
            Node(a.transport.endpoint)
        assert caught.value.code == "address-in-use"
        assert a.transport.endpoint in caught.value.message
        assert "gossip.listen" in caught.value.message
        assert "gossip.listen" in caught.value.hint


@pytest.mark.parametrize(
    ("listen", "code"),
    [("tcp://192.0.2.1:7946", "address-not-available"), ("tcp://nowhere", "bad-endpoint"), ("ipc:///tmp/x", "bad-endpoint")],
)
async def test_other_unusable_listen_addresses_are_reported(listen: str, code: str) -> None:
    before = open_files()
    with pytest.raises((UnavailableError, UsageError)) as caught:
        Node(listen)
    assert caught.value.code == code
    assert listen in caught.value.message
    await until("the files are closed", lambda: open_files() <= before)


@pytest.mark.parametrize("listen", ["tcp://*:0", "tcp://0.0.0.0:0"])
async def test_a_wildcard_is_reached_by_any_local_address(listen: str) -> None:
    a, b = Node(listen), Node()
    try:
        a.allowed.add(b.key)
        b.transport.add_peer(a.key, "tcp://127.0.0.1:" + a.transport.endpoint.rpartition(":")[2])
        await until("the peer is connected", lambda: PeerUp(a.key) in b.events)
    finally:
        a.transport.close()
        b.transport.close()


async def test_ipv6_and_names_work() -> None:
    with socket.socket(socket.AF_INET6) as probe:
        try:
            probe.bind(("::1", 0))
            loopback = "tcp://[::1]:0"
        except OSError:
            loopback = ANY_PORT
    a, b, c = Node(loopback), Node(), Node()
    try:
        for node in (a, b, c):
            node.allowed |= {a.key, b.key, c.key}
        b.meet(a)
        await until("the peer is connected", lambda: PeerUp(a.key) in b.events)
        c.transport.add_peer(b.key, b.transport.endpoint.replace("127.0.0.1", "localhost"))
        await until("the peer is connected", lambda: PeerUp(b.key) in c.events)
    finally:
        for node in (a, b, c):
            node.transport.close()


async def test_a_name_is_looked_up_again_after_each_failure(monkeypatch: pytest.MonkeyPatch) -> None:
    with nodes(2) as (a, b):
        b.allowed.add(a.key)
        port = int(b.transport.endpoint.rpartition(":")[2])
        answers: list[object] = [OSError("no answer"), "127.0.0.2", "127.0.0.1"]

        def lookup(host: str, _port: int, **_: object) -> list[tuple[object, ...]]:
            assert host == "node-b.example"
            answer = answers.pop(0)
            if isinstance(answer, OSError):
                raise answer
            return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (answer, port))]

        monkeypatch.setattr(socket, "getaddrinfo", lookup)
        a.transport.add_peer(b.key, f"tcp://node-b.example:{port}")
        await until("the peer is connected", lambda: PeerUp(b.key) in a.events)
        assert answers == []


@pytest.mark.parametrize(
    "key, endpoint", [("x" * 40, "garbage"), ("short", ANY_PORT.replace("0", "9", 1)), ("~" * 40, "tcp://127.0.0.1:9")]
)
async def test_a_member_with_an_invalid_entry_is_down_and_affects_no_other(key: str, endpoint: str) -> None:
    with nodes(2) as (a, b):
        a.transport.add_peer(key, endpoint)
        assert not a.transport.send(key, (b"", b""))
        a.transport.reconnect(key)
        await connected(a, b)
        a.transport.remove_peer(key)


async def test_closing_frees_everything() -> None:
    async def once() -> None:
        with nodes(3) as (a, b, c):
            await connected(a, b)
            await connected(b, c)
        a.transport.close()
        assert not a.send(b, b"x")

    await once()  # loads what is loaded once
    before = open_files()
    await once()
    assert open_files() <= before


def test_the_file_limit_is_raised_if_possible_and_reported_if_not(monkeypatch: pytest.MonkeyPatch) -> None:
    made: list[tuple[int, int]] = []
    monkeypatch.setattr(resource, "setrlimit", lambda _which, limits: made.append(limits))
    monkeypatch.setattr(resource, "getrlimit", lambda _which: (1024, 524_288))
    check_file_limit(8)
    assert made == []
    check_file_limit(2048)
    assert made == [(2048 * sockets.DESCRIPTORS_PER_PEER + sockets.OTHER_DESCRIPTORS, 524_288)]
    monkeypatch.setattr(resource, "getrlimit", lambda _which: (1024, 4096))
    with pytest.raises(UnavailableError) as caught:
        check_file_limit(2048)
    assert caught.value.code == "file-limit"
    assert "4096" in caught.value.message
    assert "LimitNOFILE=" in caught.value.hint
    monkeypatch.setattr(resource, "getrlimit", lambda _which: (resource.RLIM_INFINITY, resource.RLIM_INFINITY))
    check_file_limit(2048)
    assert len(made) == 1


async def test_a_peer_uses_the_number_of_descriptors_that_the_check_assumes() -> None:
    with nodes(6) as members:
        before = open_files()
        for one in members:
            for other in members:
                if one is not other:
                    one.meet(other)
        await until("all events arrive", lambda: all(len(node.events) == 5 for node in members))
        assert open_files() - before <= 6 * 5 * sockets.DESCRIPTORS_PER_PEER
