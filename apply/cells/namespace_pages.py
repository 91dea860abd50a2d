"""The published form of a subsystem with more namespaces than fit into one cell. The rest of the agent sees only whole cells.

The subsystem's cell has the worst `FIRST_NAMESPACES`, their users, and the count of all. The other
namespaces follow in *pages*, which are cells of their own. The subsystem's cell has the hash of each page. It therefore changes whenever a
page does, and a page that is missing, outdated or truncated is noticed. The list of namespaces is then shorter than their count.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

import msgspec
from msgspec.structs import replace

from apply.cells.nvme_subsystem import FORMER_SUFFIX
from store.health.cells import NVME_NAMESPACES, NVME_SUBSYSTEM, Cell, CellView, content_hash
from store.health.detail import Detail
from store.health.streams import ABSENT_STATE, StoredEntry, changed_entry_keys
from store.limits import limit

FIRST_NAMESPACES = limit("nvme_namespaces_in_cell")
RESERVED_BYTES = 4096
"""The bytes reserved in a cell for everything except its namespaces and their users."""
_PAGE_NAMESPACES = 64
"""A small page keeps the traffic low when one namespace changes."""
_MAX_PAGES = 128
_HASH_BYTES = 8
_RANKS = {"degraded": 1, "pending": 2, "healthy": 3}

Entries = Mapping[tuple[str, str], StoredEntry]
_Plain = dict[str, Any]


class _Paged(Detail, frozen=True):
    namespace_pages: Sequence[str] = ()


class _Lists(Detail, frozen=True):
    """The members that a page shares with its subsystem's cell, in their plain form."""

    namespaces: Sequence[_Plain] = ()
    namespace_users: Mapping[str, Any] = {}


def with_pages(cells: Sequence[Cell]) -> Sequence[Cell]:
    """Return a poll's cells, with each large subsystem split into its cell and its pages."""
    large = {cell.key for cell in cells if cell.kind == NVME_SUBSYSTEM and len(cell.detail.get("namespaces", ())) > FIRST_NAMESPACES}
    return [part for cell in cells for part in (_split(cell) if cell.key in large else [cell])] if large else cells


def _split(cell: Cell) -> list[Cell]:
    users = dict(cell.detail.get("namespace_users", {}))
    worst_first = sorted(cell.detail["namespaces"], key=lambda namespace: _RANKS.get(namespace["state"], 0))
    first, others = (sorted(part, key=_nsid) for part in (worst_first[:FIRST_NAMESPACES], worst_first[FIRST_NAMESPACES:]))
    detail = {**cell.detail, "namespaces": first, "namespace_users": {}}
    bytes_left = limit("cell_bytes") - 2 * RESERVED_BYTES - _size(detail)  # the second reserve is for the hashes
    for name in _devices([*cell.detail.get("lost_namespaces", ()), *first]):
        if name in users and (size := _size({name: users[name]})) <= bytes_left:
            detail["namespace_users"][name], bytes_left = users.pop(name), bytes_left - size
    details: list[_Plain] = [{"namespaces": page} for page in _filled_pages(others)]
    details += [{"namespace_users": dict(page)} for page in _filled_pages(sorted(users.items()))]
    pages = [
        Cell(NVME_NAMESPACES, _page_id(cell.id, number), "healthy", (), page, {}, cell.observed_at)
        for number, page in enumerate(details[:_MAX_PAGES])
    ]
    return [replace(cell, detail=detail | {"namespace_pages": [_short_hash(page) for page in pages]}), *pages]


def _devices(namespaces: Sequence[_Plain]) -> list[str]:
    """Return the names of the devices of these namespaces. The former ones come first, because their users have no disk."""
    return [namespace["wwid"] + suffix for suffix in (FORMER_SUFFIX, "") for namespace in namespaces]


def _filled_pages(items: Iterable[Any]) -> Iterator[list[Any]]:
    page: list[Any] = []
    used = 0
    for item in items:
        size = _size(item)
        if page and (len(page) == _PAGE_NAMESPACES or used + size > limit("cell_bytes") - RESERVED_BYTES):
            yield page
            page, used = [], 0
        page.append(item)
        used += size
    if page:
        yield page


class SubsystemReader:
    """The reader of the subsystems in one node's stream."""

    def __init__(self) -> None:
        self._entries: Entries = {}
        self._cells: Mapping[str, CellView] = {}

    def read(self, entries: Entries) -> Mapping[str, CellView]:
        """Return the whole cells by NQN. Each remains the same object until it changes."""
        if entries is self._entries:
            return self._cells
        changed = changed_entry_keys(self._entries, entries)
        nqns = {name for kind, name in changed if kind == NVME_SUBSYSTEM}
        nqns |= {name.rpartition("/")[0] for kind, name in changed if kind == NVME_NAMESPACES}
        cells = {nqn: cell for nqn, cell in self._cells.items() if nqn not in nqns}
        for nqn in nqns:
            entry = entries.get((NVME_SUBSYSTEM, nqn))
            if entry is not None and entry.cell.state != ABSENT_STATE:
                cells[nqn] = _joined(entry.cell, entries)
        self._entries, self._cells = entries, dict(sorted(cells.items()))
        return self._cells


def _joined(cell: CellView, entries: Entries) -> CellView:
    hashes = cell.read(_Paged).namespace_pages[:_MAX_PAGES]
    if not hashes:
        return cell
    parts = [cell.read(_Lists)]
    for number, expected in enumerate(hashes):
        entry = entries.get((NVME_NAMESPACES, _page_id(cell.id, number)))
        if entry is not None and _short_hash(entry.cell.decoded()) == expected:
            parts.append(entry.cell.read(_Lists))
    namespaces = [namespace for part in parts for namespace in part.namespaces][: limit("nvme_namespaces")]
    users = {name: of_device for part in parts for name, of_device in part.namespace_users.items()}
    whole = cell.decoded()
    detail = {name: value for name, value in whole.detail.items() if name not in ("namespace_pages", "namespace_users")}
    return replace(whole, detail=detail | {"namespaces": sorted(namespaces, key=_nsid)} | ({"namespace_users": users} if users else {}))


def _nsid(namespace: _Plain) -> int:
    nsid = namespace.get("nsid")
    return nsid if isinstance(nsid, int) else 0


def _page_id(nqn: str, number: int) -> str:
    return f"{nqn}/{number}"


def _short_hash(page: Cell) -> str:
    return content_hash(page)[:_HASH_BYTES].hex()


def _size(value: object) -> int:
    return len(msgspec.msgpack.encode(value))
