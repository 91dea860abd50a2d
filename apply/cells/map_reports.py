"""The grouped format of a node's maps in its health stream, and its writer. `apply.cells.node_maps` reads it.

- A *page* has the inventories and the devices of `PAGE_SLOTS` LUNs. A LUN keeps its *slot* for as long as the node has it.
- A *report* says that some slots are now in one situation. For each slot, the report with the highest counter is valid.

A fault therefore changes one small cell for each new situation, whatever the number of LUNs. A LUN that is too large for its share of a
page keeps a plain cell of its own, so that no page or report exceeds the size limit of a cell.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from itertools import count
from typing import Annotated, Any

import msgspec
from msgspec import Meta

from apply.cells.situations import MAX_TARGET_CHARS, MapCell, Situation, SituationFields, split_cell
from store.codes.cluster import LEVEL_ABOVE
from store.codes.finding import encode_note
from store.codes.maps import NOT_REPORTED
from store.health.cells import MULTIPATH_LUNS, MULTIPATH_MAP, MULTIPATH_REPORT, Cell, CellView, has_same_content, is_repeated
from store.limits import limit

PAGE_SLOTS = 16
MAX_SLOTS = limit("luns_per_node")
UNREADABLE_MAPS_NOTE = encode_note(LEVEL_ABOVE, "the node uses a format that this agent cannot read, so its maps are not reported")
"""The note that a reader adds if it cannot read all maps. The stored health of the series 0.1 has it, so a reader hides it otherwise."""
_MAX_LUN_BYTES = limit("cell_bytes") // PAGE_SLOTS - 64
_MAX_SITUATION_BYTES = limit("cell_bytes") // 2


class PagedLun(msgspec.Struct, frozen=True):
    """The content of one slot."""

    wwid: str
    inventory: dict[str, Any]
    target: Annotated[str, Meta(pattern=r"\A[-.:\w]*\Z", max_length=MAX_TARGET_CHARS)]
    sysfs: str
    devs: dict[str, str]


class Page(msgspec.Struct, frozen=True):
    """The detail of the cell `multipath.luns/N`, which begins with slot `N * PAGE_SLOTS`. A free slot is None."""

    luns: Annotated[list[PagedLun | None], Meta(max_length=PAGE_SLOTS)]


class Report(msgspec.Struct, frozen=True):
    """The detail of a cell `multipath.report/N`. The stream's `seq` cannot replace `counter`, because a new epoch resets it."""

    counter: int
    slots: Annotated[str, Meta(pattern=r"\A[0-9a-f]+\Z", max_length=MAX_SLOTS // 4)]
    """A bitmap as a hexadecimal number. Its lowest bit is slot 0."""
    situation: SituationFields


def is_placeholder(cell: CellView) -> bool:
    """Return whether a cell is the stand-in beside a grouped LUN in the stored health of the series 0.1. No poll produces its reason."""
    return cell.reasons == (NOT_REPORTED,)


class MapWriter:
    """The converter of this node's successive polls to the grouped format."""

    def __init__(self) -> None:
        self._polled: dict[str, Cell] = {}
        self._slots: dict[str, int] = {}
        self._luns: dict[int, MapCell] = {}
        """By slot, the cell from which its entry in the page was made."""
        self._pages: dict[int, Cell] = {}
        self._reports: dict[int, tuple[Cell, int]] = {}
        """By number, each report and the bitmap of the slots for which it is still valid."""
        self._counter = 0

    def write(self, cells: Sequence[Cell]) -> list[Cell]:
        """Return a complete set of cells with the maps replaced by pages and reports. As in the plain format, measures cause no change."""
        before, self._polled = self._polled, {cell.id: cell for cell in cells if cell.kind == MULTIPATH_MAP}
        changed = []
        for wwid, cell in self._polled.items():
            old = before.get(wwid)
            if old is None or not (cell is old or is_repeated(cell, old) or has_same_content(cell, old)):
                changed.append(split_cell(cell))
        if changed or len(before) != len(self._polled):
            self._update(changed, self._slots.keys() - self._polled.keys())
        if not self._pages:
            return list(cells)
        others = [cell for cell in cells if cell.kind != MULTIPATH_MAP or cell.id not in self._slots]
        return [*others, *self._pages.values(), *(report for report, _ in self._reports.values())]

    def _update(self, changed: Iterable[MapCell], removed: Iterable[str]) -> None:
        rewritten = {self._release(wwid) for wwid in removed}
        free = (slot for slot in range(MAX_SLOTS) if slot not in self._luns)
        groups: dict[tuple[Situation, float], int] = defaultdict(int)
        for cell in changed:
            slot = self._slots.get(cell.id)
            is_listed = slot is not None and _is_same_entry(self._luns[slot], cell)
            too_large = not is_listed and len(msgspec.msgpack.encode(_paged(cell))) > _MAX_LUN_BYTES
            if too_large or len(cell.situation.encoded) > _MAX_SITUATION_BYTES:
                if slot is not None:
                    rewritten.add(self._release(cell.id))
                continue
            if slot is None and (slot := next(free, None)) is None:
                continue
            if not is_listed:
                self._slots[cell.id], self._luns[slot] = slot, cell
                rewritten.add(slot)
            groups[cell.situation, cell.observed_at] |= 1 << slot
        for number in sorted({slot // PAGE_SLOTS for slot in rewritten}):
            self._write_page(number)
        self._write_reports(groups, sum(groups.values()) | sum(1 << slot for slot in rewritten))

    def _release(self, wwid: str) -> int:
        slot = self._slots.pop(wwid)
        del self._luns[slot]
        return slot

    def _write_page(self, number: int) -> None:
        luns = [self._luns.get(number * PAGE_SLOTS + place) for place in range(PAGE_SLOTS)]
        if any(luns):
            page = Page([_paged(lun) if lun else None for lun in luns])
            self._pages[number] = Cell(MULTIPATH_LUNS, str(number), "healthy", (), msgspec.to_builtins(page))
        else:
            self._pages.pop(number, None)

    def _write_reports(self, groups: Mapping[tuple[Situation, float], int], outdated: int) -> None:
        """Add a report for each group, and remove those that are valid for no slot. Reusing their numbers avoids tombstones."""
        self._reports = {number: (report, valid & ~outdated) for number, (report, valid) in self._reports.items() if valid & ~outdated}
        numbers = (number for number in count() if number not in self._reports)
        for (situation, observed_at), slots in groups.items():
            self._counter += 1
            number, detail = next(numbers), msgspec.to_builtins(Report(self._counter, f"{slots:x}", situation.fields))
            self._reports[number] = (Cell(MULTIPATH_REPORT, str(number), "healthy", (), detail, {}, observed_at), slots)


def _paged(cell: MapCell) -> PagedLun:
    return PagedLun(cell.id, cell.inventory.fields(), cell.inventory.target, cell.devices.sysfs, cell.devices.by_path())


def _is_same_entry(listed: MapCell, cell: MapCell) -> bool:
    """Return whether a LUN's entry in its page is still right. It keeps the device names of lost paths, so that a loss changes no page."""
    if listed.inventory is not cell.inventory or listed.devices.sysfs != cell.devices.sysfs:
        return False
    return listed.devices == cell.devices or cell.devices.by_path().items() <= listed.devices.by_path().items()
