"""The final phase of every run: end all faults, then check that all remaining members converge."""

from apply.config.model import build_model
from apply.files.render import render_drop_ins
from scripts.simulation.checks.checker import Checker
from scripts.simulation.faults.byzantine import removal_changes
from scripts.simulation.world.hosts import apply_config, config_document, desired_host_config
from scripts.simulation.world.machine import Machine
from scripts.simulation.world.observer import Violation
from scripts.simulation.world.world import SMALL_CLUSTER_NODES, World
from store.health.matrix import Freshness

CONVERGENCE_TIMEOUT_MS = 90_000
"""The time limit for convergence after the last fault. Connections are retried every 5 s, and anti-entropy asks one peer per second."""
THROTTLED_TIMEOUT_MS = 180_000
"""The time limit if a node serves only one slow snapshot at a time. A peer that has waited in vain asks again after 45 s."""
ADMIN_CHECK_INTERVAL_MS = 5_000
ADMIN_PATIENCE_MS = 45_000
"""How long an admin lets a reverted node try to catch up. This is longer than the pause between two requests for a snapshot."""


def end_faults(check: Checker) -> None:
    """End all faults: heal the network and the disks, resume or restart all processes, and destroy clones."""
    world = check.world
    world.faults_ended = True
    world.net.clear_faults()
    for cut in list(world.net.partitions):
        world.connections.heal(cut)
    world.commit_failure = 0.0
    cut_off = _stranded_machines(check)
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


def _stranded_machines(check: Checker) -> list[Machine]:
    """Return the machines that have left the cluster or can never reach it again. The manual requires an admin to act in these cases.

    For example, a sponsor may be lost before it announced a node that it admitted, or all peers that a node knows may have been
    retired. Machines that accept each other form a connected component. The largest component survives, and a tie goes to the
    component with the most edits. It does not survive if all its databases are empty.
    """
    world = check.world
    departed = check.departed()
    members = [m for m in world.members if not (m.retired or m in departed)]
    accepts = {m.label: check.accepted_by(m) for m in members}

    def weight(labels: set[str]) -> tuple[int, int]:
        edits = 0
        for label in labels:
            edits |= world.machines[label].disk.edit_set
        return len(labels), edits.bit_count()

    best: set[str] = set()
    unvisited = {m.label: m for m in members}
    while unvisited:
        component, queue = set(), [next(iter(unvisited))]
        while queue:
            label = queue.pop()
            component.add(label)
            machine = unvisited.pop(label)
            mutual = [o.label for o in unvisited.values() if o.member.actor in accepts[label] and machine.member.actor in accepts[o.label]]
            queue += [other for other in mutual if other not in queue]
        best = max(best, component, key=weight)
    has_edits = weight(best)[1] > 0
    return [m for m in world.members if m.label not in best or not has_edits]


def _retire_destroyed_members(world: World) -> None:
    """Retire destroyed members, as an admin must: a damaged edit is only abandoned once every member has shown that it has no copy."""
    admin = next((m for m in world.admins if not m.disk.damaged), None)
    if admin is not None and any(m.disk.damaged for m in world.participants):
        for member in admin.running.replica.registry.active:
            if world.machines[member.name].gone:
                world.edit(admin, removal_changes(member, evicted=False))


def _stop_blocking_newcomers(world: World) -> None:
    """Stop the nodes that joined through a reverted node, if they keep it from trusting its only other peer. The manual has this step."""
    for machine in list(world.participants):
        if machine.gone or not machine.running.counters["restored"]:
            continue
        peers = _connected_machines(world, machine)
        sources = [peer for peer in peers if _needs_snapshot(machine, peer)]
        if len(sources) == 1:
            for peer in peers:
                if not sources[0].running.replica.was_admitted(peer.member.actor):
                    world.destroy(peer)


def _stop_irreparable_machines(world: World) -> None:
    """Stop the machines with a damaged edit that no peer can help.

    Either all peers need a snapshot themselves, or the machine waits for a destroyed member that no peer knows and can retire.
    """
    for machine in [machine for machine in world.participants if machine.disk.damaged]:
        peers = _connected_machines(world, machine)
        destroyed = [member.actor for member in machine.running.replica.registry.active if world.machines[member.name].gone]
        waits_forever = any(not any(peer.running.replica.was_admitted(actor) for peer in peers) for actor in destroyed)
        if peers and (waits_forever or all(_needs_snapshot(peer, machine) for peer in peers)):
            world.destroy(machine)


