"""The grouped format of maps: what a change costs, its limits, and streams that cannot be read."""

import weakref
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from apply.cells.map_reports import MAX_SLOTS, UNREADABLE_MAPS_NOTE, MapWriter
from apply.cells.node_facts import NodeFacts
from apply.cells.node_maps import MapReader, NodeMaps
from store.codes.entry import Severity
from store.codes.finding import decode_note
from store.health.cells import MULTIPATH_LUNS, MULTIPATH_MAP, MULTIPATH_REPORT, NODE_FACTS, Cell
from store.health.storage_format import decode_stream
from store.health.streams import OwnStream, Truncation, truncate_cell
from store.limits import limit

GOLDEN = Path(__file__).parents[2] / "data/golden/grouped-1"


def lun(number: int, paths: int = 2, **detail: Any) -> Cell:
    """Return the cell of a LUN that has its own iSCSI target."""
    ids = [f"iscsi:10.0.0.1>10.0.0.{path}:3260,1,iqn.2001-05.com.example:v{number}" for path in range(paths)]
    detail = {"alias": f"lun{number}", "path_list": [{"id": path} for path in ids], **detail}
    measures = {"devs": {path: f"sd{number}-{place}" for place, path in enumerate(ids)}}
    return Cell(MULTIPATH_MAP, f"36{number:04}", "healthy" if paths > 1 else "degraded", (), detail, measures)


class Node:
    def __init__(self) -> None:
        self.own, self.writer, self.reader = OwnStream("n1", bytes(16), 1, lambda _: b"s", 0), MapWriter(), MapReader()

    def send(self, cells: Sequence[Cell]) -> NodeMaps:
        self.own.report(cells, 0)
        return self.reader.read(self.own.stream.entries)

    def poll(self, cells: Sequence[Cell]) -> list[str]:
        """Report the cells, check that they are read back unchanged, and return the kinds of the cells that were sent."""
        seq, written = self.own.stream.head.seq, self.writer.write(cells)
        assert all(len(msgspec.msgpack.encode(cell)) <= limit("cell_bytes") for cell in written)
        maps = self.send(written)
        assert maps.complete and {wwid: cell.decoded() for wwid, cell in maps.cells.items()} == {cell.id: cell for cell in cells}
        return sorted(kind for (kind, _), entry in self.own.stream.entries.items() if entry.seq > seq)


def test_the_loss_and_the_return_of_a_path_under_all_luns_are_one_report_each() -> None:
    node = Node()
    assert node.poll([lun(number) for number in range(40)]) == [MULTIPATH_LUNS] * 3 + [MULTIPATH_REPORT]
    for paths in (1, 2):
        assert node.poll([lun(number, paths) for number in range(40)]) == [MULTIPATH_REPORT]
    assert node.poll([lun(number) for number in range(40)]) == []


def test_a_changed_page_leaves_the_cells_of_its_other_luns_alone() -> None:
    node = Node()
    before = node.send(node.writer.write([lun(0), lun(1)]))
    assert node.send(node.writer.write([lun(0), lun(1, alias="new")])).changed_since(before) == [lun(1).id]


def test_luns_that_come_and_go_reuse_slots_and_report_numbers() -> None:
    node = Node()
    for number in range(1, 50):
        node.poll([lun(0), lun(number, 1 + number % 2)])
    assert len(node.own.stream.entries) == 3
    node.poll([])
    assert not list(node.own.stream.cells())


def test_the_newest_report_is_still_valid_in_a_new_epoch() -> None:
    node = Node()
    for paths in ((2, 2, 2), (2, 3, 3), (1, 1, 3)):
        node.poll(cells := [lun(*item) for item in enumerate(paths)])
    node.own.begin_epoch(2, 0)
    assert node.poll(cells) == []


@pytest.mark.parametrize(("field", "sizes"), [("used_by", range(3700, 4000, 10)), ("baseline", (32_000, 65_000))])
def test_a_lun_that_is_too_large_to_be_grouped_gets_its_own_cell(field: str, sizes: Sequence[int]) -> None:
    node = Node()
    sent = [node.poll([lun(number, **{field: ["x" * size]}) for number in range(16)]) for size in sizes]
    assert MULTIPATH_MAP not in sent[0] and MULTIPATH_MAP in sent[-1]
    assert MULTIPATH_LUNS in node.poll([lun(number) for number in range(16)])


def test_luns_beyond_the_last_slot_get_their_own_cells() -> None:
    assert Node().poll([Cell(MULTIPATH_MAP, str(number), "healthy") for number in range(MAX_SLOTS + 1)]).count(MULTIPATH_MAP) == 1


@pytest.mark.parametrize("damage", [{"slots": "-1"}, {"slots": "f" * 1025}, {"counter": "2"}, {"situation": {}}, Truncation.DETAIL])
def test_an_unreadable_report_does_not_bring_back_an_older_one(damage: Any) -> None:
    node = Node()
    node.poll([lun(0), lun(1)])
    *others, report = node.writer.write([lun(0), lun(1, 1)])
    damaged = replace(report, detail=report.detail | damage) if isinstance(damage, dict) else truncate_cell(report, damage)
    maps = node.send([*others, damaged])
    assert not maps.complete and [cell.state for cell in maps.cells.values()] == ["unknown"] * 2
    node.poll([lun(0), lun(1, 1)])


def test_an_unreadable_page_or_a_missing_report_is_a_gap() -> None:
    page, report = MapWriter().write([lun(0)])
    quoted = replace(page, detail={"luns": [page.detail["luns"][0] | {"target": '"'}]})
    for damaged in (truncate_cell(page, Truncation.LISTS), replace(page, id="256"), replace(page, id="x"), quoted):
        assert not Node().send([damaged, report]).complete
    maps = Node().send([page])
    assert not maps.complete and maps.cells[lun(0).id].state == "unknown"


def test_the_released_format_is_read() -> None:
    entries = decode_stream((GOLDEN / "stream.row").read_bytes(), 0).entries
    maps, plain = MapReader().read(entries), msgspec.json.decode((GOLDEN / "plain.json").read_bytes(), type=list[Cell])
    assert maps.complete and len(maps.cells) == len(plain)
    for cell in plain:
        measures = {name: cell.measures[name] for name in ("sysfs", "devs", "priorities") if cell.measures.get(name)}
        assert maps.cells[cell.id].decoded() == replace(cell, measures=measures)
    facts = entries[NODE_FACTS, "node"].cell.read(NodeFacts)
    assert facts.notes == [UNREADABLE_MAPS_NOTE] and decode_note(facts.notes[0]).severity is Severity.ERROR


def test_replaced_situations_and_inventories_are_freed() -> None:
    node = Node()
    [cell] = node.send(node.writer.write([lun(0, alias="former", queueing="former")])).cells.values()
    parts = [weakref.ref(cell.situation), weakref.ref(cell.inventory)]
    del cell
    node.poll([lun(0)])
    assert [part() for part in parts] == [None, None]


def test_the_golden_placeholder_does_not_replace_its_grouped_lun() -> None:
    node, stand_in = Node(), msgspec.json.decode((GOLDEN.parent / "placeholders-1/cell.json").read_bytes(), type=Cell)
    maps = node.send([*node.writer.write([lun(0, paths=1)]), stand_in])
    assert maps.cells[stand_in.id].state == "degraded"
