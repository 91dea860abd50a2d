"""Three agents with simulated hosts in one process, under a fake clock.

Polling, gossip, diagnosis, reports and alerts are the real code. The apply loop is left out, and the guests, the audit's facts and the
results of tasks come from the truth. The gossip protocol has a clock of its own that advances by one second in each round, so that ten
minutes can pass for health and alerts without a thousand heartbeats.
"""

import asyncio
import contextlib
import secrets
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from random import Random
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

from agent.base.settings.advertised import OwnAddress
from agent.base.settings.schema import GossipSettings, MultipathSettings, NodeSettings, Settings
from agent.base.statedir.node_identity import NodeIdentity
from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.events.alarms import Alarms
from agent.edits.writer import ExpectedDigests
from agent.features.alerts.destinations import DeliveryError, Destination
from agent.features.alerts.message import AlertMessage
from agent.features.incidents.model import TrackerState
from agent.features.incidents.tracker import Tracker
from agent.features.membership.members import MemberAdmin
from agent.host.loops import Host
from agent.host.shared_state import HostState
from apply.cells.apply_outcome import ApplyOutcome, ApplyState
from apply.cells.audit.current_mounts import CurrentMount, CurrentMountFacts, RivalMount
from apply.cells.audit.facts import facts_cell
from apply.cells.audit.usable import WRITES, FailedFileSystem, UsableFacts
from apply.cells.direct_disks import direct_disk_cells
from apply.cells.guests import Guest, Guests
from apply.cells.multipath_map import with_uses
from apply.health.identify_paths import identify_path
from apply.host.sysfs import Sysfs
from apply.simulated.commands import execute_command
from apply.simulated.multipathd import SimulatedDaemon
from apply.simulated.tree.host import HostTree
from apply.volumes.direct.disks import HostDisks
from gossip.engine import TICK_MS, Engine
from gossip.events import Publish, Tick
from gossip.join.tokens import TokenStore
from gossip.runner import boottime_ms
from gossip.state import EngineIdentity
from scripts.memory_records import MemoryRecords
from scripts.simulation.memory_transport import MemoryNetwork, MemoryTransport
from store.document import SAN_PREFIX
from store.health.cells import MULTIPATH_MAP, Cell
from store.health.storage_format import decode_stream, encode_stream
from store.replica.feature_level import LEVEL_KEY, MAX_LEVEL, level_value
from tests.agent.problems_of import alerts_of, problems_of
from tests.agent.sequences.tasks import SimulatedTasks
from tests.agent.sequences.truth import (
    ARRIVING,
    DOMAINS,
    FILE_SYSTEM_ERRORS,
    GUESTS,
    IO_FAILING,
    LUNS,
    NODES,
    PATHS,
    PAUSING_NODE,
    WRITERS,
    HostLun,
    PathState,
    Truth,
)
from tests.support.edits import Scribe
from tests.support.memory_nodes import MemoryLog
from tests.support.stand_ins import make_poll_loop, make_runner, make_view, make_writer


class Clock:
    """The fake time: `now` is in seconds, `gossip_ms` is the protocol's clock."""

    def __init__(self) -> None:
        self.now = 1000.0
        self.gossip_ms = 1_000_000

    def monotonic(self) -> float:
        return self.now

    def wall(self) -> float:
        return 1_700_000_000 + self.now

    @contextlib.contextmanager
    def installed(self) -> Iterator[None]:
        """Replace the clocks of the process. Hypothesis needs the real ones between steps."""
        with patch.multiple(time, monotonic=self.monotonic, time=self.wall, clock_gettime_ns=lambda _: self.gossip_ms * 1_000_000):
            yield


def device(wwid: str, path: int) -> str:
    """Return the name of a path's block device."""
    return "sd" + "abcdefgh"[LUNS.index(wwid) * len(PATHS) + path]


def array_port(path: int) -> str:
    """Return the WWPN of the array port of a path."""
    return f"500143802420000{path + 1}"


