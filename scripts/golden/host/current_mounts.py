"""The cell and the record of the file systems that a node has mounted now."""

from collections.abc import Iterator

import msgspec

from apply.cells.audit.current_mounts import CurrentMount, CurrentMountFacts, RivalMount
from apply.cells.audit.facts import facts_cell

_RIVAL = RivalMount("n2", "b1b1b1b1b1b1", "/mnt", read_only=True, has_confirmed=True)
CURRENT_MOUNTS = CurrentMountFacts(
    [CurrentMount([("36001", "/part1")], "/srv", False, "0c0c0c0c0c0c", "a1a1a1a1a1a1", [_RIVAL])], omitted=1
)


def current_mount_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    yield "mounts.cell", msgspec.msgpack.encode(facts_cell(CURRENT_MOUNTS.SUBJECT, CURRENT_MOUNTS))
    yield "mounts.json", msgspec.json.encode(CURRENT_MOUNTS)
