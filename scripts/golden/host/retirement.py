"""The record that a node keeps in a task's journal while it retires a LUN."""

from collections.abc import Iterator

from apply.tasks.retire.record import RecordedPath, RetireRecord, encode_record

PATHS = (RecordedPath("2:0:0:1", "iqn.2003-01.org.example:array,1", 4711), RecordedPath("3:0:0:1", "0x524a937000bb0211", 4712))


def retirement_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    record = RetireRecord(True, "5f0c2a91", PATHS, PATHS[1:], ended_queueing=True, disallowed=True, foreign_entry=True)
    yield "record.json", encode_record(record)
    yield "offline.json", encode_record(RetireRecord(True, "5f0c2a91", PATHS, ended_queueing=True, offline=PATHS[:1]))
