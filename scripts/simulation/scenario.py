"""A small API for scripted simulation tests: inject faults into specific nodes, act as a user, and inspect the result."""

from collections.abc import Callable, Iterable, Mapping

from scripts.simulation.checks.checker import Checker
from scripts.simulation.convergence import converge
from scripts.simulation.world.disk import SimulatedDisk
from scripts.simulation.world.machine import Machine
from scripts.simulation.world.network import Partition, PartitionShape
from scripts.simulation.world.observer import Violation
from scripts.simulation.world.rotation import SimulatedRotation
from scripts.simulation.world.world import World
from store.document import Options
from store.health.matrix import Freshness
from store.replica.auth.members import Member, Role
from store.replica.edits import RESOLVE

LUN_KEY = "wwid/36005076801810523800000000000000"


class SimulatedCluster:
    """A simulated cluster that starts fully connected. All invariants are checked continuously, and a timeout raises `Violation`."""

    def __init__(self, nodes: int, *, seed: int | str = 1, roles: Mapping[str, Role] | None = None, collect_edits: int = 0) -> None:
        self.world = World(seed, nodes, roles=roles)
        self.check = Checker(self.world)
        self.world.compact_edits = collect_edits
        for machine in list(self.world.machines.values()):
            self.world.start(machine)
        self.until(lambda: self.all_see(Freshness.FRESH), 10, "all nodes see each other")

    def __getitem__(self, name: str) -> Machine:
        return self.world.machines[name]

    # -- time ---------------------------------------------------------------------------------------------------------

    def wait(self, seconds: float) -> None:
        """Advance simulated time."""
        self.world.run(int(seconds * 1_000))

    def until(self, condition: Callable[[], object], seconds: float, description: str) -> float:
        """Advance time until the condition holds, and return the seconds that it took."""
        return self.world.until(condition, int(seconds * 1_000), description, step_ms=50) / 1_000

    def converge(self, seconds: float = 30) -> float:
        """End all faults, wait for convergence, and check that no edit was lost. Return the seconds that it took."""
        return converge(self.check, int(seconds * 1_000)) / 1_000

    # -- the network --------------------------------------------------------------------------------------------------

    def split(self, *sides: Iterable[str], loud: bool = False) -> None:
        """Partition the network so that nodes only reach others on the same side."""
        for side in sides:
            self.world.connections.cut(Partition(PartitionShape.BOTH, frozenset(side)), loud=loud)

    def one_way(self, side: Iterable[str], other: Iterable[str], shape: PartitionShape = PartitionShape.PORT) -> None:
        """Drop the packets from `side` to `other`, or block connections in that direction, depending on `shape`."""
        self.world.connections.cut(Partition(shape, frozenset(side), frozenset(other)), loud=True)

    def heal(self) -> None:
        """End all partitions."""
        for cut in list(self.world.net.partitions):
            self.world.connections.heal(cut)

    def set_loss(self, share: float) -> None:
        """Drop this fraction of all messages from now on."""
        self.world.net.loss = share

    # -- nodes --------------------------------------------------------------------------------------------------------

    def kill(self, *names: str) -> None:
        for name in names:
            self.world.crash(self[name])

    def start(self, *names: str) -> None:
        for name in names:
            self.world.start(self[name])

    def stop(self, *names: str) -> None:
        """Pause the processes, like SIGSTOP."""
        for name in names:
            self.world.pause(self[name])

    def suspend(self, *names: str) -> None:
        """Pause the whole machines, like suspending a virtual machine."""
        for name in names:
            self.world.pause(self[name], suspended=True)

    def resume(self, *names: str) -> None:
        """Resume stopped or suspended nodes."""
        for name in names:
            self.world.resume(self[name])

    def backup(self, name: str) -> None:
        self.world.take_backup(self[name])

    def restore(self, name: str, *, whole: bool) -> None:
        """Kill the node, restore its backup (only the database, or the whole machine), and restart it."""
        self.kill(name)
        self.world.restore(self[name], whole=whole)
        self.start(name)

    def wipe(self, name: str) -> None:
        """Kill the node, delete its database, and restart it. The watermark file is kept."""
        self.kill(name)
        self.world.wipe(self[name])
        self.start(name)

    def clone(self, name: str) -> str:
        """Start a second machine from an image of this one, and return its label."""
        twin = self.world.clone(self[name])
        self.world.start(twin)
        return twin.label

    def relay(self, name: str, author: Member, changes: Mapping[str, Options | None], seen: SimulatedDisk | None = None) -> None:
        """Make the node relay an edit that is signed with the keys of `author` and backdated to the disk `seen`."""
        self.kill(name)
        self.world.inject_edit(self[name], author, changes, seen)
        self.start(name)

    def destroy(self, name: str) -> None:
        """Shut a machine down permanently."""
        self.world.destroy(self[name])

    # -- users --------------------------------------------------------------------------------------------------------

    def write(self, name: str, key: str, value: Options | None) -> None:
        """Write one section, or delete it if `value` is None, and wait for the acknowledgement."""
        self._await_accepted(name, self.world.edit(self[name], {key: value}))

    def resolve(self, name: str, key: str, value: Options | None) -> None:
        """Resolve a conflict, covering all siblings that the node has."""
        siblings = self[name].running.replica.registers.siblings(key)
        self._await_accepted(name, self.world.edit(self[name], {key: value}, kind=RESOLVE, covers={key: tuple(s.dot for s in siblings)}))

    def rotate(self, name: str) -> SimulatedRotation:
        """Rotate the node's keys, and wait until it runs with the new ones."""
        rotation = SimulatedRotation(self.world, self[name])
        self._await_accepted(name, rotation.request)
        self.until(lambda: self[name].member == rotation.new, 5, f"{name} has new keys")
        return rotation

    def refused(self, name: str, key: str, value: Options | None) -> str:
        """Attempt a write that must be rejected, and return the error code."""
        request = self.world.edit(self[name], {key: value})
        self.until(lambda: request in self[name].rejected, 2, f"{name} refuses to write {key}")
        return self[name].rejected[request].code

    def _await_accepted(self, name: str, request: int) -> None:
        machine = self[name]
        self.until(lambda: request in machine.accepted or request in machine.rejected, 5, f"{name} answers a write")
        if request in machine.rejected:
            raise Violation(1, name, f"a write is refused: {machine.rejected[request]}", self.world.now)

    # -- inspection ---------------------------------------------------------------------------------------------------

    def value(self, name: str, key: str) -> Options | None:
        return self[name].running.replica.registers.value(key)

    def conflicts(self, name: str) -> list[str]:
        return self[name].running.replica.registers.conflicts

    def sees(self, at: str, of: str) -> Freshness:
        return self[at].running.freshness(of, self[at].now(self.world.now))

    def all_see(self, freshness: Freshness, *names: str) -> bool:
        """Return whether every running node sees the named nodes (by default, all others) with this freshness."""
        up = self.world.up
        targets = names or tuple(machine.name for machine in self.world.members if not machine.retired)
        return all(self.sees(a.label, name) is freshness for a in up for name in targets if name != a.name)

    def alarms(self, name: str) -> set[str]:
        return {alarm.code for alarm in self[name].alarms}
