"""A model of a planned key rotation, which follows the steps of `agent.features.membership.key_rotation` in virtual time."""

from gossip.wire import codec
from gossip.wire.messages import Delta, Hello
from scripts.simulation.world import fake_keys
from scripts.simulation.world.machine import Machine
from scripts.simulation.world.world import World
from store.replica.clocks import covers

ROTATION_POLL_MS = 500


class SimulatedRotation:
    """A key rotation that starts on construction. It survives restarts of the process, like the real progress file next to the keys."""

    def __init__(self, world: World, machine: Machine) -> None:
        self._world = world
        self._machine = machine
        self.old = machine.member
        self.new, changes = fake_keys.fake_rotation(self.old, world.random.randbytes(16))
        self.settled = False
        """Whether every member has the new keys."""
        self.request = world.edit(machine, changes)
        world.at(world.now + world.random.randint(1, 40), self._poll)

    def _poll(self) -> None:
        machine = self._machine
        if machine.gone or self.settled or machine.member not in (self.old, self.new):
            return
        self._world.at(self._world.now + ROTATION_POLL_MS, self._poll)
        if machine.up and machine.running.replica.was_admitted(self.new.actor):
            if machine.member == self.old:
                self._restart_with_new_keys()
            else:
                self._announce_new_keys()

    def _restart_with_new_keys(self) -> None:
        world, machine = self._world, self._machine
        world.crash(machine)
        world.by_key[self.old.curve_key].remove(machine)
        world.by_key[self.new.curve_key] = [machine]
        machine.member = self.new
        machine.watermark.least = machine.watermark.ceiling = 0
        world.start(machine)

    def _announce_new_keys(self) -> None:
        engine, old = self._machine.running, self.old
        dot = engine.replica.authors[self.new.actor][0].by
        lagging = [member for member in engine.replica.registry.active if not covers(engine.clock_of(member.name) or {}, dot)]
        self.settled = not lagging
        hello = Hello(fake_keys.SIMULATED_CLUSTER_ID, old.name, old.actor, codec.VERSION_MIN, codec.VERSION_MAX, engine.identity.boot_nonce)
        delta = Delta(edits=(engine.replica.raw(dot) or b"",))
        for member in lagging:
            if not engine.connected(member.name):
                self._world.connections.announce_key(self._machine, old.curve_key, member.curve_key, (hello, delta))
