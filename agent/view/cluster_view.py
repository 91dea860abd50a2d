"""What this node answers from: the configuration view and the matrix, kept in memory and moved by the engine's news.

Nothing here reads the database. News only mark what is out of date; it is worked out when somebody asks, row by row.
"""

import asyncio
import time
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from itertools import islice
from typing import Any

import msgspec
from msgspec import UNSET

from agent.diagnosis.rows import JUDGES, judged_rows
from agent.view.config_text_cache import SharedTexts
from agent.view.config_view import ConfigView
from agent.view.expiry.maintenance import PREFIX as MAINTENANCE
from agent.view.expiry.maintenance import Maintenance
from agent.view.expiry.timers import Terms
from agent.view.matrix.brief_json import brief_row, configured
from agent.view.matrix.cell_json import Since, row_json
from agent.view.matrix.dirty_rows import Grounds
from agent.view.matrix.row_versions import Changes, Key, RowVersions
from agent.view.matrix.state_since import RowTimes
from agent.view.proxmox_storages import ProxmoxTold
from agent.view.reported_cells import Told
from agent.view.reported_volume_groups import InferredGroups
from apply.config.model_cache import SharedModels
from apply.multipathd.topology import Live
from gossip.engine import Engine
from gossip.events import Publish
from gossip.runner import boottime_ms
from store.document import Options
from store.errors import UsageError
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, STORAGE, CellView
from store.health.matrix import CellState, Reporter, Row, Sources
from store.health.streams import Held
from store.replica.auth.members import MemberState

KINDS = tuple(JUDGES)
AT_ONCE = 256
"""Sections or cells that are worked out on the event loop at a time: it stands still for some 5 ms."""
_PASSES = 4
"""How often all rows may be worked out in turns for one reader; if news come faster than that, the rest is done at once."""
_TRIES = 3
"""How often a configuration that changes meanwhile is prepared anew."""


