"""Repair of individual maps after a `reconfigure`. Pending repairs are stored, and carried out as soon as that is safe.

There are three repairs. Each is made once, and never on a map that is suspended or has no usable path:

- A map that Pathmesh's `reconfigure` rebuilt without some paths is reloaded when they are back. This includes unmanaged maps.
- A map that Pathmesh renamed is reloaded, on multipath-tools up to 0.9.4.
- A configured LUN stops queueing if nothing configures queueing any more.
"""

import asyncio
from collections.abc import Collection, Iterable, Mapping

import msgspec

from apply.cells.apply_outcome import ApplyError
from apply.files.main_file import MainFile
from apply.files.render import OVERRIDES
from apply.health.observation import NOT_OBSERVED, MapView, observe_maps
from apply.host.path_facts import PathFacts
from apply.memo import ByKey
from apply.multipathd.control import Daemon
from apply.multipathd.topology import Live
from apply.reconcile.attempt import Attempt
from apply.reconcile.maps.drift import differences, left_queueing, waits_for_a_path
from apply.reconcile.maps.tables import Act, Owed, act, after_load, after_reconfigure, before_reconfigure, is_whole
from store.codes.maps import MAP_DIFFERS
from store.document import differing
from store.errors import PathmeshError
from store.kv import Records

KIND = "apply.maps"
FOLLOWS_AT_ONCE = (0, 9, 5)
"""The first release in which the table of a renamed map follows the configuration immediately."""
_GROUPING = (
    "path_grouping_policy",
    "prio",
    "prio_args",
    "detect_prio",
    "detect_pgpolicy",
    "detect_pgpolicy_use_tpg",
    "marginal_pathgroups",
)


