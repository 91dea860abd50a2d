"""The cells that nodes report for a map or a storage."""

from typing import Any

from store.codes.entry import Code
from store.health.cells import MULTIPATH_MAP, STORAGE, Cell

A = "3624a9370e92ace0b12e941bf000cb4d5"
MIB = 2**20


def seen(state: str = "healthy", *reasons: str, **detail: Any) -> Cell:
    fields = {"alias": "pool", "vendor": "PURE", "product": "FlashArray", "serials": ["S1"], "size_bytes": 128 * MIB} | detail
    return Cell(MULTIPATH_MAP, A, state, tuple(map(Code, reasons)), fields)


def storage_cell(state: str, *reasons: str, **detail: Any) -> Cell:
    return Cell(STORAGE, "vm", state, tuple(map(Code, reasons)), detail)
