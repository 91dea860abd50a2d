"""Unconfigured LUNs: detection of local disks, and packing the list into cells."""

import msgspec
import pytest

from apply.health.unconfigured_luns import LUNS_PER_CELL, is_local, overflow_cells, visible_luns
from apply.host.path_facts import Bus, NoFacts
from apply.multipathd.topology import parse_paths
from store.health.cells import Cell
from store.limits import limit

QEMU = "0QEMU_QEMU_HARDDISK_drive-scsi0"
NAA = "3624a9370e92ace0b12e941bf000cb4d5"


@pytest.mark.parametrize(
    ("wwid", "paths", "buses", "local"),
    [
        (QEMU, 1, [], True),
        (QEMU, 1, [Bus.OTHER], True),
        (QEMU, 2, [], False),  # one disk behind two controllers of a virtual machine
        ("0ACME_DISK_7", 1, [Bus.FC], False),
        (NAA, 1, [], False),
        (NAA, 1, [Bus.OTHER], False),  # a LUN that is passed through
        ("INTEL_SSDSC2BB080G6_BTWA5283088T080BGN", 1, [Bus.LOCAL], True),
        (NAA, 1, [Bus.LOCAL], True),
    ],
)
def test_disks_of_one_host(wwid: str, paths: int, buses: list[Bus], local: bool) -> None:
    assert is_local(wwid, paths, buses) is local


@pytest.mark.slow
def test_all_luns_are_reported_up_to_the_capacity_of_a_health_stream() -> None:
    """This includes LUNs with the longest possible names."""
    rows = "".join(f"{n:0>127}|0:0:0:{n}|sd{n}{p:02}|2.0T|[orphan]|SN{n}|{'V' * 8},{'P' * 16}\n" for n in range(5000) for p in range(40))
    luns = visible_luns(parse_paths(rows), {"x"}, NoFacts())
    cells = overflow_cells(luns, 1.0)
    assert [len(cell.detail["visible"]) for cell in cells] == [LUNS_PER_CELL] * (limit("luns_per_node") // LUNS_PER_CELL - 1)
    assert {cell.id for cell in cells} == {str(n) for n in range(1, len(cells) + 1)}
    assert max(map(_size, cells)) <= limit("cell_bytes")
    assert overflow_cells(luns[:LUNS_PER_CELL], 1.0) == []


def _size(cell: Cell) -> int:
    return len(msgspec.msgpack.encode(cell))
