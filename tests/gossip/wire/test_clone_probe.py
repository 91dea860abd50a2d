"""The probe for another process with this node's key."""

import asyncio
import contextlib
import socket

import pytest

from gossip.wire.clone_probe import holds_mesh_key
from gossip.wire.keys import NodeKeys
from gossip.wire.zeromq import ZeroMQTransport
from scripts.cluster.patience import patient
from tests.support.name_server import NameServer

pytestmark = pytest.mark.anyio
GREETING = b"\xff" + bytes(8) + b"\x7f\x03\x01" + b"CURVE".ljust(20, b"\0") + b"\x01" + bytes(31)


async def test_only_a_listener_with_the_same_key_answers() -> None:
    keys = NodeKeys.generate()
    transport = ZeroMQTransport(keys, "tcp://127.0.0.1:0", lambda _: False, lambda _: None)
    try:
        assert await holds_mesh_key(transport.endpoint, keys)
        assert not await holds_mesh_key(transport.endpoint, NodeKeys.generate())
    finally:
        transport.close()


@pytest.mark.parametrize(
    "reply", [b"", GREETING + b"\x04\x0a\x05ERROR\x03400", GREETING + b"\x04\xa8\x07WELCOME" + bytes(160)], ids=["none", "error", "welcome"]
)
async def test_a_reply_without_proof_of_the_key_does_not_count(reply: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gossip.wire.clone_probe.CLONE_PROBE_SECONDS", 0.2)
    finished = asyncio.Event()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(reply)
        await reader.read()
        writer.close()
        finished.set()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server, asyncio.timeout(patient(30)):
        assert not await holds_mesh_key(f"tcp://127.0.0.1:{server.sockets[0].getsockname()[1]}", NodeKeys.generate())
        await finished.wait()


async def test_a_silent_address_of_a_name_does_not_hide_the_next_one(monkeypatch: pytest.MonkeyPatch) -> None:
    NameServer(monkeypatch, {"n1.example": ["127.0.0.2", "127.0.0.1"]})
    keys = NodeKeys.generate()
    with contextlib.closing(ZeroMQTransport(keys, "tcp://127.0.0.1:0", lambda _: False, lambda _: None)) as transport:
        port = int(transport.endpoint.rpartition(":")[2])
        with socket.create_server(("127.0.0.2", port)):
            assert await holds_mesh_key(f"tcp://n1.example:{port}", keys)


async def test_the_time_limit_includes_the_lookup(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gossip.wire.clone_probe.CLONE_PROBE_SECONDS", 0.05)
    name_server = NameServer(monkeypatch, {})
    name_server.answering.clear()
    async with asyncio.timeout(patient(10)):
        assert not await holds_mesh_key("tcp://n1.example:7946", NodeKeys.generate())
    name_server.answering.set()