class MapCare:
    """Tracks and performs the pending map repairs of one host. `facts` identify paths more precisely than the daemon does."""

    def __init__(self, daemon: Daemon, records: Records, facts: PathFacts) -> None:
        self._daemon = daemon
        self._records = records
        self._facts = facts
        self._observed = NOT_OBSERVED
        self._in_order = ByKey(_is_in_order)
        self._owed: dict[str, Owed] | None = None
        self._before: Mapping[str, MapView] | None = None
        """The maps before the `reconfigure`. Cleared once they have been compared with the result."""
        self._waiting: frozenset[str] = frozenset()
        """The LUNs that retain an option until a path is back."""

    @property
    def awaited(self) -> frozenset[str]:
        """The WWIDs of the maps that need attention as soon as all their paths are usable."""
        return self._waiting.union(wwid for wwid, repair in (self._owed or {}).items() if not repair.given_up)

    async def note(self, attempt: Attempt) -> None:
        """Durably record the map tables that the upcoming `reconfigure` may degrade."""
        if attempt.before is None:
            return
        pending = await self._load()
        views = await self._views(attempt.before)
        self._before = self._before or views
        in_order = self._in_order(views)
        degraded = {wwid: views[wwid] for wwid, fine in in_order.items() if not fine}
        await self._keep(before_reconfigure(pending, degraded, _regrouped(attempt, degraded)))

    async def attend(self, attempt: Attempt) -> tuple[list[ApplyError], frozenset[str]]:
        """Perform the due repairs. Return notes about the configured maps that still drift, and their WWIDs.

        The daemon is queried only if a repair is pending, or if no snapshot since the last `reconfigure` has shown all maps in
        order. A failure here does not fail the apply and is retried later.
        """
        if attempt.before is None:
            return [], frozenset()
        self._waiting = frozenset(attempt.queueing)
        try:
            pending, live = await self._load(), self._daemon.last or attempt.before
            if self._before is not None and not (pending or attempt.force) and await self._is_unharmed(attempt.before, live):
                self._before = None
            if pending or self._before is not None or attempt.force:
                live = await self._daemon.read()
                if (
                    self._before is not None
                    or attempt.force
                    or any(entry.before is not None and entry.left is None for entry in pending.values())
                ):
                    await self._compare(attempt, live)
                live = await self._act(live)
        except PathmeshError:
            live = self._daemon.last or attempt.before
        drift = differences(attempt.desired.rendered.main, live) | self._not_helped(live)
        drift.update({wwid: waits_for_a_path(live.names[wwid]) for wwid in attempt.queueing if wwid in live.names})
        notes = [ApplyError(MAP_DIFFERS, f"map {live.names[wwid]}: {text}", wwid=wwid) for wwid, text in sorted(drift.items())]
        return notes, frozenset(drift)

    async def _is_unharmed(self, first: Live, live: Live) -> bool:
        """Return whether `live` is certainly from after the `reconfigure`, and shows every map in order and under its old name."""
        if self._daemon.told or live.config == first.config:  # the daemon may have been idle because it had not begun
            return False
        before, views = self._before or {}, await self._views(live)
        named = all(wwid in before and wwid in views and before[wwid].map.name == views[wwid].map.name for wwid in differing(before, views))
        return named and all(self._in_order(views).values())

    async def _compare(self, attempt: Attempt, live: Live) -> None:
        """Compare the maps before and after the `reconfigure`, and record the repairs that they need."""
        pending, before, views = await self._load(), self._before or {}, await self._views(live)
        both = differing(before, views) & before.keys() & views.keys()
        renamed = {wwid for wwid in both if wwid in attempt.names and live.names[wwid] != before[wwid].map.name}
        if renamed and (await self._daemon.version() or (0, 0, 0)) >= FOLLOWS_AT_ONCE:
            renamed.clear()
        changed, in_order = {}, self._in_order(views)
        for wwid in live.maps:
            if in_order[wwid] and wwid not in pending and wwid not in renamed:
                continue
            view, previous = views[wwid], pending.get(wwid, Owed())
            reconfigured = before or (previous.before is not None and previous.left is None)  # False if a forced apply wrote nothing
            repair = after_reconfigure(previous, before.get(wwid), view) if reconfigured else previous
            if wwid in renamed:
                repair = Owed(lags=True)
            if wwid in attempt.desired.allow_list and left_queueing(view.map):
                repair = msgspec.structs.replace(repair, ends_queueing=True)
            changed[wwid] = repair
        await self._keep(changed)
        self._before = None

    async def _act(self, live: Live) -> Live:
        """Perform the repairs that are due, and return the resulting daemon snapshot."""
        pending = await self._load()
        views = await self._views(live) if pending else {}
        due = {wwid: act(repair, views.get(wwid)) for wwid, repair in pending.items() if wwid not in live.topology.unreadable}
        await self._keep({wwid: Owed() for wwid, step in due.items() if step is Act.FORGET})
        loaded = [wwid for wwid, step in due.items() if step is Act.LOAD and await self._daemon.load_map(live.names[wwid])]
        ended = [wwid for wwid, step in due.items() if step is Act.END_QUEUEING and await self._daemon.end_queueing(live.names[wwid])]
        refused = {wwid for wwid, step in due.items() if step in (Act.LOAD, Act.END_QUEUEING)}.difference(loaded, ended)
        await self._keep({wwid: msgspec.structs.replace(pending[wwid], refused=pending[wwid].refused + 1) for wwid in refused})
        if not loaded and not ended:
            return live
        disabled = [wwid for wwid in loaded if live.maps[wwid].queueing == "off"]
        live = await self._daemon.read()
        # `reload map` undoes an admin's `disablequeueing` too. These maps had a working path, so their retries had not run out.
        if undone := [wwid for wwid in disabled if wwid in live.maps and live.maps[wwid].queueing not in ("off", "-")]:
            for wwid in undone:
                await self._daemon.disable_queueing(live.names[wwid])
            live = await self._daemon.read()
        views = await self._views(live)
        changed = {wwid: after_load(pending[wwid], views.get(wwid)) or Owed() for wwid in loaded}
        changed.update({wwid: msgspec.structs.replace(pending[wwid], ends_queueing=False) for wwid in ended})
        await self._keep(changed)
        return live

    def _not_helped(self, live: Live) -> dict[str, str]:
        """Return a message for each map whose repair was abandoned."""
        given_up = {wwid: repair for wwid, repair in (self._owed or {}).items() if repair.given_up and wwid in live.names}
        return {
            wwid: "multipathd refuses to load it anew; journalctl -u multipathd says why"
            if repair.refused
            else "its paths are in other groups than before the configuration was loaded, and loading it anew did not change that"
            for wwid, repair in given_up.items()
        }

    async def _views(self, live: Live) -> Mapping[str, MapView]:
        expected = {wwid: repair.before.paths for wwid, repair in (self._owed or {}).items() if repair.before is not None}
        self._observed = await asyncio.to_thread(observe_maps, live.topology, live.seen, self._facts, {}, {}, 0.0, expected, self._observed)
        return self._observed.maps

    async def _load(self) -> dict[str, Owed]:
        if self._owed is None:
            self._owed = {wwid: repair for wwid, data in (await self._records.load(KIND)).items() if (repair := _decode(data)) is not None}
        return self._owed

    async def _keep(self, changed: Mapping[str, Owed]) -> None:
        """Persist the changed repairs. The record of a map that needs no more repair is deleted."""
        pending = await self._load()
        updates = {wwid: repair for wwid, repair in changed.items() if pending.get(wwid, Owed()) != repair}
        if not updates:
            return
        put = {wwid: msgspec.msgpack.encode(repair) for wwid, repair in updates.items() if repair != Owed()}
        await self._records.change(KIND, put, updates.keys() - put.keys())
        self._owed = {wwid: repair for wwid, repair in {**pending, **updates}.items() if repair != Owed()}


def _is_in_order(view: MapView) -> bool:
    return is_whole(view) and not left_queueing(view.map)


def _regrouped(attempt: Attempt, wwids: Iterable[str]) -> Collection[str]:
    """Return the maps for which the new files change the path grouping rule."""
    if OVERRIDES in (*attempt.plan.install, *attempt.plan.remove):
        return list(wwids)
    before, after = attempt.saved_main, attempt.desired.rendered.main
    return [wwid for wwid in wwids if _grouping(before, wwid) != _grouping(after, wwid)]


def _grouping(main: MainFile, wwid: str) -> list[str | None]:
    values = main.options_of(wwid)
    return [values.get(keyword) for keyword in _GROUPING]


def _decode(data: bytes) -> Owed | None:
    try:
        return msgspec.msgpack.decode(data, type=Owed)
    except msgspec.MsgspecError:
        return None
