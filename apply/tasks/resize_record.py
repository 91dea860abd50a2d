"""The journal of a resize.

It is only the map's former size in decimal until there is more to record, because older versions can continue from that form. They
fail on the JSON form before they reach `pvresize`, so a downgrade does not run a step that was left to the admin.
"""

from collections.abc import Sequence
from typing import Any

import msgspec

from apply.tasks.activation import ActiveVolumes
from apply.tasks.context import TaskJournal

_MAX_NOTES = 16


class ResizeRecord(msgspec.Struct, frozen=True):
    """The facts that later passes cannot read from the host."""

    map_bytes: int = 0
    """The size of the map when the task began."""
    active_before: ActiveVolumes | None = None
    """The state before a change whose activations are not in `notes` yet."""
    notes: tuple[str, ...] = ()
    volume_bytes: int = 0
    """The size of the physical volume before `pvresize`, once that step is due."""
    left_to_admin: bool = False
    """Whether the `pvresize` command was shown. The node then never runs it."""


def read_record(journal: TaskJournal) -> ResizeRecord:
    """Return the journal's content."""
    if journal.data.startswith(b"{"):
        return msgspec.json.decode(journal.data, type=ResizeRecord)
    return ResizeRecord(int(journal.data or 0))


async def update_record(journal: TaskJournal, **fields: Any) -> None:
    """Change some fields. They are durable on return."""
    record = msgspec.structs.replace(read_record(journal), **fields)
    data = msgspec.json.encode(record.map_bytes if record == ResizeRecord(record.map_bytes) else record)
    if data != journal.data:
        await journal.save(data)


async def add_notes(journal: TaskJournal, notes: Sequence[str], **fields: Any) -> None:
    """Add notes that every later outcome shows, and change other fields in the same write."""
    await update_record(journal, notes=tuple(dict.fromkeys((*read_record(journal).notes, *notes)))[:_MAX_NOTES], **fields)
