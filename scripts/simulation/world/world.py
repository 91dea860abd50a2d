"""The simulated world: machines, a network and virtual time, with operations to start, crash, pause, restore and clone machines.

The world performs the engines' effects and delivers their events. It reports all of this to its observer, which does the checking.
"""

from collections.abc import Callable, Iterable, Mapping
from random import Random

import msgspec

from apply.cells.map_reports import MapWriter
from gossip.engine import TICK_MS
from gossip.events import LocalEdit, LocalSnapshot, Tick
from scripts.simulation.world import fake_keys, product_hooks
from scripts.simulation.world.disk import MachineImage, SimulatedDisk
from scripts.simulation.world.machine import Machine
from scripts.simulation.world.network import TCP_TIMEOUT_MS
from scripts.simulation.world.observer import Violation
from scripts.simulation.world.runner import SimulatedRunner
from scripts.simulation.world.shared_state import WorldState
from scripts.simulation.world.storage import HEALTH_ROWS_MS
from scripts.simulation.world.trace import RunTrace
from store.document import Options
from store.health.cells import Cell
from store.health.storage_format import decode_stream
from store.replica.auth.members import Member, Role
from store.replica.clocks import Dot
from store.replica.edits import CHANGE
from store.replica.replica import Replica

SMALL_CLUSTER_NODES = 32
"""Up to this number of nodes, all checks run after each event. In a larger cluster they run once per simulated second."""
WALL_EPOCH_MS = 1_700_000_000_000
MAP_FORMAT_MS = 30_000
"""Half of the machines group their maps. After this time, each changes to the other format."""


