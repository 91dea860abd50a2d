"""The end of every story: all faults are over, and everybody who still belongs to the cluster must agree."""

from apply.config.model import build
from apply.files.render import render
from scripts.simulation.checks.checker import Checker
from scripts.simulation.faults.byzantine import ending
from scripts.simulation.world.hosts import apply_config, document, in_effect
from scripts.simulation.world.machine import Machine
from scripts.simulation.world.observer import Violation
from scripts.simulation.world.world import SMALL, World
from store.health.matrix import Reporter

AGREE_WITHIN_MS = 90_000
"""How soon after the last fault all must agree: connections are tried again every 5 s, and each second one peer is asked."""
LOOK_AGAIN_MS = 5_000


def calm(check: Checker) -> None:
    """End all faults: the network is whole, disks work, stopped processes go on, those that are down start, clones are switched off."""
    world = check.world
    world.calm = True
    world.net.calm()
    for cut in list(world.net.cuts):
        world.wires.mend(cut)
    world.commit_failure = 0.0
    cut_off = _cut_off(check)
    for machine in list(world.machines.values()):
        machine.full_until = machine.slow_until = machine.crash_at = -1
        if machine.gone:
            continue
        if machine.clone or machine in cut_off:
            world.destroy(machine)
            continue
        if machine.paused:
            world.resume(machine)
        if machine.version_shift and machine.engine is not None:
            machine.version_shift = 0
            world.crash(machine)
        machine.version_shift = 0
        if machine.engine is None and (machine.disk.epoch or machine.disk.pristine):
            world.start(machine)


def _cut_off(check: Checker) -> list[Machine]:
    """The machines that no longer belong to the cluster, or that it can never reach again: an operator has to act, as users are told.

    A sponsor may be gone for ever before it could tell of whom it let in; all whom a node knows may have been retired meanwhile. Who
    accepts each other is one cluster; the largest is the one that goes on, or of several that large the one that knows most.
    """
    world = check.world
    departed = check.departed()
    members = [m for m in world.members if not (m.retired or m in departed)]
    accepts = {m.label: check.accepted_by(m) for m in members}

    def weight(labels: set[str]) -> tuple[int, int]:
        held = 0
        for label in labels:
            held |= world.machines[label].disk.known
        return len(labels), held.bit_count()

    best: set[str] = set()
    left = {m.label: m for m in members}
    while left:
        found, queue = set(), [next(iter(left))]
        while queue:
            label = queue.pop()
            found.add(label)
            one = left.pop(label)
            both = [o.label for o in left.values() if o.member.actor in accepts[label] and one.member.actor in accepts[o.label]]
            queue += [other for other in both if other not in queue]
        best = max(best, found, key=weight)
    return [m for m in world.members if m.label not in best]


def _retire_the_dead(world: World) -> None:
    """A damaged edit is given up only when every member has shown that it has no copy: an admin has to retire those that never will."""
    admin = next((m for m in world.admins if not m.disk.damaged), None)
    if admin is not None and any(m.disk.damaged for m in world.participants):
        for member in admin.running.replica.registry.active:
            if world.machines[member.name].gone:
                world.edit(admin, ending(member, evicted=False))


def settle(check: Checker, within_ms: int = AGREE_WITHIN_MS) -> int:
    """End all faults and wait until all agree; then check that nothing is missing. Returns how long it took, in simulated milliseconds."""
    calm(check)
    world = check.world
    began = world.now
    while (reason := agreed(world)) is not None:
        if world.now - began >= within_ms:
            raise Violation(2, "", f"{within_ms / 1000:.0f} s after the last fault {reason}", world.now)
        world.run(250)
        if (world.now - began) % LOOK_AGAIN_MS == 0:
            for machine in _cut_off(check):
                world.destroy(machine)  # its membership ended, or was lost, with the last that was done
            _retire_the_dead(world)
            for machine in world.participants:
                if machine.running.mesh.out:  # by an ending that fell, or is lost: it has to be started again
                    world.crash(machine)
                    world.start(machine)
                if any(other.gone and not machine.running.replica.knows(other.member.actor) for other in world.machines.values()):
                    apply_config(machine, check, told=True)  # it may remember one that nobody knows: somebody has to say so
    took = world.now - began
    check.health.steady_since = world.now
    check_equal(world)
    check.final()
    return took


def agreed(world: World) -> str | None:
    """What the members do not agree on yet; None if they do."""
    members = world.participants
    if len(members) < 2:
        return None  # nobody is there to agree with
    first = members[0].running.replica.fold
    gone = [m.member.actor for m in world.machines.values() if m.gone and not m.clone]
    for machine in members:
        engine = machine.running
        if engine.replica.fold.clock != first.clock:
            return f"{machine.label} has another clock"
        if engine.replica.fold.state_hash != first.state_hash:
            return f"{machine.label} has another state"
        if machine.disk.damaged:
            return f"{machine.label} has a damaged edit"
        if engine.member is None:
            return f"{machine.label} is no member"
        if any((found := engine.replica.registry.by_actor.get(actor)) is not None and found.active for actor in gone):
            continue  # it may know of edits that a member has which is switched off: then it rightly takes nothing from its host
        if not engine.caught_up:
            return f"{machine.label} is not caught up"
        if machine.host != in_effect(machine):
            return f"{machine.label} has not applied it"
    now = world.now
    pairs = [(a, b) for a in (members if len(members) <= SMALL else members[:8]) for b in members if a is not b]
    for a, b in pairs:
        if a.running.reporter(b.name, a.now(now)) is not Reporter.FRESH:
            return f"{a.label} sees {b.label} {a.running.reporter(b.name, a.now(now)).value}"
    return None


def check_equal(world: World) -> None:
    """What all members fold and render is the same, byte for byte."""
    members = world.participants
    if not members:
        return
    rendered = None
    for machine in members:
        fold = machine.running.replica.fold
        values = document(machine)
        order = {key: won.rank for key in values if (won := fold.winner(key)) is not None}
        model = build(values, order, fold.level)
        files = {name: file.content for name, file in render(model, digest="0" * 64, tools_version=(0, 9, 4)).files.items()}
        shown = (files, values, fold.conflicts)
        if rendered is None:
            rendered = shown
        elif shown != rendered:
            raise Violation(2, machine.label, "what it renders differs from what others render", world.now)
