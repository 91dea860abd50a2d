"""Recovery of a node's baselines (the paths that each LUN should have) from its peers after the node has lost its database.

A node publishes its baselines in its cells, so every peer has a copy. A node with a new database (after a reinstall or a disk
failure) sets `asks_for_paths` in its facts. A few peers, chosen by rendezvous hashing, then publish the baselines of its earlier
incarnations as cells of their own, until the node stops asking. Incarnations are distinguished by the actor and the epoch of the
health stream.
"""

import hashlib
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence

from msgspec import UNSET

from apply.cells.multipath_map import MapDetail
from apply.cells.node_facts import NodeFacts
from apply.cells.node_maps import MapReader
from store.health.cells import NODE_FACTS, NVME_SUBSYSTEM, REMEMBERED_PATHS, Cell, CellView
from store.health.detail import Detail
from store.health.streams import ABSENT_STATE, HealthStream, StoredEntry
from store.kv import Records
from store.limits import limit

RESPONDER_COUNT = 3
"""How many peers respond. One is not enough, because it may be new itself or go offline."""
CHUNK_BYTES = limit("cell_bytes") // 2
_FACTS = (NODE_FACTS, "node")
_MAX_INCARNATIONS = 4
"""How many earlier incarnations are remembered per node. A node may restart while it is still asking."""
_MAX_PATH_IDS = 2 * limit("paths_per_lun")

Baselines = Mapping[str, tuple[str, ...]]
"""Path identities by WWID."""
_Entries = Mapping[tuple[str, str], StoredEntry]
_Incarnation = tuple[bytes, int]


class _OfferDetail(Detail, frozen=True):
    """The detail of a cell that offers baselines to another node."""

    paths: Mapping[str, Sequence[str]] = {}


class BaselineResponder:
    """The responder's side: the health of peers' earlier incarnations, retained until each peer reports that it is not asking."""

    def __init__(self) -> None:
        self._current: dict[str, tuple[_Incarnation, _Entries]] = {}
        self._former: dict[str, tuple[_Entries, ...]] = {}
        self._offer_cache: dict[str, tuple[tuple[_Entries, ...], list[Cell]]] = {}
        """By node: the earlier incarnations, and the offer cells built from them."""

    @property
    def pending(self) -> bool:
        """Whether an earlier incarnation is retained for any node that may still need it."""
        return bool(self._former)

    def update(self, streams: Mapping[str, HealthStream], local_name: str, names: Iterable[str]) -> bool:
        """Detect new incarnations among these nodes, and return whether any of them asks for baselines that are retained here."""
        asked = False
        for name in names:
            stream = streams.get(name)
            if stream is None or name == local_name:
                continue
            incarnation = (stream.head.actor, stream.head.epoch)
            before = self._current.get(name)
            if before is not None and before[0] != incarnation:
                self._former[name] = (*self._former.get(name, ()), before[1])[-_MAX_INCARNATIONS:]
            self._current[name] = (incarnation, stream.entries)
            if name in self._former:
                asks = _is_asking(stream)
                asked |= asks is True
                if asks is False:
                    del self._former[name]
                    self._offer_cache.pop(name, None)
        return asked

    def retain_members(self, members: Collection[str]) -> None:
        """Drop the data of nodes that are not in `members`, which contains all names in the registry."""
        for by_node in (self._current, self._former, self._offer_cache):
            for name in by_node.keys() - members:
                del by_node[name]

    def offers(self, streams: Mapping[str, HealthStream], local_name: str, online: Collection[str], wall: float) -> list[Cell]:
        """Return the offer cells that this node must publish. `online` contains the candidate responders."""
        cells: list[Cell] = []
        for name, incarnations in self._former.items():
            if name in streams and _is_asking(streams[name]) and local_name in choose_responders(name, {*online, local_name}):
                cached = self._offer_cache.get(name)
                if cached is None or cached[0] != incarnations:
                    cached = self._offer_cache[name] = (incarnations, _offer_cells(name, _union(map(_baselines, incarnations)), wall))
                cells += cached[1]
        return cells


def choose_responders(name: str, online: Collection[str]) -> list[str]:
    """Return the peers that respond to node `name`. Every node computes the same list, and the list differs per requester."""
    others = (other for other in online if other != name)
    return sorted(others, key=lambda other: hashlib.sha256(f"{name}\0{other}".encode()).digest())[:RESPONDER_COUNT]


def offered_baselines(streams: Mapping[str, HealthStream], local_name: str) -> Baselines:
    """Return the union of the baselines that peers offer to this node."""
    first = (REMEMBERED_PATHS, f"{local_name}/0")
    offers = [_read_offer(stream, local_name) for name, stream in streams.items() if first in stream.entries and name != local_name]
    return _union(offers) if offers else {}