class SimulatedHost:
    """A simulated multipathd and its tree, which show the true state. It serves as the agent's client."""

    def __init__(self, directory: Path, name: str, truth: Truth, clock: Clock) -> None:
        self.root = directory / name
        self._name, self._truth, self._clock = name, truth, clock
        self.root.mkdir()
        (self.root / "wwids").write_text("".join(f"/{wwid}/\n" for wwid in LUNS))
        self.boot()

    def boot(self) -> None:
        self._write()
        self._daemon, self._tree = SimulatedDaemon(self.root, self.root / "luns.toml", self._clock.monotonic), HostTree(self.root)
        self._tree.update(self._daemon)

    def update(self) -> None:
        """Show the current true state."""
        self._write()
        self._daemon.refresh()
        self._tree.update(self._daemon)

    def with_guests_and_facts(self, cells: list[Cell]) -> list[Cell]:
        """Return the cells of a poll with the results of the host's other readers."""
        guests = {wwid: Guest("vm", number) for number, (node, wwid) in GUESTS.items() if node == self._name}
        faults = {wwid: self._truth.luns[self._name, wwid].faults for wwid in LUNS}
        failing = [wwid for wwid in LUNS if IO_FAILING in faults[wwid]]
        stopped = [
            FailedFileSystem(f"/dev/mapper/{wwid}", [f"/srv/{wwid[-1]}"], [wwid]) for wwid in LUNS if FILE_SYSTEM_ERRORS in faults[wwid]
        ]
        result = [facts_cell(UsableFacts.SUBJECT, UsableFacts({WRITES: failing} if failing else {}, stopped)), *direct_disk_cells([], 0)]
        result.append(facts_cell(CurrentMountFacts.SUBJECT, CurrentMountFacts(list(self._double_mounts()), guests=list(self._domains()))))
        for cell in cells:
            has_map = cell.kind == MULTIPATH_MAP and self._truth.luns[self._name, cell.id].map_size
            if not has_map:
                result.append(cell)
                continue
            domains = [Guest("libvirt", name=DOMAINS[cell.id])] if self._truth.guest_fault(self._name, cell.id) else []
            result.append(with_uses(cell, ["open"], Guests([*domains, guests[cell.id]], complete=True)))
        return result

    def _double_mounts(self) -> Iterator[CurrentMount]:
        for wwid in sorted(self._truth.mounted_twice) if self._name in WRITERS else ():
            rivals = [RivalMount(node, node + wwid, "/srv", has_confirmed=True) for node in WRITERS if node != self._name]
            yield CurrentMount([(wwid, "")], "/srv", token=self._name + wwid, rivals=rivals)

    def _domains(self) -> Iterator[CurrentMount]:
        for wwid, name in DOMAINS.items():
            if not self._truth.guest_fault(self._name, wwid):
                continue
            others = [node for node in WRITERS if node != self._name and wwid in self._truth.running_twice]
            rivals = [RivalMount(node, node + name, name, has_confirmed=True) for node in others]
            halted_on = [wwid] if self._name == PAUSING_NODE and wwid in self._truth.paused else []
            yield CurrentMount([(wwid, "")], name, bool(halted_on), token=self._name + name, rivals=rivals, halted_on=halted_on)

    def run(self, command: str) -> str:
        reply = execute_command(self._daemon, command, root=True)
        self._tree.update(self._daemon)
        return reply

    async def ask(self, command: str) -> str:
        return self.run(command)

    def conversation(self) -> contextlib.AbstractContextManager["SimulatedHost"]:
        return contextlib.nullcontext(self)

    def _write(self) -> None:
        (self.root / "luns.toml").write_text("".join(self._lun(wwid, self._truth.luns[self._name, wwid]) for wwid in LUNS))

    def _lun(self, wwid: str, lun: HostLun) -> str:
        text = f'[[lun]]\nwwid = "{wwid}"\nvendor = "LAB"\nproduct = "DISK"\nsize_bytes = {lun.size * 2**30}\nopen = true\n'
        text += f'serial = "{lun.serial}"\n'
        for path in PATHS:
            state = "faulty" if lun.paths[path] is PathState.FAILED else "ready"
            text += f'[[lun.path]]\ndev = "{device(wwid, path)}"\nstate = "{state}"\nphase = "{self._phase(lun, path)}"\n'
            text += f'host_wwpn = "0x2100000e1e000{self._name[1]}0{path % 2}"\ntarget_wwpn = "0x{array_port(path)}"\n'
            text += 'target_wwnn = "0x5001438024200000"\n'
        return text

    def _phase(self, lun: HostLun, path: int) -> str:
        state = lun.paths[path]
        if state is PathState.GONE:
            return "removed"
        if state in ARRIVING:
            return state.value
        if path in lun.blocked:
            return "blocked"
        port_is_down = all(self._truth.luns[self._name, wwid].paths[path] in (PathState.FAILED, PathState.GONE) for wwid in LUNS)
        return "failed" if port_is_down else "mapped"