class Picture(Told):
    """The state of the cluster as this node holds it."""

    def __init__(self, engine: Engine, ahead: Callable[[], Mapping[str, float]] = dict) -> None:
        """`ahead()` says how far other nodes' wall clocks are ahead, in seconds, as far as that is known."""
        self._engine = engine
        self._ahead = ahead
        self._config: ConfigView | None = None
        self.terms = Terms(engine)
        """When maintenance and acceptances end here."""
        self.models = SharedModels(lambda: engine.replica.fold.level)
        """The typed model of the configuration, and of what somebody would make of it."""
        self.texts = SharedTexts()
        """The canonical text of either."""
        self.multipathd: Live | None = None
        """What this node's own daemon said when apply asked it last."""
        self.device_names: Callable[[], Mapping[str, str]] = dict
        """What this node's host calls its devices now, and the WWID of the LUN behind each."""
        self._inferred = InferredGroups()
        self._inferred.look(engine.exchange.streams)
        self.proxmox = ProxmoxTold()
        """Proxmox VE's own storages on LUNs."""
        self.proxmox.look(engine.exchange.streams)
        self._rows: dict[str, dict[str, Row]] = {kind: {} for kind in KINDS}
        self._encoded: dict[tuple[str, str], bytes] = {}
        self._brief: dict[tuple[str, str], bytes] = {}
        self.lun_texts: dict[str, tuple[bytes, tuple[str, ...]]] = {}
        """By WWID: what the status has made of a row. It is dropped here when it is out of date."""
        self._versions = RowVersions()
        self.times = RowTimes()
        self._grounds = Grounds(self, self.proxmox)
        self._unread = set(engine.exchange.streams)
        """The nodes whose health has moved since rows were marked."""
        self._marked_version = -1
        self._marked_config: ConfigView | None = None
        self._reporters: dict[str, Reporter] = {}
        self._dirty: set[Key] = set()
        self._all_dirty = True
        self._lacking: dict[Key, list[str]] = {}
        """The rows in which nodes lack a cell: there alone it shows whether these have applied the configuration."""
        self._map_counts: Counter[tuple[str, CellState]] = Counter()
        self._newest: dict[str, float] = {}
        self._reorder = False
        """Rows came or went since they were put in order."""
        self._working = asyncio.Lock()
        self._preparing = asyncio.Lock()
        self._prepared: Mapping[str, Options] | None = None
        """The document whose meaning was worked out last."""
        self._ordered: list[tuple[str, str]] = []
        self._answered: dict[str, tuple[CellView | None, float | None]] = {}
        """By node: the cell with its facts, and when its multipathd answered last, if it does not now."""
        self._left: frozenset[str] = frozenset()
        self._excluded: frozenset[str] = frozenset()
        self._version = 0
        self._moved: dict[tuple[str, str], Row | None] | None = None
        """Rows that are not what they were when last asked, as they were then; None while nobody asks."""

    # -- news ---------------------------------------------------------------------------------------------------------

    def news(self, change: Publish) -> None:
        """Take note of what moved."""
        if change.keys or change.settled:
            self.terms.news(change)
        if change.keys:
            self._config = None
        self._unread |= change.health
        if change.health:
            streams = self._engine.exchange.streams
            if self._inferred.look(streams, change.health) | self.proxmox.look(streams, change.health):
                self._config = None
        self._version += 1

    @property
    def version(self) -> int:
        """Moves with everything that readers see."""
        self._note_maintenance()
        return self._version

    def _note_maintenance(self) -> None:
        """Maintenance ends by the clock, without any news. A node that has left counts as little as one in maintenance."""
        maintained = self.maintenance()  # first, for it may find that the members are others
        excluded = self._left.union(maintained)
        if excluded != self._excluded:
            self._excluded = excluded
            self._all_dirty = True
            self._version += 1

    # -- configuration ------------------------------------------------------------------------------------------------

    @property
    def config(self) -> ConfigView:
        """The configuration now."""
        if self._config is None:
            registry = self._engine.replica.registry
            members = [member.name for member in registry.active]
            fold, inferred = self._engine.replica.fold, self._inferred.groups
            self._config = ConfigView(fold, members, inferred, self.models, self.proxmox.users, self.texts)
            self._left = frozenset(name for name, member in registry.by_name.items() if member.state is MemberState.LEFT)
        return self._config

    async def ready(self) -> None:
        """Have a large configuration's meaning and text worked out beside the event loop: who needs them soon waits for this first."""
        async with self._preparing:
            for _ in range(_TRIES):
                config = self.config
                if len(config.document) <= AT_ONCE or config.document is self._prepared:
                    return
                await asyncio.to_thread(self._prepare, config)
                self._prepared = config.document

    def _prepare(self, config: ConfigView) -> None:
        self.models(config.document, config.order)
        with suppress(UsageError):  # no text can carry it: whoever needs one is told
            self.texts(config.document)

    def maintenance(self) -> Mapping[str, Maintenance]:
        """The nodes that are in maintenance now: they are shown as ever, and count nowhere."""
        now, config, holding = time.time(), self.config, {}
        for name, written in config.maintenance.items():
            term = self.terms.here(MAINTENANCE + name, config.acks[MAINTENANCE + name][1])
            found = written if term is None else Maintenance(written.reason, *term)
            if found.holds(now):
                holding[name] = found
        return holding

    # -- the matrix ---------------------------------------------------------------------------------------------------

    @property
    def own_name(self) -> str:
        """This node."""
        return self._engine.identity.name

    def node_names(self) -> list[str]:
        """The members that are shown, by name: all but the retired."""
        return [name for name, member in sorted(self._engine.replica.registry.by_name.items()) if member.state is not MemberState.RETIRED]

    def reporters(self) -> dict[str, Reporter]:
        """How far the word of each member that is shown counts now."""
        now = boottime_ms()
        return {name: self._engine.reporter(name, now) for name in self.node_names()}

    def heard(self) -> list[str]:
        """The members whose word is fresh now, by name."""
        return [name for name, reporter in self.reporters().items() if reporter is Reporter.FRESH]

    def _told_reporters(self) -> dict[str, Reporter]:
        """The same as the news told it last: what rows are made from must not move without news, or they would stay as they are.

        An agent that was stopped for a while and goes on would else find everybody's word old, and never hear that it is not.
        """
        engine = self._engine
        return {name: engine.published_reporter(name) or engine.reporter(name, boottime_ms()) for name in self.node_names()}

    def rows(self, kind: str) -> Mapping[str, Row]:
        """The rows of one kind by id, in order of id."""
        self._refresh()
        return self._rows.get(kind, {})

    def rows_counting(self, node: str) -> Mapping[str, Mapping[str, Row]]:
        """All rows by kind, judged as if this node were not in maintenance: whoever repairs it asks what is left to do."""
        self._mark()
        reporters, expectations = self._reporters, self._grounds.expectations
        unsettled, excluded = self._grounds.unsettled, self._excluded - {node}
        found = {}
        for kind in KINDS:
            sources = Sources({name: self.cells_of(name, kind) for name in reporters}, reporters, unsettled, excluded)
            found[kind] = {row.id: row for row in judged_rows(kind, sources, expectations.get(kind, {}))}
        return found

    def encoded_rows(self, keys: Iterable[tuple[str, str]]) -> list[bytes]:
        """The JSON of rows, each encoded once for as long as it does not change."""
        return self._rows_as(keys, self._encoded, lambda row: row_json(row, self.seq))

    def brief_rows(self, keys: Iterable[tuple[str, str]]) -> list[bytes]:
        """The same in brief: see `agent.view.matrix.brief_json`."""

        def brief(row: Row) -> dict[str, Any]:
            return brief_row(row, configured(self.config, row.kind, row.id), self.since(row.kind, row.id))

        return self._rows_as(keys, self._brief, brief)

    def _rows_as(
        self, keys: Iterable[tuple[str, str]], kept: dict[tuple[str, str], bytes], document: Callable[[Row], dict[str, Any]]
    ) -> list[bytes]:
        self._refresh()
        encoded = []
        for key in keys:
            found = kept.get(key)
            if found is None:
                found = kept[key] = msgspec.json.encode(document(self._rows[key[0]][key[1]]))
            encoded.append(found)
        return encoded

    def changes(self, version: int) -> Changes | None:
        """Which rows have changed since that version; None if that is not known any more."""
        self._refresh()
        return self._versions.since(version) if version <= self._version else None

    def row_keys(self) -> list[tuple[str, str]]:
        """All rows' keys, kind by kind, in order."""
        self._refresh()
        return self._ordered

    def watch(self) -> None:
        """Begin to remember which rows move, for `moves`; what is there now is no move."""
        self._refresh()
        self._moved = {}

    def moves(self) -> dict[tuple[str, str], tuple[Row | None, Row | None]]:
        """The rows that moved since the last call (or since `watch`), each as it was then and as it is; None where there is none."""
        self._refresh()
        before, self._moved = self._moved or {}, {}
        keys = sorted(before, key=lambda key: (KINDS.index(key[0]), key[1]))
        pairs = ((key, (before[key], self._rows[key[0]].get(key[1]))) for key in keys)
        return {key: pair for key, pair in pairs if pair[0] != pair[1]}

    def since(self, kind: str, name: str) -> Since:
        """Since when this node has seen the row's present roll-up."""
        return self.times.of((kind, name))

    def entries(self, node: str) -> Mapping[tuple[str, str], Held]:
        """The node's cells as they came, those that are gone too."""
        stream = self._engine.exchange.streams.get(node)
        return stream.entries if stream is not None else {}

    def age_seconds(self, node: str) -> float | None:
        """How old the node's newest word is; None if it was never heard."""
        stream = self._engine.exchange.streams.get(node)
        if stream is None or not stream.fresh:
            return None
        return 0.0 if stream is self._engine.exchange.own.stream else stream.age_ms(boottime_ms()) / 1000

    def host_age_seconds(self, node: str) -> float | None:
        """How old the newest word of the node's host is: while its multipathd does not answer, nobody knows more than it told last."""
        age, cell = self.age_seconds(node), self.cell(node, NODE_FACTS, "node")
        known = self._answered.get(node)
        if known is None or known[0] is not cell:  # it is asked for with each LUN, and a cell is never changed
            answered = self.node_facts(node).answered
            known = self._answered[node] = (cell, None if answered is UNSET else answered)
        if age is None or known[1] is None:
            return age
        return max(age, time.time() - (known[1] - self._ahead().get(node, 0.0)))

    def seq(self, node: str, kind: str, name: str) -> int:
        """The position of the node's stream at which the cell last changed; 0 if there is none."""
        stream = self._engine.exchange.streams.get(node)
        entry = stream.entries.get((kind, name)) if stream is not None else None
        return entry.seq if entry is not None else 0

    def map_counts(self, node: str) -> dict[str, int]:
        """How many of the node's maps are shown in each state, mild to severe; states of none are left out."""
        self._refresh()
        return {state.value: count for state in CellState if (count := self._map_counts[node, state])}

    def observed_at(self, node: str) -> float:
        """The wall time (seconds) of the node's newest cell; 0 if it has none."""
        self._mark()
        if (stream := self._engine.exchange.streams.get(node)) is None:
            return 0.0
        if node not in self._newest:
            self._newest[node] = max((cell.observed_at for cell in stream.cells()), default=0.0)
        return self._newest[node]

    # -- working rows out ---------------------------------------------------------------------------------------------

    @property
    def rows_at_once(self) -> int:
        """How many rows make one turn on the event loop."""
        return max(1, AT_ONCE // max(1, len(self._reporters)))

    async def refreshed(self) -> None:
        """Have all rows worked out but those of one turn, so many at a time that everything else gets its turn in between."""
        async with self._working:
            self._mark()
            for _ in range(_PASSES * max(len(self._dirty), len(self._ordered)) // self.rows_at_once):
                if len(self._dirty) <= self.rows_at_once:
                    return
                self._refresh(self.rows_at_once)
                await asyncio.sleep(0)
                self._mark()

    def _mark(self) -> None:
        """Find the rows that the news have touched."""
        if self.version == self._marked_version:
            return
        config, grounds, reporters = self.config, self._grounds, self._told_reporters()
        touched: set[Key] = set()
        for node in self._unread:
            touched.update(grounds.take_cells(node))
            self._newest.pop(node, None)
        self._unread.clear()
        if config is not self._marked_config:
            luns = grounds.take_luns(config)
            self._versions.change((key for key in luns if key[1] in self._rows[MULTIPATH_MAP]), self._version)
            touched.update(luns)
        for key in touched:  # their texts hold more than the row does, which may stay as it is
            self._drop(key)
        if config is not self._marked_config or any(kind == STORAGE for kind, _ in touched):
            touched.update(grounds.take_others(config))
        if turned := grounds.take_unsettled(config, reporters):
            touched.update(key for key, nodes in self._lacking.items() if any(node in turned for node in nodes))
        if self._all_dirty or reporters != self._reporters:
            touched |= grounds.keys()
        self._dirty.update(key for key in touched if key[0] in JUDGES)
        self._marked_version, self._marked_config, self._reporters, self._all_dirty = self._version, config, reporters, False

    def _refresh(self, most: int | None = None) -> None:
        """Work out the rows that are out of date; with `most` so many of them."""
        self._mark()
        if not self._dirty:
            return
        grounds, dirty = self._grounds, sorted(islice(self._dirty, most))
        for kind in KINDS:
            if ids := [name for k, name in dirty if k == kind]:
                cells = {node: self._raw_cells(node, kind, ids) for node in self._reporters}
                sources = Sources(cells, self._reporters, grounds.unsettled, self._excluded)
                rows = {row.id: row for row in judged_rows(kind, sources, grounds.expectations.get(kind, {}), ids=ids)}
                for name in ids:
                    self._store((kind, name), rows.get(name))
        self._dirty.difference_update(dirty)
        if self._reorder and not self._dirty:  # whoever reads rows before the rest is done has that done first
            self._rows = {kind: {name: rows[name] for name in sorted(rows)} for kind, rows in self._rows.items()}
            self._ordered = [(kind, name) for kind in KINDS for name in self._rows[kind]]
            self._reorder = False

    def _store(self, key: Key, row: Row | None) -> None:
        """Take a row in place of the one that is held; None if there is none any more."""
        kind, name = key
        before = self._rows[kind].get(name)
        if before == row:
            return
        if self._moved is not None:
            self._moved.setdefault(key, before)
        self._drop(key)
        self._lacking.pop(key, None)
        self._reorder |= before is None or row is None
        if kind == MULTIPATH_MAP:
            self._map_counts.subtract(_states(before))
            self._map_counts.update(_states(row))
        if row is None:
            del self._rows[kind][name]
            self.times.remove(key)
            self._versions.remove(key, self._version)
            return
        self._rows[kind][name] = row
        self._versions.change([key], self._version)
        if lacking := [node for node, shown in row.nodes.items() if shown.cell is None]:
            self._lacking[key] = lacking
        self.times.move(before, row, time.time())

    def _drop(self, key: Key) -> None:
        self._encoded.pop(key, None)
        self._brief.pop(key, None)
        if key[0] == MULTIPATH_MAP:
            self.lun_texts.pop(key[1], None)

    def _raw_cells(self, node: str, kind: str, ids: list[str]) -> dict[str, CellView]:
        return {name: cell for name in ids if (cell := self.cell(node, kind, name)) is not None}


def _states(row: Row | None) -> list[tuple[str, CellState]]:
    return [(node, shown.state) for node, shown in row.nodes.items()] if row is not None else []
