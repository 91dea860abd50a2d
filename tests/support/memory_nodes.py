"""Nodes that have the core components and do no I/O. The fixture `memory_cluster` starts and stops them."""

import asyncio
import time
from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import partial
from random import Random
from types import SimpleNamespace
from typing import Any

from agent.base.settings.advertised import OwnAddress
from agent.base.settings.schema import GossipSettings
from agent.base.statedir.node_identity import NodeIdentity
from agent.cluster.events.alarms import Alarms
from agent.cluster.view.cluster_view import ClusterView
from agent.edits.writer import EditWriter
from agent.features.membership.members import MemberAdmin
from agent.features.membership.removal import MemberRemoval
from agent.reports.status import _document, lun_json
from gossip.engine import Engine
from gossip.events import Connect, Publish, Tick
from gossip.join.tokens import TokenStore
from gossip.runner import Runner, boottime_ms
from gossip.state import EngineIdentity
from gossip.wire.transport import TransportEvent
from scripts.memory_records import MemoryRecords
from scripts.simulation.memory_transport import MemoryNetwork, MemoryTransport
from store.errors import UnavailableError
from store.health.cells import MULTIPATH_MAP
from store.health.matrix import Freshness
from store.replica.clocks import Dot
from store.replica.edits import SignedEdit
from tests.agent.problems_of import problems_of
from tests.support.edits import Scribe
from tests.support.stand_ins import make_runner, make_view, make_writer
from tests.support.waiting import until


class MemoryLog:
    """An in-memory edit log. Set `broken` to an error message to fail writes, or clear `gate` to block them."""

    def __init__(self) -> None:
        self.edits: list[SignedEdit] = []
        self.broken = ""
        self.gate = asyncio.Event()
        self.gate.set()

    async def commit_edits(self, batch: Iterable[SignedEdit]) -> int:
        await self.gate.wait()
        if self.broken:
            raise UnavailableError(self.broken, code="disk-full")
        self.edits += batch
        return time.monotonic_ns()

    async def install_checkpoint(self, base: bytes, gone: Iterable[Dot], log: Iterable[bytes] | None = None) -> None:
        await self.gate.wait()
        if self.broken:
            raise UnavailableError(self.broken, code="disk-full")

    async def set_epoch(self, epoch: int) -> None:
        await self.gate.wait()


@dataclass
class MemoryNode:
    """The core components of one node, without any I/O."""

    name: str
    engine: Engine
    runner: Runner
    log: MemoryLog
    view: ClusterView
    writer: EditWriter
    members: MemberAdmin
    alarms: Alarms
    published: list[Publish] = field(default_factory=list)

    @property
    def key(self) -> str:
        """Return the node's public key, which is its address on the network."""
        return self.engine.replica.registry.by_name[self.name].curve_key

    @property
    def endings(self) -> MemberRemoval:
        return MemberRemoval(self.engine, self.writer)

    def shown(self, **parts: Any) -> Any:
        """Return a stand-in for `Node` that reports can read. `parts` add or replace attributes."""
        rest = {
            "identity": SimpleNamespace(name=self.name, cluster_name="san"),
            "logins": SimpleNamespace(server_error=""),
            "key_rotation": SimpleNamespace(awaits_signature=False),
            "port_errors": {},
            "own_address": self.members._address,
        }
        node = SimpleNamespace(**vars(self) | rest | parts)
        node.problems = problems_of(node)
        return node

    def status(self, **parts: Any) -> dict[str, Any]:
        """Build the status document synchronously, bypassing the cache of encoded rows."""
        node = self.shown(**parts)
        luns = [lun_json(node, row) for row in node.view.matrix.rows(MULTIPATH_MAP).values()]
        return _document(node, [{name: value for name, value in lun.items() if name != "affects"} for lun in luns])

    def tick(self) -> None:
        """Run the engine's timers."""
        self.runner.dispatch(Tick())


@dataclass
class MemoryCluster:
    """Nodes in one process, connected by a network that can be partitioned. All are admins by default."""

    network: MemoryNetwork
    nodes: dict[str, MemoryNode]

    def __getitem__(self, name: str) -> MemoryNode:
        return self.nodes[name]

    async def converged(self) -> None:
        """Wait until all nodes have the same configuration."""

        def same() -> bool:
            for node in self.nodes.values():
                node.tick()
            return len({tuple(sorted(n.engine.replica.registers.clock.items())) for n in self.nodes.values()}) == 1

        await until("the same configuration everywhere", same)


def memory_node(network: MemoryNetwork, name: str, log: list[SignedEdit]) -> MemoryNode:
    identity = EngineIdentity(name, Scribe.actor(name), 1, name.encode().ljust(16, b"."), partial(Scribe.sign, name), Scribe.verify)
    engine = Engine(identity, Scribe.replica(*log), {}, Random(name), boottime_ms())
    memory_log, view, alarms, published = MemoryLog(), make_view(engine), Alarms(), []

    def publish(change: Publish) -> None:
        published.append(change)
        view.on_change(change)

    def received(event: TransportEvent) -> None:
        runner.dispatch(event)

    member = engine.replica.registry.by_name[name]
    transport = MemoryTransport(network, member.curve_key, member.endpoint, engine.allowed, received)
    runner = make_runner(engine, transport, memory_log, published=publish, alarmed=alarms.raise_alarm)
    writer = make_writer(engine, runner, view)
    birth = NodeIdentity(name, identity.actor, Scribe.cluster, "test")
    address = OwnAddress(GossipSettings(advertise=member.endpoint, join_listen="tcp://127.0.0.1:7947"))
    members = MemberAdmin(engine, writer, view, TokenStore(MemoryRecords()), birth, address)
    members.join_key = member.curve_key
    for effect in engine.start(boottime_ms()):
        if isinstance(effect, Connect):
            transport.add_peer(effect.key, effect.endpoint)
    return MemoryNode(name, engine, runner, memory_log, view, writer, members, alarms, published)


async def wait_until_fresh(cluster: Any) -> None:
    """Wait until every node has a fresh report from every node."""

    def fresh() -> bool:
        for node in cluster.nodes.values():
            node.tick()
        return all(set(node.view.freshness_by_node().values()) == {Freshness.FRESH} for node in cluster.nodes.values())

    await until("all reports are fresh", fresh)
