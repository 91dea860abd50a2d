"""A model of how an agent configures its host: additions apply immediately, and removals only once the node is up to date.

On a real host, `apply.reconcile.planner` does this. Here the host's files are a mapping from section to options, so that an observer
can see each removal.
"""

from collections.abc import Mapping

from scripts.simulation.world.disk import clock_includes
from scripts.simulation.world.machine import Machine
from scripts.simulation.world.observer import Observer
from store.document import OVERRIDES, is_config_key
from store.replica.clocks import join_clocks
from store.replica.trials import Target, apply_target


def apply_config(machine: Machine, observer: Observer, *, accept_loss: bool = False) -> bool:
    """Reconcile the host with its node's configuration, and return whether nothing is left to do.

    `accept_loss` means that an admin has confirmed that the edits which the node is missing are lost.
    """
    engine = machine.running
    if machine.monitor_only:
        return True
    if engine.damaged:
        return False
    observer.before_apply(machine, _unconfirmed_keys(machine))
    wanted = desired_host_config(machine)
    host = machine.host
    for key, value in wanted.items():
        if host.get(key) != value:
            observer.before_host_change(machine, key, value)
            host[key] = value
    surplus = sorted(host.keys() - wanted.keys())
    clock = engine.replica.registers.clock
    if accept_loss and is_synced(machine):
        machine.watermark.settle(clock, clock.get(machine.member.actor, 0))
    removing, target, hold = may_remove(machine), _target(machine), engine.replica.hold
    if removing:
        for key in surplus:
            observer.before_host_change(machine, key, None)
            if target is Target.CURRENT:
                observer.before_removal(machine, key)
            del host[key]
    if removing and target is not Target.LAST_APPLIED:
        applied = hold.clock if hold is not None and target is Target.HELD else clock
        machine.disk.applied, machine.watermark.applied = dict(applied), dict(applied)
    return removing or not surplus


def may_remove(machine: Machine) -> bool:
    """Return whether the node has caught up, and has every edit that it had at its last apply."""
    clock = machine.running.replica.registers.clock
    return is_synced(machine) and clock_includes(clock, machine.disk.applied) and clock_includes(clock, machine.watermark.applied)


def is_synced(machine: Machine) -> bool:
    """Return whether the node has caught up, or is alone."""
    engine = machine.running
    remembered = engine.identity.bootstrap if engine.identity.restored else ()
    alone = len(engine.replica.registry.active) <= 1 and all(member.name == machine.name for member in remembered)
    return engine.member is not None and (alone or engine.caught_up)


def _target(machine: Machine) -> Target:
    return apply_target(machine.running.replica.hold, machine.name, join_clocks(machine.disk.applied, machine.watermark.applied))


def _unconfirmed_keys(machine: Machine) -> set[str]:
    return {key for keys in machine.running.replica.unconfirmed.values() for key in keys}


def desired_host_config(machine: Machine) -> dict[str, Mapping[str, str]]:
    """Return the configuration that the host must have. Sections with unconfirmed revocations keep their current values."""
    target, hold, frozen = _target(machine), machine.running.replica.hold, _unconfirmed_keys(machine)
    if target is Target.LAST_APPLIED:
        return dict(machine.host)
    sections = hold.sections if hold is not None and target is Target.HELD else None
    held = {key: section.value if section else None for key, section in sorted((sections or {}).items())}
    wanted = {key: value for key, value in {**config_document(machine), **held}.items() if value is not None and key not in frozen}
    return wanted | {key: value for key, value in machine.host.items() if key in frozen}


def config_document(machine: Machine) -> dict[str, Mapping[str, str]]:
    """Return the configuration as the machine's version of Pathmesh interprets it, sorted by key."""
    registers = machine.running.replica.registers
    sections = {}
    for key in sorted(registers):
        winner = (
            registers.winner(key) if machine.max_level > 1 else max(registers.siblings(key), key=lambda s: s.rank)
        )  # as the first version does
        if (is_config_key(key) or key == OVERRIDES) and winner is not None and winner.value is not None:
            sections[key] = winner.value
    return sections
