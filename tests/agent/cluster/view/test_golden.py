"""Compatibility of cells and their JSON with released versions: new members may be added, but no other byte may change.

Never regenerate the files in tests/data/golden/cells-1.0, which scripts/golden created.
"""

import re
from pathlib import Path
from typing import Any

import msgspec
import pytest

from scripts.golden.cells import cell_files
from store.health.cells import Cell, content_hash, pack

DIRECTORY = Path(__file__).parents[3] / "data" / "golden" / "cells-1.0"
FILES = dict(cell_files())
CORRECTED = {
    "map-not-collected": ((b'-collected"]]', b'-collected"],"healthy"]'),),
    "map-daemon-down": ((b'null,["daemon-down"]]', b'null,["daemon-down"],"healthy"]'),),
    "map-iscsi": ((b',"merged-luns"', b""), (b'"merged-luns",', b"")),
    "nvme-missing": ((b'"missing"', b'"degraded"'), (b'"not-visible"', b'"controller-lost"')),
}
"""Corrections of bugs in the released version, by file.

Paths of different sizes indicate a grown LUN, not different disks. A subsystem that had lost all connections was shown as unused. A
brief cell omitted its last state while its node could not poll.
"""
NO_LONGER_SENT = re.compile(rb',"guarded_(?:tasks|writes)":true')
"""The node facts that only the series 0.1 reads."""


def as_released(found: Any, released: Any) -> Any:
    """Return `found` without the members that the released version did not have."""
    if isinstance(found, dict) and isinstance(released, dict):
        return {name: as_released(value, released[name]) for name, value in found.items() if name in released}
    if isinstance(found, list) and isinstance(released, list) and len(found) == len(released):
        return [as_released(*pair) for pair in zip(found, released, strict=True)]
    return found


@pytest.mark.parametrize("path", sorted(DIRECTORY.iterdir()), ids=lambda path: path.stem)
def test_cells_and_their_json_match_the_released_files(path: Path) -> None:
    released, found = path.read_bytes().splitlines(), FILES[path.name].splitlines()
    assert len(released) == len(found)
    released = [NO_LONGER_SENT.sub(b"", line) for line in released]
    for wrong, right in CORRECTED.get(path.stem, ()):
        released = [line.replace(wrong, right) for line in released]
    for was, now in zip(released, found, strict=True):
        assert msgspec.json.encode(as_released(msgspec.json.decode(now), msgspec.json.decode(was))) == was


@pytest.mark.parametrize("path", sorted(DIRECTORY.iterdir()), ids=lambda path: path.stem)
def test_a_released_cell_round_trips_unchanged(path: Path) -> None:
    line = path.read_bytes().splitlines()[0]
    cell = msgspec.json.decode(line, type=Cell)
    assert msgspec.json.encode(cell) == line
    assert content_hash(pack(cell).decoded()) == content_hash(cell)
