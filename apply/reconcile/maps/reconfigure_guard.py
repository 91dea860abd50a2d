"""The guard around every `multipathd reconfigure`, which rebuilds all maps of the host, including those of other programs.

    check    before an apply writes anything: it waits if a map would be damaged irreversibly (`sizes`), or could write to
             another disk (`StalePathCheck`)
    before   immediately before each `reconfigure`: check again, and record every map
    after    when multipathd is idle again: repeat `disablequeueing` where it was in force (`disabled_queueing`)
    finish   at the end of the apply: report the changes that the edit did not ask for (`side_effects`)

The data for a repair is stored before `reconfigure` is sent, so that `resume` can make the repair after a crash or a timeout.
"""

import contextlib
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from typing import Protocol

import msgspec

from apply.multipathd.client import DaemonTimeout
from apply.multipathd.control import DaemonControl, ReconfigurePending
from apply.multipathd.map_states import MapState, MapStates, PathState
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile.journal_store import decode_record
from apply.reconcile.maps.activation import growth_errors
from apply.reconcile.maps.disabled_queueing import NotQueueing, is_queueing_off, must_disable_again, queueing_settings, record_not_queueing
from apply.reconcile.maps.side_effects import side_effects
from apply.reconcile.maps.sizes import maps_at_risk, sizes_differ
from apply.reconcile.plan import Action, Decision, Plan
from apply.reconcile.verify import truncate_errors
from apply.volumes.activation.guard import ActivationGuard
from apply.volumes.in_use import UsageCheck
from store.codes.finding import Finding
from store.codes.host import MAP_AT_RISK
from store.errors import PathmeshError, UnavailableError
from store.kv import Records
from store.threads import run_in_thread

RECONFIGURE_KIND = "apply.reconfigure"
_KEY = "last"
RESUME_SECONDS = 300.0
"""How long the record of an interrupted `reconfigure` is trusted. Later, an admin may have changed the maps on purpose."""


class KernelSizes(Protocol):
    """The exact sizes in bytes that the kernel reports. multipathd rounds them, and does not list a path that it has refused."""

    def map_sizes(self, maps: Mapping[str, str]) -> Mapping[str, int]: ...

    def path_size(self, dev: str) -> int | None: ...

    def disks_except(self, known: Collection[str]) -> Mapping[str, str]: ...


StalePathCheck = Callable[[Collection[str], Collection[str]], Awaitable[Mapping[str, Finding]]]
"""A function that returns an error for each of the given maps that must not get a new table, because a path may lead to another disk.

Its arguments are the WWIDs to check and those of the dead LUNs. See `apply.tasks.retire.stale_paths`.
"""


class MapsAtRisk(UnavailableError):
    """A `reconfigure` was not run because it would damage maps. `errors` has one entry for each of them."""

    def __init__(self, errors: Sequence[Finding]) -> None:
        super().__init__(errors[0].message, code=MAP_AT_RISK, hint=errors[0].advice)
        self.errors = errors


class NamesAtRisk(MapsAtRisk):
    """A `reconfigure` was not run because it would rename maps that must keep their names."""


class LastReconfigure(msgspec.Struct, frozen=True, omit_defaults=True):
    """The stored record of the last `reconfigure`, which began at `at` (unix seconds).

    `not_queueing` are the maps that may still need `disablequeueing`, by WWID. `rejected` are the maps whose paths differed in size.
    """

    at: float = 0.0
    not_queueing: Mapping[str, NotQueueing] = {}
    rejected: tuple[str, ...] = ()


