"""Looking after single maps once the daemon was told to `reconfigure`: what that made of them is noted, and made good when it can be.

Three things are done to a map, each once, and none to a map that is suspended or has no usable path: it is loaded anew when its paths are
back, if our `reconfigure` had built it without them, whoever owns it; it is loaded anew when we renamed it, up to 0.9.4; and a configured
LUN for which nothing chooses queueing any more stops to queue.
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
"""Since this release the table of a map that is renamed follows the configuration at once."""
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
    """What is owed to the maps of one host. `facts` name paths beyond what the daemon prints."""

    def __init__(self, daemon: Daemon, records: Records, facts: PathFacts) -> None:
        self._daemon = daemon
        self._records = records
        self._facts = facts
        self._observed = NOT_OBSERVED
        self._in_order = ByKey(_is_in_order)
        self._owed: dict[str, Owed] | None = None
        self._before: Mapping[str, MapView] | None = None
        """The maps as they were before the daemon was told, until they were looked at again."""
        self._waiting: frozenset[str] = frozenset()
        """The LUNs that keep an option until a path is back."""

    @property
    def awaited(self) -> frozenset[str]:
        """The maps that are looked after once all their paths are usable, by WWID."""
        return self._waiting.union(wwid for wwid, owed in (self._owed or {}).items() if not owed.given_up)

    async def note(self, attempt: Attempt) -> None:
        """Before the daemon is told to read its files: keep down, durably, what that may take from a map."""
        if attempt.before is None:
            return
        owed = await self._load()
        views = await self._views(attempt.before)
        self._before = self._before or views
        in_order = self._in_order(views)
        others = {wwid: views[wwid] for wwid, fine in in_order.items() if not fine}
        await self._keep(before_reconfigure(owed, others, _regrouped(attempt, others)))

    async def attend(self, attempt: Attempt) -> tuple[list[ApplyError], frozenset[str]]:
        """Do what is due, and say in what maps of the configuration still differ from it: notes, and their WWIDs.

        It asks the daemon only if something is owed, or if it was told to read its files and no reading since has found all maps in order.
        What fails here fails no apply: it is tried again.
        """
        if attempt.before is None:
            return [], frozenset()
        self._waiting = frozenset(attempt.queueing)
        try:
            owed, live = await self._load(), self._daemon.last or attempt.before
            if self._before is not None and not (owed or attempt.force) and await self._is_unharmed(attempt.before, live):
                self._before = None
            if owed or self._before is not None or attempt.force:
                live = await self._daemon.read()
                if self._before is not None or attempt.force or any(one.before is not None and one.left is None for one in owed.values()):
                    await self._compare(attempt, live)
                live = await self._act(live)
        except PathmeshError:
            live = self._daemon.last or attempt.before
        found = differences(attempt.desired.rendered.main, live) | self._not_helped(live)
        found.update({wwid: waits_for_a_path(live.names[wwid]) for wwid in attempt.queueing if wwid in live.names})
        notes = [ApplyError(MAP_DIFFERS, f"map {live.names[wwid]}: {what}", wwid=wwid) for wwid, what in sorted(found.items())]
        return notes, frozenset(found)

    async def _is_unharmed(self, first: Live, live: Live) -> bool:
        """Whether `live` is certainly from after the `reconfigure`, and has every map as before it, under its name and in order."""
        if self._daemon.told or live.config == first.config:  # it may have been idle because it had not begun
            return False
        before, views = self._before or {}, await self._views(live)
        named = all(wwid in before and wwid in views and before[wwid].map.name == views[wwid].map.name for wwid in differing(before, views))
        return named and all(self._in_order(views).values())

    async def _compare(self, attempt: Attempt, live: Live) -> None:
        """What the `reconfigure` made of the maps."""
        owed, before, views = await self._load(), self._before or {}, await self._views(live)
        both = differing(before, views) & before.keys() & views.keys()
        renamed = {wwid for wwid in both if wwid in attempt.names and live.names[wwid] != before[wwid].map.name}
        if renamed and (await self._daemon.version() or (0, 0, 0)) >= FOLLOWS_AT_ONCE:
            renamed.clear()
        changed, in_order = {}, self._in_order(views)
        for wwid in live.maps:
            if in_order[wwid] and wwid not in owed and wwid not in renamed:
                continue
            view, known = views[wwid], owed.get(wwid, Owed())
            told = before or (known.before is not None and known.left is None)  # else somebody asked for an apply, which wrote nothing
            one = after_reconfigure(known, before.get(wwid), view) if told else known
            if wwid in renamed:
                one = Owed(lags=True)
            if wwid in attempt.desired.allow_list and left_queueing(view.map):
                one = msgspec.structs.replace(one, ends_queueing=True)
            changed[wwid] = one
        await self._keep(changed)
        self._before = None

    async def _act(self, live: Live) -> Live:
        """Do what is due now; returns what is there then."""
        owed = await self._load()
        views = await self._views(live) if owed else {}
        due = {wwid: act(one, views.get(wwid)) for wwid, one in owed.items() if wwid not in live.topology.unreadable}
        await self._keep({wwid: Owed() for wwid, what in due.items() if what is Act.FORGET})
        loaded = [wwid for wwid, what in due.items() if what is Act.LOAD and await self._daemon.load_map(live.names[wwid])]
        ended = [wwid for wwid, what in due.items() if what is Act.END_QUEUEING and await self._daemon.end_queueing(live.names[wwid])]
        refused = {wwid for wwid, what in due.items() if what in (Act.LOAD, Act.END_QUEUEING)}.difference(loaded, ended)
        await self._keep({wwid: msgspec.structs.replace(owed[wwid], refused=owed[wwid].refused + 1) for wwid in refused})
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
        changed = {wwid: after_load(owed[wwid], views.get(wwid)) or Owed() for wwid in loaded}
        changed.update({wwid: msgspec.structs.replace(owed[wwid], ends_queueing=False) for wwid in ended})
        await self._keep(changed)
        return live

    def _not_helped(self, live: Live) -> dict[str, str]:
        """Maps that are not as they were before the configuration was loaded, or as it says, and about which nothing more is tried."""
        given_up = {wwid: one for wwid, one in (self._owed or {}).items() if one.given_up and wwid in live.names}
        return {
            wwid: "multipathd refuses to load it anew; journalctl -u multipathd says why"
            if one.refused
            else "its paths are in other groups than before the configuration was loaded, and loading it anew did not change that"
            for wwid, one in given_up.items()
        }

    async def _views(self, live: Live) -> Mapping[str, MapView]:
        known = {wwid: one.before.paths for wwid, one in (self._owed or {}).items() if one.before is not None}
        self._observed = await asyncio.to_thread(observe_maps, live.topology, live.seen, self._facts, {}, {}, 0.0, known, self._observed)
        return self._observed.maps

    async def _load(self) -> dict[str, Owed]:
        if self._owed is None:
            self._owed = {wwid: one for wwid, data in (await self._records.load(KIND)).items() if (one := _decode(data)) is not None}
        return self._owed

    async def _keep(self, changed: Mapping[str, Owed]) -> None:
        """Keep down what is owed now; one to which nothing is owed is forgotten."""
        owed = await self._load()
        moved = {wwid: one for wwid, one in changed.items() if owed.get(wwid, Owed()) != one}
        if not moved:
            return
        put = {wwid: msgspec.msgpack.encode(one) for wwid, one in moved.items() if one != Owed()}
        await self._records.change(KIND, put, moved.keys() - put.keys())
        self._owed = {wwid: one for wwid, one in {**owed, **moved}.items() if one != Owed()}


def _is_in_order(view: MapView) -> bool:
    return is_whole(view) and not left_queueing(view.map)


def _regrouped(attempt: Attempt, wwids: Iterable[str]) -> Collection[str]:
    """The maps whose paths the new files group by another rule than the files before."""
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
