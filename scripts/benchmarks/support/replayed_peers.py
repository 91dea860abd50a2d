"""Peers that replay the health reports of one real agent, each with its own host ports.

The peers are real engines in one process. Each has its own keys and its own connection to the agent. They copy cells without
interpreting them, so they send the format of the cluster's feature level.

The peers do not connect to each other, because that work grows with the square of their number. They share their streams in memory
instead, so the agent sees a cluster in which every member is up to date.
"""

import asyncio
import contextlib
import multiprocessing
from collections.abc import Iterator, Sequence
from multiprocessing.connection import Connection

import msgspec

from gossip.join.tokens import JoinToken
from gossip.runner import boottime_ms
from scripts.benchmarks.support.harness import WAIT_SECONDS
from scripts.benchmarks.support.many_engines import EngineMember, join_member
from scripts.cluster.nodes import Node
from scripts.cluster.ports import free_ports
from store.health.cells import Cell
from store.health.streams import ABSENT_STATE, HealthStream

CHECK_SECONDS = 0.05
ALIVE_SECONDS = 0.5

Positions = dict[str, tuple[int, ...]]
"""The epoch and the sequence number of each node's latest report."""


class ReplayedPeers:
    """The control of the peers. At first, all of them repeat each report immediately."""

    def __init__(self, pipe: Connection) -> None:
        self._pipe = pipe

    def hold(self) -> None:
        """Let no peer repeat further reports."""
        self.release(0, (0, 0))

    def release(self, count: int, position: tuple[int, ...]) -> Positions:
        """Let the first `count` peers repeat the agent's reports. Return their positions once they have repeated the one at `position`."""
        self._pipe.send((count, position))
        if not self._pipe.poll(WAIT_SECONDS):
            raise AssertionError("the peers have not received the agent's report")
        positions: Positions = self._pipe.recv()
        return positions


@contextlib.contextmanager
def replayed_peers(node: Node, own_prefix: str, prefixes: Sequence[str]) -> Iterator[ReplayedPeers]:
    """Start one peer per prefix, without waiting for them. Each replaces `own_prefix` in the node's port names with its own."""
    token = node.ask("POST", "/v1/members/tokens", {"uses": len(prefixes)}).json["token"]
    ports = dict(zip(prefixes, free_ports(len(prefixes)), strict=True))
    spawn = multiprocessing.get_context("spawn")
    parent_end, child_end = spawn.Pipe()
    process = spawn.Process(target=_run, args=(token, node.name, own_prefix, ports, child_end), daemon=True)
    process.start()
    try:
        yield ReplayedPeers(parent_end)
    finally:
        process.terminate()
        process.join(10)


def _run(token: str, agent: str, own_prefix: str, ports: dict[str, int], pipe: Connection) -> None:
    with contextlib.suppress(KeyboardInterrupt):
        asyncio.run(_run_peers(JoinToken.parse(token), agent, own_prefix, ports, pipe))


async def _run_peers(token: JoinToken, agent: str, own_prefix: str, ports: dict[str, int], pipe: Connection) -> None:
    # Every node sends one digest per second to a random peer, so the agent receives one per second in total.
    pull_ms = 1_000 * len(ports)
    peers = {}
    for number, (prefix, port) in enumerate(ports.items(), 1):
        peers[prefix] = await join_member(token, f"m{number}", f"tcp://127.0.0.1:{port}", only_peer=agent, pull_ms=pull_ms)
    async with asyncio.TaskGroup() as group:
        for peer in peers.values():
            group.create_task(peer.runner.run())
        group.create_task(_share_state(list(peers.values())))
        await _replay(agent, own_prefix, peers, pipe)


async def _share_state(peers: Sequence[EngineMember]) -> None:
    """Give each peer the streams and the signs of life that it would get from the other peers."""
    engines = [peer.runner.engine for peer in peers]
    streams = {engine.identity.name: engine.health.own.stream for engine in engines}
    while True:
        now_ms = boottime_ms()
        for engine in engines:
            for name in engine.mesh.other_members:
                engine.failure_detector.record_alive(name, now_ms, 0)
                if name in streams:
                    engine.health.streams[name] = streams[name]
        await asyncio.sleep(ALIVE_SECONDS)


async def _replay(agent: str, own_prefix: str, peers: dict[str, EngineMember], pipe: Connection) -> None:
    """Repeat each new report of the agent on the released peers, and answer the requests of `ReplayedPeers.release`."""
    streams = next(iter(peers.values())).runner.engine.health.streams
    copies: dict[str, dict[bytes, Cell]] = {prefix: {} for prefix in peers}
    replayed: dict[str, tuple[int, int]] = {}
    released, awaited = list(peers), None
    while True:
        await asyncio.sleep(CHECK_SECONDS)
        if pipe.poll():
            count, awaited = pipe.recv()
            released = list(peers)[:count]
        if (stream := streams.get(agent)) is None:
            continue
        position = stream.head.content
        behind = [prefix for prefix in released if replayed.get(prefix) != position]
        cells = _cells_by_json(stream) if behind else {}
        for prefix in behind:
            # The engine skips the cells that are the same objects as in its last report.
            before = copies[prefix]
            copies[prefix] = {encoded: before.get(encoded) or _copy(cell, encoded, own_prefix, prefix) for encoded, cell in cells.items()}
            peers[prefix].runner.observe(list(copies[prefix].values()))
            replayed[prefix] = position
            await asyncio.sleep(0)
        if awaited is not None and position >= awaited:
            engines = [peers[prefix].runner.engine for prefix in released]
            pipe.send({engine.identity.name: engine.health.own.stream.head.content for engine in engines})
            awaited = None


def _cells_by_json(stream: HealthStream) -> dict[bytes, Cell]:
    cells = [cell.decoded() for cell in stream.cells() if cell.state != ABSENT_STATE]
    return {msgspec.json.encode(cell): cell for cell in cells}


def _copy(cell: Cell, encoded: bytes, own_prefix: str, prefix: str) -> Cell:
    renamed = encoded.replace(own_prefix.encode(), prefix.encode())
    return cell if renamed == encoded else msgspec.json.decode(renamed, type=Cell)
