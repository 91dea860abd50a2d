"""The socket client, against well-behaved and hostile servers."""

import asyncio
import gc
import os
import resource
import socket
import struct
import sys
import threading
import time
import uuid
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

import pytest
import uvloop

from apply.multipathd.client import (
    MAX_CACHED_REPLIES,
    MAX_COMMAND_BYTES,
    MAX_REPLY_BYTES,
    QUEUE_FULL_SECONDS,
    AgentOverloaded,
    CommandFailed,
    DaemonDown,
    DaemonTimeout,
    MalformedReply,
    MultipathdClient,
    MultipathdError,
    NotInstalled,
    PermissionDenied,
    socket_address,
)
from apply.multipathd.reply_reader import STARVED_SECONDS
from scripts.cluster.patience import patient
from store.errors import UsageError

pytestmark = pytest.mark.anyio

Behaviour = Callable[[bytes, asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


def frame(body: bytes) -> bytes:
    return struct.pack("@N", len(body)) + body


@asynccontextmanager
async def server(path: Path, behave: Behaviour) -> AsyncIterator[list[bytes]]:
    """Run a server that reads and records complete requests and then calls `behave`."""
    requests: list[bytes] = []
    tasks: set[asyncio.Task[None]] = set()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            (length,) = struct.unpack("@N", await reader.readexactly(8))
            requests.append(await reader.readexactly(length))
            await behave(requests[-1], reader, writer)
        except (ConnectionError, asyncio.IncompleteReadError):
            pass
        finally:
            writer.close()

    def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.ensure_future(serve(reader, writer))
        tasks.add(task)
        task.add_done_callback(tasks.discard)

    listener = await asyncio.start_unix_server(accept, path)
    try:
        yield requests
    finally:
        listener.close()
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


def sends(data: bytes) -> Behaviour:
    async def behave(_: bytes, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(data)
        await writer.drain()

    return behave


async def hangs(_: bytes, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    await reader.read(1)


async def drips(_: bytes, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    for byte in frame(b"pid 1 idle\n\0"):
        writer.write(bytes([byte]))
        await writer.drain()
        await asyncio.sleep(0.05)


TIMEOUT_SECONDS = patient(2)


def client(tmp_path: Path, *, installed: bool = True, timeout: float = TIMEOUT_SECONDS) -> MultipathdClient:
    program = tmp_path / "multipathd"
    if installed:
        program.touch()
    return MultipathdClient(str(tmp_path / "sock"), program, timeout)


async def test_asks_in_the_daemons_frames(tmp_path: Path) -> None:
    async with server(tmp_path / "sock", sends(frame(b"pid 7 idle\n\0"))) as requests:
        assert await client(tmp_path).ask("show daemon") == "pid 7 idle\n"
    assert requests == [b"show daemon\0"]


@pytest.mark.parametrize(
    ("body", "text"),
    [
        (b"no NUL at the end", "no NUL at the end"),
        (b"before\0after\0", "before"),
        (b"caf\xe9 \xff\0", "caf\ufffd \ufffd"),
        ("Ärray™\0".encode(), "Ärray™"),
        (b"\0", ""),
    ],
)
async def test_odd_bodies_are_read(tmp_path: Path, body: bytes, text: str) -> None:
    async with server(tmp_path / "sock", sends(frame(body))):
        assert await client(tmp_path).ask("show maps json") == text


async def test_a_long_answer_is_read_whole(tmp_path: Path) -> None:
    body = b"x" * (3 * 1024 * 1024) + b"\0"
    async with server(tmp_path / "sock", sends(frame(body))):
        assert len(await client(tmp_path, timeout=10).ask("show maps json")) == len(body) - 1


@pytest.mark.parametrize(
    "data",
    [
        struct.pack("@N", 0),
        struct.pack("@N", MAX_REPLY_BYTES + 1) + b"x",
        struct.pack("@N", 2**63) + b"x",
        b"\xff" * 8,
        b"multipathd> list maps json\n",
        struct.pack("@N", 100) + b"too short",
        b"abc",
        b"",
    ],
)
async def test_broken_answers_are_garbage(tmp_path: Path, data: bytes) -> None:
    async with server(tmp_path / "sock", sends(data)):
        with pytest.raises(MalformedReply) as caught:
            await client(tmp_path).ask("show daemon")
    assert caught.value.code == "daemon-garbage"


async def test_a_client_without_descriptors_does_not_blame_the_daemon(tmp_path: Path) -> None:
    async with server(tmp_path / "sock", sends(frame(b"ok"))):
        starved = client(tmp_path)
        limits = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (0, limits[1]))
        try:
            with pytest.raises(AgentOverloaded, match="Too many open files"):
                await starved.ask("show daemon")
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, limits)
        assert await starved.ask("show daemon") == "ok"


@pytest.mark.parametrize("hangs_up", [True, False])
async def test_a_reply_that_a_starved_client_cannot_finish_is_not_blamed_on_the_daemon(tmp_path: Path, hangs_up: bool) -> None:
    async def behave(request: bytes, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(frame(b"x" * 100)[:50])
        time.sleep(1.5 * STARVED_SECONDS)  # the client shares this event loop
        if not hangs_up:
            await hangs(request, reader, writer)

    async with server(tmp_path / "sock", behave) as requests:
        with pytest.raises(AgentOverloaded, match="too slow to read multipathd's reply to `show maps json`") as caught:
            await client(tmp_path, timeout=STARVED_SECONDS).ask("show maps json")
    assert (caught.value.code, len(requests)) == ("agent-overloaded", 1)


async def test_a_silent_daemon_is_blamed_even_by_a_starved_client(tmp_path: Path) -> None:
    async def behave(request: bytes, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        time.sleep(1.5 * STARVED_SECONDS)
        await hangs(request, reader, writer)

    async with server(tmp_path / "sock", behave):
        with pytest.raises(DaemonTimeout) as caught, client(tmp_path, timeout=STARVED_SECONDS).conversation() as conversation:
            await conversation.ask("show daemon")
    assert caught.value.code == "daemon-timeout"


@pytest.mark.parametrize("behave", [hangs, drips])
async def test_a_command_that_times_out_is_retried_once(tmp_path: Path, behave: Behaviour) -> None:
    async with server(tmp_path / "sock", behave) as requests:
        with pytest.raises(DaemonTimeout, match="show daemon"):
            await client(tmp_path, timeout=0.15).ask("show daemon")
    assert len(requests) == 2


@pytest.mark.parametrize(("first", "command"), [(b"timeout\n\0", "reconfigure"), (b"fail\n\0", "show maps json")])
async def test_the_second_try_may_succeed(tmp_path: Path, first: bytes, command: str) -> None:
    calls = 0

    async def behave(_: bytes, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal calls
        calls += 1
        await sends(frame(first if calls == 1 else b"ok\n\0"))(b"", reader, writer)

    async with server(tmp_path / "sock", behave):
        assert await client(tmp_path).ask(command) == "ok\n"
    assert calls == 2


async def test_a_list_that_is_refused_again_is_an_error(tmp_path: Path) -> None:
    async with server(tmp_path / "sock", sends(frame(b"fail\n\0"))) as requests:
        with pytest.raises(CommandFailed):
            await client(tmp_path).ask("show maps json")
    assert len(requests) == 2


def test_a_daemon_that_may_be_busy_for_long_is_waited_for(tmp_path: Path) -> None:
    def waits(busy: float) -> float:
        return MultipathdClient("@x", tmp_path, 5.0, daemon_timeout=lambda: busy).timeout

    assert (waits(0), waits(4.0), waits(20.0)) == (5.0, 5.0, 21.0)


@pytest.mark.parametrize(
    ("word", "error", "tries"),
    [
        (b"timeout\n\0", DaemonTimeout, 2),
        (b"fail\ntimeout\n\0", DaemonTimeout, 2),
        (b"fail\n\0", CommandFailed, 1),
        (b"permission deny: need to be root\n\0", PermissionDenied, 1),
    ],
)
async def test_error_replies_become_exceptions(tmp_path: Path, word: bytes, error: type[MultipathdError], tries: int) -> None:
    async with server(tmp_path / "sock", sends(frame(word))) as requests:
        with pytest.raises(error):
            await client(tmp_path).ask("reconfigure")
    assert len(requests) == tries


async def test_absent_program_and_socket_is_not_installed(tmp_path: Path) -> None:
    with pytest.raises(NotInstalled) as caught:
        await client(tmp_path, installed=False).ask("show daemon")
    assert caught.value.code == "not-installed" and "apt install multipath-tools" in caught.value.hint


async def test_a_program_without_a_listening_socket_is_down(tmp_path: Path) -> None:
    with pytest.raises(DaemonDown):
        await client(tmp_path).ask("show daemon")
    (tmp_path / "sock").touch()
    with pytest.raises(DaemonDown):
        await client(tmp_path).ask("show daemon")


async def test_commands_that_the_daemon_would_drop_are_not_sent(tmp_path: Path) -> None:
    async with server(tmp_path / "sock", sends(frame(b"ok\n\0"))) as requests:
        for command in ("x" * (MAX_COMMAND_BYTES + 1), "show\0daemon"):
            with pytest.raises(UsageError):
                await client(tmp_path).ask(command)
        assert await client(tmp_path).ask("x" * MAX_COMMAND_BYTES) == "ok\n"
    assert len(requests) == 1


async def test_abstract_sockets(tmp_path: Path) -> None:
    name = f"@pathmesh-test-{tmp_path.name}"
    assert socket_address("/run/x") == "/run/x"
    with pytest.raises(DaemonDown):
        program = tmp_path / "multipathd"
        program.touch()
        await MultipathdClient(name, program).ask("show daemon")


@pytest.mark.parametrize("loop", [asyncio.new_event_loop, uvloop.new_event_loop])
def test_an_abstract_socket_is_asked_on_every_loop_even_when_its_queue_is_full(tmp_path: Path, loop: Callable[[], Any]) -> None:
    name = f"pathmesh-test-{tmp_path.name}-{loop.__module__}"
    with socket.socket(socket.AF_UNIX) as listener, socket.socket(socket.AF_UNIX) as first, socket.socket(socket.AF_UNIX) as refused:
        listener.bind(f"\0{name}")
        listener.listen(0)
        first.connect(f"\0{name}")
        refused.setblocking(False)
        with pytest.raises(BlockingIOError):
            refused.connect(f"\0{name}")

        async def ask() -> str:
            return await MultipathdClient(f"@{name}", tmp_path / "multipathd").ask("show daemon")

        def serve() -> None:
            time.sleep(3 * QUEUE_FULL_SECONDS)
            listener.accept()[0].close()
            with listener.accept()[0] as connection:
                connection.recv(64)
                connection.sendall(frame(b"pid 1 idle\n\0"))

        thread = threading.Thread(target=serve)
        thread.start()
        with asyncio.Runner(loop_factory=loop) as runner:
            assert runner.run(ask()) == "pid 1 idle\n"
        thread.join()


async def test_no_connection_is_left_open(tmp_path: Path) -> None:
    open_now: set[int] = set()

    async def behave(_: bytes, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        key = id(writer)
        open_now.add(key)
        writer.write(frame(b"ok\n\0"))
        await writer.drain()
        await reader.read()
        open_now.discard(key)

    async with server(tmp_path / "sock", behave):
        for _ in range(50):
            assert await client(tmp_path).ask("show daemon") == "ok\n"
        async with asyncio.timeout(patient(5)):
            while open_now:
                await asyncio.sleep(0.01)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can listen as another user")
@pytest.mark.parametrize("installed", [True, False])
async def test_a_socket_of_another_user_is_neither_queried_nor_trusted(tmp_path: Path, installed: bool) -> None:
    name, program = f"@pathmesh-test-{uuid.uuid4()}", tmp_path / "multipathd"
    if installed:
        program.touch()
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(socket_address(name))
        listen = f"import os, socket; os.setuid(65534); socket.socket(fileno={listener.fileno()}).listen()"
        other = await asyncio.create_subprocess_exec(sys.executable, "-c", listen, pass_fds=[listener.fileno()])
        assert await other.wait() == 0
        with pytest.raises(DaemonDown if installed else NotInstalled) as caught:
            await MultipathdClient(name, program).ask("show daemon")
        assert not installed or f"process {other.pid} of user 65534" in caught.value.message
        with listener.accept()[0] as connection:
            assert connection.recv(100) == b""


@pytest.mark.parametrize("usual", [b"abcdefg\0", b"abcdefgh\0", b"abcdefghij\0", b"a\xffcdefgh\0"])
async def test_a_long_reply_does_not_depend_on_earlier_replies(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, usual: bytes) -> None:
    monkeypatch.setattr("apply.multipathd.client.REPLY_CHUNK_BYTES", 4)
    asking, sent = client(tmp_path), [b""]

    async def answer(data: bytes, command: str = "show") -> str:
        sent[0] = data
        return await asking.ask(command)

    async with server(Path(asking.socket), lambda *talk: sends(sent[0])(*talk)):
        others = [usual[:at] + byte + usual[at + 1 :] for at in range(len(usual)) for byte in (b"", b"x", b"\0", b"\xc3")]
        for body in (each for other in others for each in (usual, other)):
            assert await answer(frame(body)) == body.partition(b"\0")[0].decode(errors="replace")
        assert (await answer(frame(usual)) is await answer(frame(usual))) == usual.isascii()
        with pytest.raises(MalformedReply):
            await answer(frame(usual)[:-1])
        for number in range(MAX_CACHED_REPLIES + 1):
            await answer(frame(usual), f"show {number}")
        assert len(asking._reply_cache) <= MAX_CACHED_REPLIES


async def echoes(request: bytes, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Echo any number of requests. Reply to `late` only when the next request arrives."""
    while True:
        if request == b"late\0":
            await reader.readexactly(1)
        writer.write(frame(request))
        request = await reader.readexactly(*struct.unpack("@N", await reader.readexactly(8)))


@pytest.mark.parametrize("run", [asyncio.run, uvloop.run])
def test_a_conversation_reuses_its_connection_until_a_reply_times_out(tmp_path: Path, run: Any) -> None:
    async def converse() -> list[bytes]:
        async with server(tmp_path / "s", echoes) as firsts:
            with MultipathdClient(str(tmp_path / "s"), tmp_path, 0.3).conversation() as daemon:
                assert [await daemon.ask(word) for word in "abc"] == [*"abc"]
                with pytest.raises(DaemonTimeout):
                    await daemon.ask("late")
                assert await daemon.ask("d") == "d"
        return firsts

    assert run(converse()) == [b"a\0", b"d\0"]


@pytest.mark.parametrize("run", [asyncio.run, uvloop.run])
def test_a_reply_that_arrives_while_the_event_loop_stalls_is_not_a_timeout(tmp_path: Path, run: Any) -> None:
    timeout = 0.2

    def reply_and_stall(listener: socket.socket) -> None:
        with listener.accept()[0] as connection:
            connection.recv(100)
            connection.sendall(frame(b"ok\0"))
        time.sleep(timeout + 0.05)

    async def converse() -> str:
        with socket.socket(socket.AF_UNIX) as listener, client(tmp_path, timeout=timeout).conversation() as daemon:
            listener.bind(str(tmp_path / "sock"))
            listener.listen()
            listener.settimeout(patient(5))
            asyncio.get_running_loop().call_soon(reply_and_stall, listener)
            return await daemon.ask("show daemon")

    assert run(converse()) == "ok"


async def test_a_conversation_reconnects_after_a_hangup_unless_the_daemon_was_stopped(tmp_path: Path, monkeypatch: Any) -> None:
    async with server(tmp_path / "s", sends(frame(b"ok\0"))) as requests:
        with MultipathdClient(str(tmp_path / "s"), tmp_path).conversation() as daemon:
            assert [await daemon.ask(word) for word in "ab"] == ["ok", "ok"]
            monkeypatch.setattr("apply.multipathd.socket_activation.ActivationProbe.is_stopped", lambda _: True)
            with pytest.raises(DaemonDown, match="is stopped"):
                await daemon.ask("c")
    assert requests == [b"a\0", b"b\0"]


@pytest.mark.parametrize("answer", [b"timeout\n\0", b"fail\n\0"])
async def test_a_failed_command_keeps_no_objects_alive(tmp_path: Path, answer: bytes) -> None:
    async with server(tmp_path / "sock", sends(frame(answer))):
        gc.disable()
        try:
            with client(tmp_path).conversation() as conversation, suppress(MultipathdError):
                await conversation.ask("show maps json")
            left = weakref.ref(conversation)
            del conversation
            assert left() is None
        finally:
            gc.enable()
