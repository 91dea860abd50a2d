"""What released versions told of what they saw, and showed of it, this one tells and shows byte by byte; it may only say more.

The files in tests/data/golden/cells-1.0 are never made anew (scripts/golden made them).
"""

from pathlib import Path
from typing import Any

import msgspec
import pytest

from scripts.golden.cells import cell_files
from store.health.cells import Cell, content_hash, pack

DIRECTORY = Path(__file__).parents[2] / "data" / "golden" / "cells-1.0"
FILES = dict(cell_files())
CORRECTED = {
    "map-not-collected": ((b'-collected"]]', b'-collected"],"healthy"]'),),
    "map-daemon-down": ((b'null,["daemon-down"]]', b'null,["daemon-down"],"healthy"]'),),
    "map-iscsi": ((b',"merged-luns"', b""), (b'"merged-luns",', b"")),
    "nvme-missing": ((b'"missing"', b'"failed"'), (b'"not-visible"', b'"controller-lost","all-paths-failed"')),
}
"""What was wrong in the released version, by file: paths of different sizes lead to a LUN that grew, and not to different disks; and a
subsystem whose connections are all lost read as one that nobody uses; a brief cell lacked its last state while its own node could not
look."""


def as_released(found: Any, released: Any) -> Any:
    """What is found, without the members that the released version did not have."""
    if isinstance(found, dict) and isinstance(released, dict):
        return {name: as_released(value, released[name]) for name, value in found.items() if name in released}
    if isinstance(found, list) and isinstance(released, list) and len(found) == len(released):
        return [as_released(*pair) for pair in zip(found, released, strict=True)]
    return found


@pytest.mark.parametrize("path", sorted(DIRECTORY.iterdir()), ids=lambda path: path.stem)
def test_the_same_is_told_and_shown(path: Path) -> None:
    released, found = path.read_bytes().splitlines(), FILES[path.name].splitlines()
    assert len(released) == len(found)
    for wrong, right in CORRECTED.get(path.stem, ()):
        released = [line.replace(wrong, right) for line in released]
    for was, now in zip(released, found, strict=True):
        assert msgspec.json.encode(as_released(msgspec.json.decode(now), msgspec.json.decode(was))) == was


@pytest.mark.parametrize("path", sorted(DIRECTORY.iterdir()), ids=lambda path: path.stem)
def test_what_was_told_is_kept_as_it_was(path: Path) -> None:
    line = path.read_bytes().splitlines()[0]
    cell = msgspec.json.decode(line, type=Cell)
    assert msgspec.json.encode(cell) == line
    assert content_hash(pack(cell).decoded()) == content_hash(cell)
