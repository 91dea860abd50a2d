"""The guard around every `multipathd reconfigure`, which rebuilds all maps of the host, including those of other programs.

    resume   before an apply: make the repairs that an interrupted one has left
    before   immediately before each `reconfigure`, which `apply.reconcile.harms` has allowed: record every map
    after    when multipathd is idle again: repeat `disablequeueing` where it was in force (`disabled_queueing`)
    finish   at the end of the apply: report the changes that the edit did not ask for (`side_effects`)

The data for a repair is stored before `reconfigure` is sent, so that `resume` can make the repair after a crash or a timeout.
"""

import contextlib
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from typing import Protocol

import msgspec

from apply.multipathd.control import DaemonControl
from apply.multipathd.map_states import MapState, MapStates, PathState
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile.journal_store import decode_record
from apply.reconcile.maps.disabled_queueing import NotQueueing, is_queueing_off, must_disable_again, queueing_settings, record_not_queueing
from apply.reconcile.maps.side_effects import side_effects
from apply.reconcile.maps.sizes import sizes_differ
from apply.reconcile.plan import Plan
from apply.reconcile.verify import truncate_errors
from apply.volumes.activation.guard import ActivationGuard
from store.codes.finding import Finding
from store.errors import PathmeshError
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


class LastReconfigure(msgspec.Struct, frozen=True, omit_defaults=True):
    """The stored record of the last `reconfigure`, which began at `at` (unix seconds).

    `not_queueing` are the maps that may still need `disablequeueing`, by WWID. `rejected` are the maps that multipathd could not
    rebuild, because their paths differed in size or were all deleted. It ignores their own sections until the next `reconfigure`.
    """

    at: float = 0.0
    not_queueing: Mapping[str, NotQueueing] = {}
    rejected: tuple[str, ...] = ()


class MapGuard:
    """The guard of one host. `clock` returns unix seconds."""

    def __init__(
        self,
        daemon: DaemonControl,
        records: Records,
        kernel: KernelSizes,
        clock: Callable[[], float],
        stale_paths: StalePathCheck,
        activation: ActivationGuard,
    ) -> None:
        self.activation = activation
        self._daemon = daemon
        self._records = records
        self._kernel = kernel
        self._clock = clock
        self._stale_paths = stale_paths
        self._first: tuple[float, MapStates] | None = None
        """The time of the first `reconfigure` since the last report, and the maps before it."""
        self._completed = False
        """Whether multipathd became idle after the last `reconfigure` of this process."""
        self._unqueued: frozenset[str] = frozenset()
        """The dead LUNs whose queueing was off before the last `reconfigure`. It stays off even if their setting has changed."""
        self._accepted: list[Finding] = []
        """The notes about the harms that the present attempt has accepted."""

    async def prepare(self, plan: Plan) -> MapStates:
        """Repair what an earlier `reconfigure` has undone, and return the maps. Raises MultipathdError."""
        self._unqueued &= plan.target.dead
        await self._repeat_disabling()
        return await self.snapshot()

    async def before(self, plan: Plan, snapshot: MapStates) -> None:
        """Record the result of `prepare`. Raises MultipathdError."""
        off = await self._maps_not_queueing(snapshot)
        self._unqueued = frozenset(wwid for wwid in plan.target.dead if wwid in snapshot.maps and is_queueing_off(snapshot.maps[wwid]))
        rejected = tuple(sorted(wwid for wwid in snapshot.maps if wwid not in snapshot.paths or sizes_differ(snapshot.paths[wwid])))
        await self._store(LastReconfigure(self._clock(), off, rejected))
        if self._first is None or not self._is_recent(self._first[0]):
            self._first = (self._clock(), snapshot)
        self._completed = False

    def accept(self, notes: Iterable[Finding]) -> None:
        """Remember the harms of the `reconfigure` that is being sent, for `finish`."""
        self._accepted += notes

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
        return truncate_errors([*dict.fromkeys(self._accepted), *side_effects(plan, before, after)]) if self._is_recent(at) else []

    async def resume(self) -> None:
        """Make the repairs that a crash, a timeout or a delay has prevented. Raises ReconfigurePending or MultipathdError."""
        self._accepted.clear()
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
    return MapStates(_resized(snapshot.maps, sizes), {**snapshot.paths, **{wwid: found for wwid, found in paths.items() if found}})


def _with_exact_map_sizes(snapshot: MapStates, kernel: KernelSizes) -> MapStates:
    """Return the snapshot with the kernel's sizes of the maps alone. That is enough for the second snapshot of `side_effects`."""
    return MapStates(_resized(snapshot.maps, _map_sizes(snapshot, kernel)), snapshot.paths)


def _map_sizes(snapshot: MapStates, kernel: KernelSizes) -> Mapping[str, int]:
    return kernel.map_sizes({wwid: state.device for wwid, state in snapshot.maps.items()})


def _resized(maps: Mapping[str, MapState], sizes: Mapping[str, int]) -> dict[str, MapState]:
    return {wwid: state._replace(size=sizes.get(wwid, state.size)) for wwid, state in maps.items()}