class Disk:
    """The state that survives a restart of an agent."""

    def __init__(self, edits: list[Any]) -> None:
        self.log, self.records, self.epoch = MemoryLog(), MemoryRecords(), 0
        self.log.edits += edits
        self.streams: dict[str, bytes] = {}


class Agent:
    """One run of an agent, wired as in `agent.wiring`. It stands in for `Node` and for `Host`."""

    set_extra_health = Host.set_extra_health

    def __init__(self, cluster: "Cluster", name: str) -> None:
        disk, host = cluster.disks[name], cluster.hosts[name]
        disk.epoch += 1
        nonce = f"{name} {disk.epoch}".encode().ljust(16, b".")
        identity = EngineIdentity(name, Scribe.actor(name), disk.epoch, nonce, partial(Scribe.sign, name), Scribe.verify)
        streams = {node: decode_stream(row, boottime_ms()) for node, row in disk.streams.items()}
        self.engine = engine = Engine(identity, Scribe.replica(*disk.log.edits), streams, Random(nonce), boottime_ms())
        member = engine.replica.registry.by_name[name]
        self.settings = Settings(node=NodeSettings(name=name, state_dir=host.root), gossip=GossipSettings(advertise=member.endpoint))
        self.identity, self.view, self.alarms = NodeIdentity(name, identity.actor, Scribe.cluster, "san"), make_view(engine), Alarms()
        self.transport = MemoryTransport(cluster.network, member.curve_key, member.endpoint, engine.allowed, self._received)
        self.runner = make_runner(engine, self.transport, disk.log, published=self._published, alarmed=lambda _: None)
        self.writer = make_writer(engine, self.runner, self.view)
        self.own_address = OwnAddress(GossipSettings(advertise=member.endpoint, join_advertise=member.endpoint))
        self.members = MemberAdmin(engine, self.writer, self.view, TokenStore(disk.records), self.identity, self.own_address)
        self._state = HostState(name, MultipathSettings(udev="off"))
        self._polling = make_poll_loop(
            self._state,
            client=host,
            devices=Sysfs(host.root / "sys", host.root / "run/udev/data"),
            collector_parts={
                "identify_device": HostDisks(host.root, identify_path).running_identity,
                "monotonic": cluster.clock.monotonic,
                "wall": cluster.clock.wall,
            },
            scsi_devices=lambda: host,
            records=disk.records,
            view=self.view,
            runner=self.runner,
            storages=host.with_guests_and_facts,
            uptime=lambda: 86_400,
        )
        self.host, self.clock_skew, self.port_errors = self, SimpleNamespace(offsets=dict), {}
        self.root = host.root
        self.path_io = dict
        self.logins, self.key_rotation = SimpleNamespace(server_error=""), SimpleNamespace(awaits_signature=False)
        self.problems = problems_of(self)
        self.tasks = SimulatedTasks(self._state, self.view, disk.records)
        self.incident_tracker = Tracker(TrackerState(), lambda: secrets.token_hex(4), ())
        with patch("agent.features.alerts.loop.configured_destinations", lambda *_: [Destination("inbox", "inbox", cluster.deliver)]):
            self.alerts = alerts_of(self, disk.records)
        self.runner._perform(engine.start(boottime_ms()))

    @property
    def connectivity(self) -> Any:
        return self._polling.connectivity

    async def poll(self) -> None:
        digest = self.view.config.apply_digest
        if self._state.outcome is None or self._state.outcome.applied != digest:
            self._state.outcome = ApplyOutcome(ApplyState.IN_SYNC, digest, digest, time.time())
        await self.tasks.publish()
        self._state.poll.clear()
        await self._polling._poll()
        self._state.polled.set()

    async def check_alerts(self) -> None:
        async with asyncio.TaskGroup() as group:
            await self.alerts._check(group)
        if self._state.poll.is_set():  # the other nodes learn from the next poll what was sent
            await self.poll()

    def _received(self, event: Any) -> None:
        self.runner.dispatch(event)

    def _published(self, change: Publish) -> None:
        self.view.on_change(change)
        self._polling.on_change(change)


