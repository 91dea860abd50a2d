"""State transitions of one simulated map, in the kernel and the daemon: table loads, path failure and recovery, and timers."""

from collections.abc import Collection
from dataclasses import replace

from apply.simulated.maps import Recovery, SimulatedGroup, SimulatedMap, SimulatedPath, group_paths


def set_groups(m: SimulatedMap, groups: list[SimulatedGroup]) -> None:
    """Replace the map's groups, and update each path's reference to its map."""
    for path in m.paths:
        path.map = None
    m.groups = groups
    for path in m.paths:
        path.map = m
    if m.groups:
        m.hwhandler = m.paths[0].lun.hwhandler


def load_table(m: SimulatedMap, paths: list[SimulatedPath], *, without_alua: bool = False) -> None:
    """Load a table with these paths. The kernel resets its failure counts and uses the best group.

    With `without_alua`, the array type is unknown, so each path gets its own group and there is no hardware handler.
    """
    set_groups(m, group_paths("failover" if without_alua else m.options.policy, paths, isolate_failed=m.isolates_failed_paths))
    if without_alua:
        m.hwhandler = "0"
    use_best_group(m)
    m.counters.map_loads += 1
    m.table = m.table_signature()
    for path in paths:
        path.failures = 0


def use_best_group(m: SimulatedMap) -> None:
    """Make the kernel use the group that the daemon ranks highest."""
    m.active = m.best_group()
    _leave_dead_group(m)


def on_path_lost(m: SimulatedMap, now: float, check_seconds: int) -> None:
    """Handle a path that became unusable. If no usable path is left, the map queues for a limited time if so configured."""
    if m.usable:
        return
    _enter_recovery(m, now, check_seconds)
    if m.retry != "queue":
        m.counters.failures += 1


def on_path_restored(m: SimulatedMap, now: float) -> None:
    """Handle a path that became usable again. This ends recovery mode and re-enables queueing."""
    if m.recovery:
        count_queueing(m, now)
        m.recovery = None
        m.queueing = True


def fail_over_and_back(m: SimulatedMap, recovered: Collection[SimulatedPath], now: float) -> None:
    """Fail over from a dead group to a live one, as the kernel does. Then fail back if so configured, as the daemon does."""
    if not m.groups:
        return
    _leave_dead_group(m)
    best = m.best_group()
    failback = m.options.failback
    if best == m.active or not m.groups[best].enabled:
        m.failback_due = None
    elif failback == "immediate" or (failback == "followover" and m.groups[best].enabled == 1 and m.groups[best].paths[0] in recovered):
        switch_group(m)
    elif failback.isdigit() and (recovered or m.failback_due is None):
        m.failback_due = now + int(failback) + 1


def switch_group(m: SimulatedMap) -> None:
    """Switch to the best group and count the switch."""
    best = m.best_group()
    if best != m.active:
        m.active = best
        m.counters.switch_group += 1


def apply_retry(m: SimulatedMap, now: float, check_seconds: int) -> None:
    """Set the kernel's queueing flag according to `no_path_retry`. If that option is unset, the flag is not changed."""
    if not m.retry.isdigit():
        m.recovery = None
        if m.retry != "undef":
            m.queueing = m.retry == "queue"
    elif m.usable:
        m.recovery = None
        m.queueing = True
    else:
        _enter_recovery(m, now, check_seconds)


def disable_queueing(m: SimulatedMap, now: float) -> None:
    """Disable queueing by command, regardless of the configuration."""
    count_queueing(m, now)
    m.recovery = None
    m.queueing_disabled = True
    m.queueing = False


def forget_options(m: SimulatedMap) -> None:
    """Leave a map unconfigured, as a `reconfigure` does that can neither build nor remove it. The kernel's flag stays, without a timer."""
    m.options = replace(m.options, no_path_retry="undef", flushes=False)
    m.rejected = True
    m.recovery = None


def advance_timers(m: SimulatedMap, now: float) -> None:
    """Advance the map's queueing and failback timers to `now`."""
    count_queueing(m, now)
    if m.failback_due is not None and m.failback_due <= now:
        m.failback_due = None
        switch_group(m)


def count_queueing(m: SimulatedMap, now: float) -> None:
    """Count the seconds that the map has queued since the previous call. The kernel stops queueing at the last tick."""
    recovery = m.recovery
    if recovery is None or recovery.expired:
        return
    elapsed = min(int(now - recovery.since), recovery.ticks)
    m.counters.queueing_seconds += elapsed - recovery.counted
    recovery.counted = elapsed
    if elapsed == recovery.ticks:
        recovery.expired = True
        m.queueing = False
        m.counters.failures += 1


def _leave_dead_group(m: SimulatedMap) -> None:
    if m.groups and not m.groups[m.active].alive:
        m.active = next((n for n, g in enumerate(m.groups) if g.alive), m.active)


def _enter_recovery(m: SimulatedMap, now: float, check_seconds: int) -> None:
    if m.recovery is None and m.retry.isdigit():
        # Add one tick, because the first tick may pass before the first retry.
        m.recovery = Recovery(now, int(m.retry) * check_seconds + 1)
        m.counters.queueing_timeouts += 1
