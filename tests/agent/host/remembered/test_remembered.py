"""The LUNs that have not returned, and the stored forms of a node's memory."""

from pathlib import Path

import msgspec
import pytest

from agent.host.remembered.absent_luns import KnownLuns, updated_luns
from agent.host.remembered.keeper import SavedDisks
from apply.cells.guests import Guest, Guests
from apply.cells.remembered import MAX_ABSENT, MAX_STRANDED, MAX_STRANDED_GUESTS, REMEMBERED_CELL, Remembered, StrandedDisk
from scripts.golden.host.remembered import DISKS, LUNS, REMEMBERED
from store.codes.maps import ALL_PATHS_FAILED, IO_HANGS
from store.health.cells import Cell
from store.limits import limit

GOLDEN = Path(__file__).parents[3] / "data/golden/remembered-1"


def absent(before, present=(), *, is_watched=False, acceptance="", may_return=True):
    after = updated_luns(before, set(present), is_watched=is_watched, acceptance_of=lambda _: acceptance, may_return=lambda _: may_return)
    return dict(after.absent)


def test_a_lun_is_absent_only_if_nobody_saw_it_go():
    assert absent(KnownLuns(("a", "b")), ["b"]) == {"a": ""}
    assert not absent(KnownLuns(("a", "b")), ["b"], is_watched=True)


def test_an_absence_ends_with_the_return_a_new_acceptance_or_the_end_of_the_lun():
    before = KnownLuns((), absent(KnownLuns(("a",)), acceptance="n1:1"))
    assert absent(before, is_watched=True, acceptance="n1:1") and absent(before, acceptance="")
    assert not absent(before, ["a"])
    assert not absent(before, acceptance="n1:2")
    assert not absent(before, may_return=False)


def test_a_full_memory_fits_into_a_cell():
    guests = Guests([Guest("vm", 999_999_999, "g" * 64)] * MAX_STRANDED_GUESTS, 1000, complete=True)
    disk = StrandedDisk("w" * 128, (ALL_PATHS_FAILED, IO_HANGS), guests, subsystem="n" * 223)
    remembered = Remembered([disk] * MAX_STRANDED, ["w" * 128] * MAX_ABSENT)
    assert len(msgspec.msgpack.encode(Cell(*REMEMBERED_CELL, "healthy", (), remembered.to_plain()))) <= limit("cell_bytes")


@pytest.mark.parametrize(("name", "kind", "expected"), [("stranded.json", SavedDisks, DISKS), ("luns.json", KnownLuns, LUNS)])
def test_the_stored_records_stay_readable(name, kind, expected):
    assert msgspec.json.encode(msgspec.json.decode((GOLDEN / name).read_bytes(), type=kind)) == msgspec.json.encode(expected)


def test_the_stored_cell_stays_readable():
    cell = msgspec.msgpack.decode((GOLDEN / "remembered.cell").read_bytes(), type=Cell)
    assert msgspec.json.encode(cell.read(Remembered).to_plain()) == msgspec.json.encode(REMEMBERED.to_plain())