def _connected_machines(world: World, machine: Machine) -> list[Machine]:
    return [world.machines[peer.name] for peer in machine.running.mesh.open_peers if world.machines[peer.name].up]


def _needs_snapshot(machine: Machine, source: Machine) -> bool:
    return source.running.replica.needs_snapshot(machine.running.replica.registers.clock)


def _act_as_admin(check: Checker) -> None:
    """Take the steps that the manual requires from an admin."""
    world = check.world
    for machine in _stranded_machines(check):
        world.destroy(machine)  # the last actions ended its membership, or lost it
    _retire_destroyed_members(world)
    for machine in world.participants:
        if machine.running.mesh.shut_out:  # its removal was revoked or lost, so it needs a restart
            world.crash(machine)
            world.start(machine)
        # It may be waiting for a member that no node knows, so an admin must confirm.
        if any(other.gone and not machine.running.replica.was_admitted(other.member.actor) for other in world.machines.values()):
            apply_config(machine, check, accept_loss=True)


def converge(check: Checker, within_ms: int = CONVERGENCE_TIMEOUT_MS) -> int:
    """End all faults, wait for convergence, and check that no edit was lost. Return the simulated milliseconds that it took."""
    end_faults(check)
    world = check.world
    started = world.now
    while (reason := find_divergence(world) or _unfinished_action(check)) is not None:
        if world.now - started >= within_ms:
            raise Violation(2, "", f"{within_ms / 1000:.0f} s after the last fault {reason}", world.now)
        world.run(250)
        if world.now - started == ADMIN_PATIENCE_MS:
            _stop_blocking_newcomers(world)
            _stop_irreparable_machines(world)
        if (world.now - started) % ADMIN_CHECK_INTERVAL_MS == 0:
            _act_as_admin(check)
    elapsed = world.now - started
    check.health.steady_since = world.now
    check_equal(world)
    check.check_final()
    return elapsed


def _unfinished_action(check: Checker) -> str | None:
    """Describe an effect of the last actions that is outstanding although all members are equal."""
    for machine in check.world.participants:
        if machine.writing is not None:
            return f"{machine.label} is still writing"
    return "a removed node is still running" if _stranded_machines(check) else None


def find_divergence(world: World) -> str | None:
    """Describe the first difference between the members, or return None if they have converged."""
    members = world.participants
    if len(members) < 2:
        return None  # there is no other member to compare with
    first = members[0].running.replica.registers
    gone = [m.member.actor for m in world.machines.values() if m.gone and not m.clone]
    for machine in members:
        engine = machine.running
        if engine.replica.registers.clock != first.clock:
            return f"{machine.label} has a different clock"
        if engine.replica.registers.state_hash != first.state_hash:
            return f"{machine.label} has a different state"
        if machine.disk.damaged:
            return f"{machine.label} has a damaged edit"
        if engine.member is None:
            return f"{machine.label} is not a member"
        if any((member := engine.replica.registry.by_actor.get(actor)) is not None and member.active for actor in gone):
            continue  # it may know of edits that only a destroyed member has, and then correctly removes nothing from its host
        if not engine.caught_up:
            return f"{machine.label} is not caught up"
        if not machine.monitor_only and machine.host != desired_host_config(machine):
            return f"{machine.label} has not applied the configuration"
    now = world.now
    pairs = [(a, b) for a in (members if len(members) <= SMALL_CLUSTER_NODES else members[:8]) for b in members if a is not b]
    for a, b in pairs:
        if a.running.freshness(b.name, a.now(now)) is not Freshness.FRESH:
            return f"{a.label} sees {b.label} {a.running.freshness(b.name, a.now(now)).value}"
    return None


def check_equal(world: World) -> None:
    """Check that all members have the same configuration and conflicts, and render byte-identical files."""
    members = world.participants
    if not members:
        return
    expected = None
    for machine in members:
        registers = machine.running.replica.registers
        values = config_document(machine)
        order = {key: winner.rank for key in values if (winner := registers.winner(key)) is not None}
        model = build_model(values, order, registers.level)
        files = {name: file.content for name, file in render_drop_ins(model, digest="0" * 64, tools_version=(0, 9, 4)).files.items()}
        actual = (files, values, registers.conflicts)
        if expected is None:
            expected = actual
        elif actual != expected:
            raise Violation(2, machine.label, "its rendered files differ from those of the other members", world.now)