class MapGuard:
    """The guard of one host, whose name is `node`. `clock` returns unix seconds."""

    def __init__(
        self,
        daemon: DaemonControl,
        records: Records,
        in_use: UsageCheck,
        kernel: KernelSizes,
        clock: Callable[[], float],
        node: str,
        stale_paths: StalePathCheck,
        activation: ActivationGuard,
    ) -> None:
        self.activation = activation
        self._daemon = daemon
        self._records = records
        self._in_use = in_use
        self._kernel = kernel
        self._clock = clock
        self._node = node
        self._stale_paths = stale_paths
        self._first: tuple[float, MapStates] | None = None
        """The time of the first `reconfigure` since the last report, and the maps before it."""
        self._completed = False
        """Whether multipathd became idle after the last `reconfigure` of this process."""
        self._unqueued: frozenset[str] = frozenset()
        """The dead LUNs whose queueing was off before the last `reconfigure`. It stays off even if their setting has changed."""
        self._forced_with_stale_paths: set[str] = set()
        """The maps whose writes may reach another disk, because the present attempt was forced."""

    async def check(self, plan: Plan) -> Decision:
        """Return whether the plan may run `reconfigure` now. Raises MultipathdError."""
        snapshot = await self.snapshot()
        errors, sacrificed = await self._risks(plan, plan.pruning.ready, snapshot, maps_at_risk(snapshot, self._node))
        refusals = errors or await growth_errors(self.activation, snapshot)
        return Decision(Action.POSTPONE, tuple(refusals)) if refusals else Decision(sacrificed=sacrificed)

    async def before(self, plan: Plan, pruned: Collection[str]) -> MapStates:
        """Record and return the maps. Raises MapsAtRisk if `reconfigure` must not run, and ReconfigurePending or MultipathdError."""
        self._unqueued &= plan.target.dead
        try:
            await self._repeat_disabling()
            snapshot = await self.snapshot()
            at_risk = maps_at_risk(snapshot, self._node)
            errors, _ = await self._risks(plan, pruned, snapshot, at_risk)
            if errors:
                raise MapsAtRisk(errors)
            off = await self._maps_not_queueing(snapshot)
        except DaemonTimeout as error:
            raise ReconfigurePending(f"`reconfigure` was not sent to multipathd: {error.message}") from error
        self._unqueued = frozenset(wwid for wwid in plan.target.dead if wwid in snapshot.maps and is_queueing_off(snapshot.maps[wwid]))
        rejected = tuple(sorted(wwid for wwid in at_risk if sizes_differ(snapshot.paths[wwid])))
        await self._store(LastReconfigure(self._clock(), off, rejected))
        if self._first is None or not self._is_recent(self._first[0]):
            self._first = (self._clock(), snapshot)
        self._completed = False
        return snapshot

    async def after(self) -> None:
        """Repair what the `reconfigure` has undone. If that fails, `finish` tries again."""
        self._completed = True
        with contextlib.suppress(PathmeshError):
            await self._repeat_disabling()

    async def finish(self, plan: Plan) -> list[Finding]:
        """Return notes about the side effects of the attempt. If multipathd is unreachable, a later attempt reports them."""
        self._unqueued &= plan.target.dead
        if self._first is None or not self._completed:
            return []
        try:
            await self._repeat_disabling()  # multipathd may have been idle only because it had not begun. `resume` checks again.
            after = await run_in_thread(_with_exact_map_sizes, await self._daemon.read_map_states(), self._kernel)
            last = await self._load()
            await self._store(msgspec.structs.replace(last, rejected=tuple(wwid for wwid in last.rejected if wwid in after.maps)))
        except PathmeshError:
            return []
        (at, before), self._first = self._first, None
        return truncate_errors(side_effects(plan, before, after, self._forced_with_stale_paths)) if self._is_recent(at) else []

    async def resume(self) -> None:
        """Make the repairs that a crash, a timeout or a delay has prevented. Raises ReconfigurePending or MultipathdError."""
        self._forced_with_stale_paths.clear()
        if (await self._load()).not_queueing:
            await self._daemon.wait_idle()
            await self._repeat_disabling()
            await self._store(msgspec.structs.replace(await self._load(), not_queueing={}))

    async def rejected(self) -> Collection[str]:
        """Return the WWIDs of the maps that the last `reconfigure` rejected. Only another one gives them their settings back."""
        return (await self._load()).rejected

    async def snapshot(self) -> MapStates:
        """Return the present state of all maps and paths. Raises MultipathdError."""
        rounded = await self._daemon.read_map_states()
        return await run_in_thread(_with_exact_sizes, rounded, self._kernel)

    async def maps_with_stale_paths(
        self, snapshot: MapStates, dead: Collection[str] = (), wanted: Collection[str] = ()
    ) -> Mapping[str, Finding]:
        """Return the result of the `StalePathCheck`. Raises MultipathdError.

        No device is asked while all paths work, unless one of the `wanted` LUNs is about to get a map.
        """
        suspects = [wwid for wwid in snapshot.paths.keys() - snapshot.maps.keys() if wwid in wanted]
        for wwid, state in snapshot.maps.items():
            all_paths_work = 0 < len(snapshot.paths.get(wwid, ())) <= state.active_paths
            if wwid in dead or not all_paths_work:
                suspects.append(wwid)
        return await self._stale_paths(suspects, dead) if suspects else {}

    async def _risks(
        self, plan: Plan, pruned: Collection[str], snapshot: MapStates, at_risk: Mapping[str, Finding]
    ) -> tuple[list[Finding], frozenset[str]]:
        """Return why `reconfigure` must wait, and the maps that a forced apply may damage instead."""
        removed = [wwid for wwid in sorted(at_risk) if wwid in pruned and not await self._in_use.reason(wwid, snapshot.maps[wwid].name)]
        stale = await self.maps_with_stale_paths(snapshot, plan.target.dead, plan.names)
        if plan.target.may_harm:
            self._forced_with_stale_paths.update(stale)
            return [], frozenset({*at_risk, *stale})
        errors = [error for wwid, error in sorted(at_risk.items()) if wwid not in removed]
        return truncate_errors([*errors, *dict.fromkeys(stale.values())]), frozenset()

    async def _repeat_disabling(self) -> None:
        maps = (await self._daemon.read_map_states()).maps if self._unqueued else {}
        for wwid in self._unqueued.intersection(maps):
            if not is_queueing_off(maps[wwid]):
                await self._daemon.disable_queueing(maps[wwid].name)
        last = await self._load()
        if not last.not_queueing or not self._is_recent(last.at):
            return
        maps = (await self._daemon.read_map_states()).maps
        changed = {wwid: maps[wwid] for wwid in last.not_queueing if wwid in maps and not is_queueing_off(maps[wwid])}
        if not changed:
            return
        settings = queueing_settings(await self._daemon.config(), {wwid: last.not_queueing[wwid].array for wwid in changed})
        for wwid, state in changed.items():
            if must_disable_again(last.not_queueing[wwid], state, settings[wwid]):
                await self._daemon.disable_queueing(state.name)
        remaining = {wwid: entry for wwid, entry in last.not_queueing.items() if wwid not in changed}
        await self._store(msgspec.structs.replace(last, not_queueing=remaining))

    async def _maps_not_queueing(self, snapshot: MapStates) -> dict[str, NotQueueing]:
        arrays = {wwid: _array(self._daemon.last, wwid) for wwid, state in snapshot.maps.items() if is_queueing_off(state)}
        return record_not_queueing(await self._daemon.config(), snapshot.maps, arrays) if arrays else {}

    def _is_recent(self, at: float) -> bool:
        return abs(self._clock() - at) <= RESUME_SECONDS

    async def _load(self) -> LastReconfigure:
        return decode_record((await self._records.load(RECONFIGURE_KIND)).get(_KEY), LastReconfigure) or LastReconfigure()

    async def _store(self, last: LastReconfigure) -> None:
        if last.not_queueing or last.rejected:
            await self._records.change(RECONFIGURE_KIND, {_KEY: msgspec.msgpack.encode(last, order="deterministic")})
        elif await self._records.load(RECONFIGURE_KIND):
            await self._records.change(RECONFIGURE_KIND, {}, [_KEY])


