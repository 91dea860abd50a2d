"""The cell with an agent's activity."""

from collections.abc import Iterator

import msgspec

from apply.cells.activity import Activity, activity_cell


def activity_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    for activity in Activity:
        yield f"{activity}.cell", msgspec.msgpack.encode(activity_cell(activity))
