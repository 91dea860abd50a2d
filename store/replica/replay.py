"""The live values of keys, worked out anew from the log: at another floor, or when other edits fall than before. Pure."""

from bisect import insort
from collections.abc import Collection
from functools import lru_cache
from operator import attrgetter

from store.replica.checkpoint import Base
from store.replica.clocks import Dot, Vector, covers
from store.replica.edits import Edit, decode_edit
from store.replica.log import EditLog, LogEntry
from store.replica.registers import replaced


def live_at(clock: Vector, keys: Collection[str], base: Base, log: EditLog, fallen: Collection[Dot]) -> dict[str, list[Edit]]:
    """The edits whose values of these keys are live in the state of a clock, which is not below the base's floor."""
    grounds = {key: base.ground(key) for key in keys}
    writers: dict[str, list[LogEntry]] = {key: [] for key in keys}
    for entry in log:
        if covers(clock, entry.dot) and entry.dot not in fallen:
            for key in writers.keys() & entry.keys:
                if entry.dot in grounds[key] or not covers(base.floor, entry.dot):
                    writers[key].append(entry)
    read = lru_cache(maxsize=1024)(decode_edit)  # one edit may have written thousands of keys
    found: dict[str, list[Edit]] = {key: [] for key in keys}
    for key, entries in writers.items():
        for entry in sorted(entries):
            write_over(found[key], read(entry.raw).edit, key)
    return found


def write_over(live: list[Edit], edit: Edit, key: str) -> None:
    """Put the edit among the live ones of a key, which are sorted by dot, in place of those that it replaces."""
    for place in reversed(replaced(edit, key, live)):
        del live[place]
    insort(live, edit, key=attrgetter("dot"))