def _array(live: DaemonSnapshot | None, wwid: str) -> tuple[str, str]:
    return live.maps[wwid].device if live is not None and wwid in live.maps else ("", "")


def _with_exact_sizes(snapshot: MapStates, kernel: KernelSizes) -> MapStates:
    """Return the snapshot with the kernel's sizes, and with the paths that multipathd has refused: `reconfigure` finds them again."""
    sizes = _map_sizes(snapshot, kernel)
    paths = {wwid: dict(snapshot.paths.get(wwid, {})) for wwid in sizes}
    for device, wwid in kernel.disks_except({device for devices in snapshot.paths.values() for device in devices}).items():
        if wwid in paths:
            paths[wwid][device] = PathState(0, listed=False)
    for devices in paths.values():
        for device, path in devices.items():
            size = kernel.path_size(device) or 0
            if size != path.size:
                devices[device] = path._replace(size=size)
    return MapStates(_resized(snapshot.maps, sizes), {**snapshot.paths, **paths})


def _with_exact_map_sizes(snapshot: MapStates, kernel: KernelSizes) -> MapStates:
    """Return the snapshot with the kernel's sizes of the maps alone. That is enough for the second snapshot of `side_effects`."""
    return MapStates(_resized(snapshot.maps, _map_sizes(snapshot, kernel)), snapshot.paths)


def _map_sizes(snapshot: MapStates, kernel: KernelSizes) -> Mapping[str, int]:
    return kernel.map_sizes({wwid: state.device for wwid, state in snapshot.maps.items()})


def _resized(maps: Mapping[str, MapState], sizes: Mapping[str, int]) -> dict[str, MapState]:
    return {wwid: state._replace(size=sizes.get(wwid, state.size)) for wwid, state in maps.items()}