class Cluster:
    """The agents and their hosts. `inbox` has every alert, in order, and `on_alert` also gets its sender's list."""

    def __init__(self, directory: Path, truth: Truth, clock: Clock) -> None:
        self.clock, self.network = clock, MemoryNetwork()
        first = NODES[0]
        edits = [Scribe.founding(first)]
        for name in NODES[1:]:
            edits.append(Scribe.registration(first, Scribe.member(name), {Scribe.actor(first): len(edits)}))
        edits.append(Scribe.edit(first, {LEVEL_KEY: level_value(MAX_LEVEL)}, {Scribe.actor(first): len(edits)}))
        self.disks = {name: Disk(edits) for name in NODES}
        self.hosts = {name: SimulatedHost(directory, name, truth, clock) for name in NODES}
        self.agents: dict[str, Agent] = {}
        self.inbox: list[AlertMessage] = []
        self.inbox_is_down = False
        self.on_alert: Callable[[AlertMessage, Evidence], None] = lambda *_: None

    async def set_up(self) -> None:
        """Start all agents, configure the LUNs and the controllers, and wait until their paths are learned."""
        for name in NODES:
            await self.start(name)
        await self.round(1)
        luns = {f"wwid/{wwid}": {"alias": f"vm-{number}", "nodes": ",".join(NODES)} for number, wwid in enumerate(LUNS)}
        labels = {f"{SAN_PREFIX}label/fc:{array_port(path)}": {"controller": f"CT{path // 2}"} for path in PATHS}  # `ok-to-stop` needs them
        await self.agents[NODES[0]].writer.change(luns | labels, ExpectedDigests())
        for seconds in (1, 1, 601, 1):
            await self.round(seconds)

    async def start(self, name: str) -> None:
        agent = self.agents[name] = Agent(self, name)
        await agent.alerts.open()

    async def stop(self, name: str) -> None:
        agent = self.agents.pop(name)
        await agent.runner.stop()
        agent.transport.close()
        self.disks[name].streams = {node: encode_stream(each) for node, each in agent.engine.health.streams.items() if node != name}

    async def round(self, seconds: float) -> None:
        """Let time pass. Then each agent polls its host, shares the result, and sends the alerts that are due."""
        self.clock.now += seconds
        agents = [self.agents[name] for name in sorted(self.agents)]
        for agent in agents:
            await agent.poll()
        await self._gossip()
        for agent in agents:
            await agent.check_alerts()
        await self._gossip()

    async def deliver(self, message: AlertMessage) -> None:
        if self.inbox_is_down:
            raise DeliveryError("connection refused")
        self.inbox.append(message)
        self.on_alert(message, self.agents[message["node"]].problems.snapshot())

    async def _gossip(self) -> None:
        self.clock.gossip_ms += TICK_MS
        self.network.retry()
        for agent in self.agents.values():
            agent.runner.dispatch(Tick())
        while self.network.run() or any(agent.runner._pending_writes for agent in self.agents.values()):
            await asyncio.sleep(0)