def _read_offer(stream: HealthStream, local_name: str) -> dict[str, tuple[str, ...]]:
    """Return one peer's offer. It is bounded, because the peer may run another version or be malicious."""
    baselines: dict[str, tuple[str, ...]] = {}
    number = 0
    while (entry := stream.entries.get((REMEMBERED_PATHS, f"{local_name}/{number}"))) is not None:
        number += 1
        if entry.cell.state != ABSENT_STATE:
            baselines.update({wwid: _bounded(names) for wwid, names in entry.cell.read(_OfferDetail).paths.items()})
        if len(baselines) >= limit("luns_per_node"):
            break
    return {wwid: names for wwid, names in baselines.items() if names}


def _bounded(names: Sequence[str]) -> tuple[str, ...]:
    return tuple(name for name in names if 0 < len(name) <= 300 and name.isprintable())[:_MAX_PATH_IDS]


def _is_asking(stream: HealthStream) -> bool | None:
    """Return whether the node asks for its baselines, or None if it has not published its facts yet."""
    entry = stream.entries.get(_FACTS)
    return bool(entry.cell.read(NodeFacts).asks_for_paths) if entry is not None and entry.cell.state != ABSENT_STATE else None


def _baselines(entries: _Entries) -> dict[str, tuple[str, ...]]:
    cells: list[CellView] = [*MapReader().read(entries).cells.values()]
    cells += [entry.cell for (kind, _), entry in entries.items() if kind == NVME_SUBSYSTEM]
    return {cell.id: names for cell in cells if (names := baseline_of(cell))}


def baseline_of(cell: CellView) -> tuple[str, ...]:
    """Return the baseline in a map's cell, or the last known baseline if the cell is unknown."""
    detail = cell.read(MapDetail)
    return _bounded(detail.baseline) or (_bounded(detail.last.baseline) if detail.last is not UNSET else ())


def _union(sources: Iterable[dict[str, tuple[str, ...]]]) -> dict[str, tuple[str, ...]]:
    result: dict[str, set[str]] = {}
    for baselines in sources:
        for wwid, names in baselines.items():
            result.setdefault(wwid, set()).update(names)
    return {wwid: tuple(sorted(names)) for wwid, names in result.items()}


def _offer_cells(name: str, baselines: Baselines, wall: float) -> list[Cell]:
    """Split the baselines into as many offer cells as the cell size limit requires."""
    chunks: list[dict[str, list[str]]] = [{}]
    used = 0
    for wwid, names in sorted(baselines.items()):
        size = len(wwid) + sum(len(path_id.encode()) + 5 for path_id in names) + 16
        if chunks[-1] and used + size > CHUNK_BYTES:
            chunks.append({})
            used = 0
        chunks[-1][wwid] = list(names)
        used += size
    details = [_OfferDetail(chunk).to_plain() for chunk in chunks if chunk]
    return [Cell(REMEMBERED_PATHS, f"{name}/{n}", "healthy", (), detail, {}, wall) for n, detail in enumerate(details)]


BASELINE_REQUEST_SECONDS = 60.0
"""How long a node keeps asking after it has caught up. By then every peer has seen the request and responded."""
_KIND, _DONE = "paths", "asked"


class BaselineRecovery:
    """The requester's side: a one-time recovery of this node's baselines after its database was lost.

    A new database does not show whether the node had baselines before. The node therefore always asks for a while after it reaches
    the cluster, adopts all offers, and records that it has asked. Learning continues without waiting for the response.

    `adopt` receives baselines by WWID. `monotonic` returns seconds.
    """

    def __init__(
        self, records: Records, adopt: Callable[[Mapping[str, tuple[str, ...]]], Awaitable[None]], monotonic: Callable[[], float]
    ) -> None:
        self.asking = False
        self._records = records
        self._adopt = adopt
        self._monotonic = monotonic
        self.done: bool | None = None
        """Whether recovery has finished, or None before the first step."""
        self._asking_since: float | None = None
        self._adopted: Mapping[str, tuple[str, ...]] = {}

    async def step(self, *, lost: bool, alone: bool, caught_up: bool, offers: Callable[[], Mapping[str, tuple[str, ...]]]) -> None:
        """Advance the recovery. Call this once per poll.

        `lost` means that the database is known to be outdated, `alone` that there are no peers, and `caught_up` that the node has
        synchronized with the cluster.
        """
        if self.done is None:
            self.done = not lost and _DONE in await self._records.load(_KIND)
        if self.done:
            return
        self.asking = not alone
        if self.asking and not caught_up:
            return
        if self.asking:
            self._asking_since = self._monotonic() if self._asking_since is None else self._asking_since
            baselines = offers()
            if baselines and baselines != self._adopted:
                await self._adopt(baselines)
                self._adopted = baselines
            if self._monotonic() - self._asking_since < BASELINE_REQUEST_SECONDS:
                return
        await self._records.change(_KIND, {_DONE: b"1"})
        self.done, self.asking = True, False
