"""Accidental faults of the network, disks, processes, clocks and machine images.

Each fault ends after a random time, or at the end of the run.
"""

from random import Random

from scripts.simulation.world import product_hooks
from scripts.simulation.world.machine import Machine
from scripts.simulation.world.network import Partition, PartitionShape
from scripts.simulation.world.sections import SECTION_KEYS, random_value
from scripts.simulation.world.world import Action, World
from store.document import Changes

YEAR_MS = 365 * 86_400_000


def _random_running(world: World, random: Random) -> Machine | None:
    candidates = [m for m in world.up if not m.gone]
    return random.choice(candidates) if len(candidates) > 1 else None


# -- the network ------------------------------------------------------------------------------------------------------


def _cut(world: World, random: Random, cut: Partition, ms: int) -> None:
    world.connections.cut(cut, loud=random.random() < 0.5)
    world.at(world.now + ms, world.connections.heal, cut)


def random_partition(world: World, random: Random) -> bool:
    """Partition the cluster into two halves, or isolate one node."""
    labels = list(world.machines)
    side = random.sample(labels, random.choice((1, max(1, len(labels) // 2))))
    _cut(world, random, Partition(PartitionShape.BOTH, frozenset(side)), random.randint(300, 15_000))
    return True


def one_way_partition(world: World, random: Random) -> bool:
    """Block packets, or new connections, in one direction only."""
    labels = list(world.machines)
    side = frozenset(random.sample(labels, max(1, len(labels) // 2)))
    other = None if random.random() < 0.5 else frozenset(random.sample(labels, 1))
    world.coverage["one-way partition"] += 1
    _cut(world, random, Partition(random.choice((PartitionShape.ONE_WAY, PartitionShape.PORT)), side, other), random.randint(300, 15_000))
    return True


def flapping_link(world: World, random: Random) -> bool:
    """Repeatedly break and restore the link between two nodes."""
    if len(world.machines) < 2:
        return False
    a, b = random.sample(list(world.machines), 2)
    start = 0
    for _ in range(random.randint(2, 8)):
        cut = Partition(PartitionShape.BOTH, frozenset((a,)), frozenset((b,)))
        world.at(world.now + start, _flap, world, cut)
        start += random.randint(100, 1_500)
        world.at(world.now + start, world.connections.heal, cut)
        start += random.randint(50, 1_500)
    return True


def _flap(world: World, cut: Partition) -> None:
    if not world.faults_ended:
        world.connections.cut(cut, loud=True)


def degrade_network(world: World, random: Random) -> bool:
    """Temporarily drop, duplicate, reorder, delay or refuse messages."""
    net = world.net
    match random.randrange(6):
        case 0:
            net.loss = random.choice((0.01, 0.1, 0.3))
        case 1:
            net.duplicate = random.choice((0.05, 0.3))
        case 2:
            net.reorder_ms = random.choice((5, 50, 500))
        case 3:
            net.delay_ms = random.choice(((1, 50), (20, 200), (100, 900)))
        case 4:
            net.refuse = random.choice((0.05, 0.3))
        case _:
            net.capacity = random.choice((1, 2, 4))
    world.at(world.now + random.randint(500, 10_000), net.clear_faults)
    return True


def corrupt_messages(world: World, random: Random) -> bool:
    """Temporarily corrupt a fraction of all messages, or all messages of one node."""
    if random.random() < 0.5:
        world.net.corrupt_sender = random.choice(list(world.machines))
    else:
        world.net.garbage = random.choice((0.01, 0.1, 0.5))
    world.at(world.now + random.randint(500, 20_000), world.net.clear_faults)
    return True


# -- disks ------------------------------------------------------------------------------------------------------------


def disk_full(world: World, random: Random) -> bool:
    """Make all writes to one disk fail for a while."""
    machine = _random_running(world, random)
    if machine is None:
        return False
    machine.full_until = world.now + random.randint(200, 8_000)
    return True


def disk_slow(world: World, random: Random) -> bool:
    """Make each transaction on one disk take up to several seconds for a while."""
    machine = _random_running(world, random)
    if machine is None:
        return False
    machine.slow_until = world.now + random.randint(1_000, 8_000)
    return True


def damaged_edit(world: World, random: Random) -> bool:
    """Flip one bit in a value or the signature of a stored edit, and restart the node."""
    machine = _random_running(world, random)
    if machine is None or machine.writing or not machine.disk.rows or any(m.disk.damaged for m in world.members):
        return False
    signed = random.choice(list(machine.running.replica.edits()))
    if signed.dot not in machine.disk.dots:
        return False
    texts = [text.encode() for key, value in signed.edit.changes.items() if key in SECTION_KEYS for text in (value or {}).values()]
    world.crash(machine)
    machine.disk.damage(signed.dot, random.choice([text for text in texts if len(text) > 4] or [signed.signature]))
    world.coverage["stored edit damaged"] += 1
    world.at(world.now + random.randint(10, 1_000), _restart, world, machine)
    return True


# -- processes --------------------------------------------------------------------------------------------------------


def _restart(world: World, machine: Machine) -> None:
    if machine.engine is None and not machine.gone:
        world.start(machine)


def crash(world: World, random: Random) -> bool:
    """Crash one process, immediately or during one of its next events, and restart it later."""
    machine = _random_running(world, random)
    if machine is None:
        return False
    if random.random() < 0.4:
        world.crash(machine)
    else:
        machine.crash_at = machine.events + random.randint(1, 40)
        machine.crash_after = random.randrange(5)
    world.at(world.now + random.choice((50, 1_000, random.randint(2_000, 20_000))), _revive, world, machine)
    return True


def _revive(world: World, machine: Machine) -> None:
    if machine.engine is not None and machine.crash_at >= machine.events:
        world.at(world.now + 1_000, _revive, world, machine)  # the scheduled crash has not happened yet
    else:
        _restart(world, machine)


def fail_after_early_push(world: World, random: Random) -> bool:
    """Send an edit before its commit, then fail the commit or crash and restart the author. The author writes again soon afterwards."""
    machine, key = _random_running(world, random), random.choice(SECTION_KEYS)
    if machine is None or machine.running.replica.registers.in_conflict(key):
        return False
    counters = machine.running.counters
    before = counters["edits_early"]
    machine.watermark.ceiling += 1  # the agent also reserves counters in advance
    world.edit(machine, {key: random_value(random, key)})
    if counters["edits_early"] == before or machine.engine is None:
        return True
    if random.random() < 0.5:
        machine.full_until = world.now + random.choice((50, 3_000))
    else:
        world.coverage["crash after the push"] += 1
        world.pause(machine)
        world.at(world.now + random.randint(1, 5), _crash_and_restart, world, machine)
    world.at(world.now + random.randint(60, 1_500), _write_again, world, machine, {key: random_value(random, key)})
    return True


def _crash_and_restart(world: World, machine: Machine) -> None:
    if machine.engine is not None:
        world.crash(machine)
        _restart(world, machine)


def _write_again(world: World, machine: Machine, changes: Changes) -> None:
    if machine.up and not world.faults_ended and not any(map(machine.running.replica.registers.in_conflict, changes)):
        world.edit(machine, changes)


def crash_all(world: World, random: Random) -> bool:
    """Simulate a power failure on all machines."""
    machines = [m for m in world.machines.values() if m.engine is not None]
    for machine in machines:
        world.crash(machine)
        world.at(world.now + random.randint(100, 5_000), _restart, world, machine)
    return True


def pause(world: World, random: Random) -> bool:
    """Temporarily stop one or more processes, or suspend their machines."""
    candidates = [m for m in world.up if not m.gone]
    if len(candidates) < 2:
        return False
    for machine in random.sample(candidates, random.choice((1, 1, 1, len(candidates) // 2))):
        world.pause(machine, suspended=random.random() < 0.5)
        world.at(
            world.now + random.choice((random.randint(50, 3_000), random.randint(3_000, 20_000))),
            _resume,
            world,
            machine,
            machine.incarnation,
        )
    return True


def _resume(world: World, machine: Machine, incarnation: int) -> None:
    if machine.incarnation == incarnation:
        world.resume(machine)


def corrupt_memory(world: World, random: Random) -> bool:
    """Flip one bit of a node's in-memory state hash."""
    machine = _random_running(world, random)
    if machine is None:
        return False
    product_hooks.corrupt_state_hash(machine.running, random.randrange(256))
    world.coverage["memory damaged"] += 1
    return True


def step_wall_clock(world: World, random: Random) -> bool:
    """Step one wall clock forwards or backwards, by an amount between a second and 20 years."""
    machine = random.choice(list(world.machines.values()))
    machine.wall_offset_ms += random.choice((-1, 1)) * random.choice((1_000, 60_000, 86_400_000, YEAR_MS, 20 * YEAR_MS))
    return True


def other_version(world: World, random: Random) -> bool:
    """Restart one node with an incompatible protocol version, and revert that later."""
    machine = _random_running(world, random)
    if machine is None:
        return False
    world.crash(machine)
    machine.version_shift = 1
    world.start(machine)
    world.at(world.now + random.randint(1_000, 8_000), _restore_version, world, machine)
    return True


def _restore_version(world: World, machine: Machine) -> None:
    if not machine.version_shift:
        return
    machine.version_shift = 0
    if machine.engine is not None:
        world.crash(machine)
    _restart(world, machine)


def foreign_key(world: World, random: Random) -> bool:
    """Start one node with another node's signing key, and later with its own."""
    machine = _random_running(world, random)
    others = [m for m in world.members if machine is not None and m.name != machine.name]
    if machine is None or not others or machine.running.member is None:
        return False
    world.crash(machine)
    world.start(machine, foreign_key=random.choice(others).member.signing_key)
    world.at(world.now + random.randint(100, 3_000), _restart, world, machine)
    return True


# -- copies -----------------------------------------------------------------------------------------------------------


def save_copy(world: World, random: Random) -> bool:
    """Back up one machine."""
    candidates = [m for m in world.machines.values() if not m.gone and m.disk.epoch]
    if not candidates:
        return False
    world.take_backup(random.choice(candidates))
    return True


def restore_backup(world: World, random: Random) -> bool:
    """Restore the database, or the whole machine, from its backup. The node may then be isolated for a while."""
    candidates = [m for m in world.machines.values() if m.backup is not None and not m.gone]
    if not candidates:
        return False
    machine = random.choice(candidates)
    if machine.engine is not None:
        world.crash(machine)
    world.restore(machine, whole=random.random() < 0.5)
    if random.random() < 0.4:
        _cut(world, random, Partition(PartitionShape.BOTH, frozenset((machine.label,))), random.randint(3_000, 12_000))
        world.start(machine)
    else:
        world.at(world.now + random.randint(10, 5_000), _restart, world, machine)
    return True


def drop_tombstone(world: World, random: Random) -> bool:
    """Remove from one checkpoint a deletion that conflicts with a value, as a bug in an older version could have done."""
    for machine in (
        random.sample(eligible, len(eligible)) if (eligible := [m for m in world.members if m.disk.checkpoint is not None]) else ()
    ):
        if machine.engine is not None and product_hooks.without_a_deletion(machine.disk.checkpoint, machine.disk.rows) is not None:
            world.crash(machine)  # the crash may complete a transaction, so check again
        forgotten = None if machine.engine is not None else product_hooks.without_a_deletion(machine.disk.checkpoint, machine.disk.rows)
        if forgotten is not None:
            machine.disk.checkpoint, dot = forgotten
            world.observer.on_tombstone_dropped(dot)
            world.at(world.now + random.randint(10, 1_000), _restart, world, machine)
            return True
    return False


def wipe(world: World, random: Random) -> bool:
    """Delete one node's database. The node remains a member."""
    candidates = [m for m in world.machines.values() if not m.gone and not m.clone and m.disk.epoch]
    if len(candidates) < 3:
        return False
    machine = random.choice(candidates)
    if machine.engine is not None:
        world.crash(machine)
    world.wipe(machine)
    world.at(world.now + random.randint(10, 5_000), _restart, world, machine)
    return True


def clone(world: World, random: Random) -> bool:
    """Start a clone of one machine alongside the original, and destroy it later."""
    candidates = [m for m in world.members if not m.retired and m.disk.epoch]
    if not candidates or any(m.clone and not m.gone for m in world.machines.values()):
        return False
    machine = random.choice(candidates)
    twin = world.clone(machine)
    world.start(twin)
    world.at(world.now + random.randint(3_000, 15_000), _end_clone, world, twin)
    return True


def _end_clone(world: World, twin: Machine) -> None:
    if not twin.gone:
        world.destroy(twin)


ACCIDENTAL_FAULTS: dict[str, tuple[Action, int]] = {
    "partition": (random_partition, 4),
    "one-way": (one_way_partition, 3),
    "flapping": (flapping_link, 2),
    "weather": (degrade_network, 6),
    "garbage": (corrupt_messages, 1),
    "disk-full": (disk_full, 2),
    "disk-slow": (disk_slow, 2),
    "crash": (crash, 6),
    "after-the-push": (fail_after_early_push, 4),
    "crash-all": (crash_all, 1),
    "pause": (pause, 3),
    "memory": (corrupt_memory, 1),
    "wall-clock": (step_wall_clock, 2),
    "other-version": (other_version, 1),
    "copy": (save_copy, 3),
    "restore": (restore_backup, 2),
    "wipe": (wipe, 1),
    "forget-early": (drop_tombstone, 1),
    "clone": (clone, 1),
    "damaged-edit": (damaged_edit, 2),
    "foreign-key": (foreign_key, 1),
}