class World(WorldState):
    """A simulated cluster. Initially all members are admitted, but none is running."""

    def __init__(self, seed: int | str, count: int, *, trace: RunTrace | None = None, roles: Mapping[str, Role] | None = None) -> None:
        super().__init__(seed, trace)
        self.small = count <= SMALL_CLUSTER_NODES
        self.compact_edits = 256
        self._requests = 0
        self.reported_maps: set[tuple[str, frozenset[tuple[str, str]]]] = set()
        """Each node with each combination of map states that its host has had."""
        self._runner = SimulatedRunner(self, self.crash)
        self.connections = self._runner.wires
        members = [fake_keys.fake_member(f"n{n}", (roles or {}).get(f"n{n}", Role.ADMIN)) for n in range(1, count + 1)]
        self.founding = fake_keys.founding_log(members)
        """The edits that every machine starts with."""
        self._prepared = Replica(fake_keys.SIMULATED_CLUSTER_ID, fake_keys.fake_verify, self.founding)
        dots = {signed.dot: signed.raw for signed in self.founding}
        for member in members:
            machine = self.add(member)
            machine.disk.append(dots)
            machine.disk.pristine = True
            machine.watermark.least = machine.watermark.ceiling = sum(1 for dot in dots if dot.actor == member.actor)

    # -- machines -----------------------------------------------------------------------------------------------------

    def add(self, member: Member, *, label: str = "", bootstrap: Iterable[Member] = ()) -> Machine:
        """Add a machine that has an empty disk and is not running."""
        machine = Machine(len(self.machines), label or member.name, member, bootstrap=tuple(bootstrap))
        machine.booted_ms = self.now - self.random.randrange(10_000_000)
        machine.reservation_size = self.random.choice((1, 1, 4, 64))
        self.machines[machine.label] = machine
        self.by_key.setdefault(member.curve_key, []).append(machine)
        return machine

    def start(self, machine: Machine, *, foreign_key: bytes = b"") -> None:
        """Start the process as the agent does: check the keys and the watermark, and make the new epoch durable before sending."""
        assert machine.engine is None and not machine.gone
        disk, watermark = machine.disk, machine.watermark
        replica = self._load(disk)
        member = msgspec.structs.replace(machine.member, signing_key=foreign_key or machine.member.signing_key)
        if not product_hooks.keys_are_valid(member, replica, machine.bootstrap):
            if not foreign_key:
                raise Violation(7, machine.label, "the agent rejects its own keys", self.now)
            self.coverage["foreign key refused"] += 1
            return
        counter = replica.registers.clock.get(machine.member.actor, 0)
        if not watermark.fits(disk.epoch, counter, replica.registers.clock):
            watermark.restored = True
            watermark.least, watermark.ceiling = 0, max(watermark.ceiling, counter)
        disk.epoch = max(disk.epoch, watermark.epoch) + 1
        watermark.epoch = disk.epoch
        machine.incarnation += 1
        now = machine.now(self.now)
        rows = disk.health[-1] if disk.health else {}
        streams = {name: decode_stream(blob, now) for name, blob in rows.items() if name != machine.name}
        machine.engine = product_hooks.make_engine(
            member, replica, streams, disk.epoch, self.random.randbytes(16), machine.bootstrap, watermark.restored,
            Random(self.random.getrandbits(64)), now, self.compact_edits,
        )  # fmt: skip
        machine.paused, machine.since_ms, machine.crash_at, machine.writing = False, self.now, -1, None
        machine.inbox, machine.links, machine.apply_due = [], {}, -1
        self.trace.note(self.now, machine.label, "*", f"started, epoch {disk.epoch}{', restored' if watermark.restored else ''}")
        self.observer.on_start(machine)
        self._runner.perform(machine, machine.engine.start(now))
        self._runner.tick_at(machine, self.now + self.random.randrange(1, TICK_MS))
        if self.small:
            self.later(self.random.randrange(1, HEALTH_ROWS_MS), machine, self._runner.storage.save_health, machine)
        machine.map_writer = MapWriter()
        self.report(machine, machine.map_states or {"36000": "healthy"})
        self._runner.schedule_apply(machine)

    def _load(self, disk: SimulatedDisk) -> Replica:
        if disk.pristine and hasattr(self._prepared, "copy"):
            copied: Replica = self._prepared.copy()
            return copied
        return product_hooks.make_replica(fake_keys.SIMULATED_CLUSTER_ID, disk.rows, disk.checkpoint)

    def crash(self, machine: Machine) -> None:
        """Kill the process, like SIGKILL or a power failure.

        A transaction in progress is either fully written or lost. The latest health rows may be lost.
        """
        engine = machine.engine
        assert engine is not None
        self.trace.note(self.now, machine.label, "*", "crashed")
        machine.counters += engine.counters
        self._runner.storage.save_health(machine, again=False)
        if machine.disk.health:
            keep = self.disks.randrange(len(machine.disk.health))
            del machine.disk.health[keep + 1 :]
        if (writing := machine.writing) is not None:
            persisted = self.disks.random() < 0.5
            self.coverage["torn commit kept" if persisted else "torn commit lost"] += 1
            if persisted:
                self._runner.storage.persist(machine, writing)
            else:
                self.observer.on_write_lost(machine, writing)
        machine.engine, machine.writing, machine.paused = None, None, False
        machine.incarnation += 1
        machine.inbox = []
        for link in machine.links.values():
            link.reset()
        machine.links = {}
        for other in self.machines.values():
            peer_link = other.links.get(machine.key)
            if peer_link is not None and peer_link.up and peer_link.target == machine.label:
                self.connections.link_lost(other, peer_link, self.random.randint(1, 5))
        self.observer.on_crash(machine)

    def pause(self, machine: Machine, *, suspended: bool = False) -> None:
        """Pause the process, like SIGSTOP: its connections stay open and its input is queued.

        With `suspended`, the kernel is paused too, so its peers' connections time out.
        """
        machine.paused, machine.suspended, machine.since_ms = True, suspended, self.now
        self.trace.note(self.now, machine.label, "*", "suspended" if suspended else "stopped")
        if suspended:
            self.at(self.now + TCP_TIMEOUT_MS, self._time_out_connections, machine, machine.incarnation, self.now)

    def _time_out_connections(self, machine: Machine, incarnation: int, since: int) -> None:
        if machine.incarnation == incarnation and machine.paused and machine.since_ms == since:
            for other in self.machines.values():
                link = other.links.get(machine.key)
                if link is not None and link.up and link.target == machine.label:
                    self.connections.link_lost(other, link, 1)

    def resume(self, machine: Machine) -> None:
        """Resume the process, like SIGCONT. After a long suspend, it finds that its connections are dead."""
        if machine.engine is None or not machine.paused:
            return
        incarnation = machine.incarnation
        timed_out = machine.suspended and self.now - machine.since_ms >= TCP_TIMEOUT_MS
        machine.paused, machine.since_ms = False, self.now
        self.trace.note(self.now, machine.label, "*", "goes on")
        waiting, machine.inbox = machine.inbox, []
        if self.random.random() < 0.5:
            self._runner.dispatch(machine, Tick())
        for inbound in waiting:
            if machine.incarnation != incarnation:
                return
            self._runner.deliver(machine, inbound)
        if machine.incarnation != incarnation:
            return
        if timed_out:
            for link in list(machine.links.values()):
                if link.up:
                    self.connections.link_lost(machine, link, 1)
        self._runner.dispatch(machine, Tick())

    def take_backup(self, machine: Machine) -> None:
        """Take a backup of the machine's current storage."""
        machine.backup = MachineImage(machine.disk.copy(), machine.watermark.copy(), dict(machine.host))

    def restore(self, machine: Machine, *, whole: bool) -> None:
        """Restore the database, or the whole machine, from the backup. The process must be down."""
        assert machine.engine is None and machine.backup is not None
        before = machine.disk
        machine.disk = machine.backup.disk.copy()
        if whole:
            machine.watermark = machine.backup.watermark.copy()
            machine.host = dict(machine.backup.host)
            machine.booted_ms = self.now
        self.coverage["whole machine restored" if whole else "database restored"] += 1
        self.observer.on_disk_replaced(machine, before)

    def wipe(self, machine: Machine) -> None:
        """Delete the database, but keep the watermark file, which lists the peers. The process must be down."""
        assert machine.engine is None
        before = machine.disk
        machine.disk = SimulatedDisk()
        machine.bootstrap = tuple(m.member for m in self.members if m is not machine)
        self.coverage["database wiped"] += 1
        self.observer.on_disk_replaced(machine, before)

    def inject_edit(self, relay: Machine, author: Member, changes: Mapping[str, Options | None], seen: SimulatedDisk | None = None) -> None:
        """Inject an edit by `author` into the log of `relay`, which will forward it. The process must be down.

        The edit's context is everything on the relay's disk, unless it is backdated to the older disk `seen`.
        """
        assert relay.engine is None
        seen = seen or relay.disk
        signed = fake_keys.forge_edit(author, changes, self._load(seen).registers.clock, self.random.randbytes(16))
        relay.disk.edit_set = self.observer.on_edit_injected(relay, signed, seen)
        relay.disk.append({signed.dot: signed.raw})
        self.coverage["traitor's edit relayed"] += 1

    def clone(self, machine: Machine) -> Machine:
        """Create a second machine from a current image of this one, with the same keys and the same address."""
        twin = self.add(machine.member, label=f"{machine.label}'")
        twin.disk, twin.watermark, twin.host = machine.disk.copy(), machine.watermark.copy(), dict(machine.host)
        twin.bootstrap, twin.map_states, twin.max_level, twin.clone = machine.bootstrap, dict(machine.map_states), machine.max_level, True
        self.coverage["machine cloned"] += 1
        self.observer.on_clone(machine)
        return twin

    def destroy(self, machine: Machine) -> None:
        """Shut the machine down permanently."""
        if machine.engine is not None:
            self.crash(machine)
        machine.gone = True
        self.observer.on_excluded(machine)

    # -- actions of users and tests -----------------------------------------------------------------------------------

    @property
    def admins(self) -> list[Machine]:
        """The running machines that currently have the admin role."""
        return [m for m in self.members if m.up and (me := m.running.member) is not None and me.role is Role.ADMIN and me.active]

    def edit(
        self,
        machine: Machine,
        changes: Mapping[str, Options | None],
        *,
        kind: str = CHANGE,
        covers: Mapping[str, tuple[Dot, ...]] | None = None,
    ) -> int:
        """Submit a user's write on this machine, and return the request number."""
        self._requests += 1
        wall = (WALL_EPOCH_MS + self.now + machine.wall_offset_ms) / 1000
        reserved = machine.engine is not None and machine.watermark.ceiling > machine.engine.replica.registers.clock.get(
            machine.member.actor, 0
        )
        self._runner.dispatch(
            machine, LocalEdit(self._requests, changes, wall, f"u{self._requests}", kind, covers or {}, reserved=reserved)
        )
        return self._requests

    def report(self, machine: Machine, states: Mapping[str, str]) -> None:
        """Report the current states of the host's maps to its engine."""
        machine.map_states = dict(states)
        wall = (WALL_EPOCH_MS + self.now + machine.wall_offset_ms) / 1000
        cells = tuple(Cell("multipath.map", wwid, state, observed_at=wall) for wwid, state in states.items())
        self.reported_maps.add((machine.name, frozenset(states.items())))
        if (machine.index + self.now // MAP_FORMAT_MS) % 2:
            cells = tuple(machine.map_writer.write(cells))
        else:
            machine.map_writer = MapWriter()
        incarnation, task_cells = machine.task_cells
        self._runner.dispatch(machine, LocalSnapshot(cells + (task_cells if incarnation == machine.incarnation else ())))


Action = Callable[[World, Random], bool]
"""A random user action or fault. It returns False if there was no suitable target."""
