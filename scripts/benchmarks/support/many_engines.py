"""Many members in one process: real engines on real ZeroMQ transports that join normally, but have no host or database."""

import asyncio
import random
import secrets
import sys
import time
from collections.abc import Iterable
from dataclasses import dataclass, field
from multiprocessing.connection import Connection
from typing import Any

import msgspec

from apply.cells.map_reports import MapWriter
from apply.cells.node_maps import MapReader
from apply.cells.situations import MapCell
from gossip.connection_failures import ConnectionFailures
from gossip.engine import Engine
from gossip.join.client import build_join_request, request_join
from gossip.join.tokens import JoinToken
from gossip.runner import Runner, boottime_ms
from gossip.state import EngineIdentity
from gossip.wire.ed25519 import verify_signature
from gossip.wire.keys import NodeKeys
from gossip.wire.transport import TransportEvent
from gossip.wire.zeromq import ZeroMQTransport
from store.codes.node_lifecycle import JOIN_BUSY
from store.errors import UnavailableError
from store.health.cells import AUDIT_FACTS, NODE_FACTS, Cell
from store.replica.auth.members import Member, MemberState, Role
from store.replica.clocks import ACTOR_BYTES
from store.replica.edits import SignedEdit
from store.replica.replica import Replica

JOIN_SECONDS = 120.0
PROGRESS_SECONDS = 1.0


class NullEditLog:
    """An edit log that stores nothing, for a member that is never restarted."""

    async def commit_edits(self, batch: Iterable[SignedEdit]) -> int:
        return time.monotonic_ns()


@dataclass
class EngineMember:
    """One member and the cells that it reports."""

    runner: Runner
    transport: ZeroMQTransport
    moved: asyncio.Event
    cells: list[Cell] = field(default_factory=list)
    writer: MapWriter = field(default_factory=MapWriter)

    def report(self) -> None:
        """Report the cells in the grouped format."""
        self.runner.observe(self.writer.write(self.cells))

    def change(self, index: int) -> None:
        """Toggle one map between healthy and degraded with a failed path."""
        cell = self.cells[index]
        degraded = cell.state != "degraded"
        paths = dict(cell.detail["paths"]) | {"failed": int(degraded)}
        self.cells[index] = msgspec.structs.replace(
            cell,
            state="degraded" if degraded else "healthy",
            reasons=("path-failed",) if degraded else (),
            detail=dict(cell.detail) | {"paths": paths},
            observed_at=time.time(),
        )
        self.report()


def run_members(pipe: Connection, token: str, listens: list[str], pattern: str, maps: int) -> None:
    """Run members named `m1`, `m2`, …, each reporting a copy of the maps of the node `pattern`, once that node reports `maps` maps.

    The process sends the members' total cell count whenever it grows, and "ready" once all members have each other's cells. After
    that, each received (member, index) pair changes one cell, and None stops the process.
    """
    try:
        asyncio.run(_run_members(pipe, JoinToken.parse(token), listens, pattern, maps))
    except (TimeoutError, KeyboardInterrupt) as error:
        sys.exit(f"crowd: {error!r}")


async def _run_members(pipe: Connection, token: JoinToken, listens: list[str], pattern: str, maps: int) -> None:
    members = [await join_member(token, f"m{number}", listen) for number, listen in enumerate(listens, 1)]
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(member.runner.run()) for member in members]
        progress_task = group.create_task(_report_progress(pipe, members))
        for member in members:
            member.cells = [cell.decoded() for cell in await _wait_for_maps(member, pattern, maps)]
        for member in members:
            entries = member.runner.engine.health.streams[pattern].entries
            member.cells += [entry.cell.decoded() for (kind, _), entry in entries.items() if kind in (NODE_FACTS, AUDIT_FACTS)]
            member.report()
        for member in members:
            for number in range(1, len(members) + 1):
                await _wait_for_maps(member, f"m{number}", maps)
        progress_task.cancel()
        pipe.send("ready")
        done = asyncio.Event()

        def on_command() -> None:
            command: Any = pipe.recv()
            if command is None:
                done.set()
            else:
                member, index = command
                members[member].change(index)

        asyncio.get_running_loop().add_reader(pipe.fileno(), on_command)
        await done.wait()
        for task in tasks:
            task.cancel()
    for member in members:
        await member.runner.stop()
        member.transport.close()


async def _report_progress(pipe: Connection, members: list[EngineMember]) -> None:
    """Report the cell count whenever it grows, so that the parent can distinguish a slow machine from a stall."""
    reported = 0
    while True:
        cell_count = sum(len(stream.entries) for member in members for stream in member.runner.engine.health.streams.values())
        if cell_count > reported:
            pipe.send(cell_count)
            reported = cell_count
        await asyncio.sleep(PROGRESS_SECONDS)


async def _wait_for_maps(member: EngineMember, node: str, least: int) -> list[MapCell]:
    """Wait until the member knows at least `least` healthy maps of `node`, and return them."""
    reader = MapReader()
    while True:
        member.moved.clear()
        stream = member.runner.engine.health.streams.get(node)
        if stream is not None:
            cells = [cell for cell in reader.read(stream.entries).cells.values() if cell.state == "healthy"]
            if len(cells) >= least:
                return cells
        await member.moved.wait()


class _SelectiveTransport(ZeroMQTransport):
    """A transport that can be restricted to one peer."""

    only_key: str | None = None

    def add_peer(self, key: str, endpoint: str) -> None:
        if self.only_key in (None, key):
            super().add_peer(key, endpoint)


async def join_member(token: JoinToken, name: str, listen: str, *, only_peer: str | None = None, pull_ms: int = 1_000) -> EngineMember:
    """Join the cluster and return the member, which is not running yet. With `only_peer`, it connects only to the node of that name."""
    keys, actor = NodeKeys.generate(), secrets.token_bytes(ACTOR_BYTES)
    request = build_join_request(token, name, actor, keys, listen)
    deadline = time.monotonic() + JOIN_SECONDS
    while True:
        try:
            reply = await request_join(token, request, JOIN_SECONDS)
            break
        except UnavailableError as error:
            if error.code != JOIN_BUSY or time.monotonic() > deadline:
                raise
            await asyncio.sleep(1)  # on a fast machine, dozens of joins from one address exceed the limit of the join port
    peers = tuple(Member(m.name, m.actor, m.curve_key, m.signing_key, m.endpoint, Role.OBSERVER, MemberState.JOINED) for m in reply.members)
    engine = Engine(
        EngineIdentity(name, actor, 1, secrets.token_bytes(16), keys.sign, verify_signature, peers),
        Replica(reply.cluster, verify_signature, ()),
        {},
        random.Random(secrets.randbits(64)),
        boottime_ms(),
        pull_ms=pull_ms,
    )

    def received(event: TransportEvent) -> None:
        runner.dispatch(event)

    transport = _SelectiveTransport(keys, listen, engine.allowed, received)
    transport.only_key = next((peer.curve_key for peer in peers if peer.name == only_peer), None)
    moved = asyncio.Event()
    runner = Runner(
        engine,
        transport,
        NullEditLog(),
        published=lambda _: moved.set(),
        alarmed=lambda alarm: print(alarm, file=sys.stderr),
        recording=None,
        reserved=lambda: False,
        refusal=lambda: None,
        connection_failures=ConnectionFailures(),
    )
    return EngineMember(runner, transport, moved)
