"""Replay of the edit log, to recompute the live values of keys at another stable clock or after the set of revoked edits changes."""

from bisect import insort
from collections.abc import Collection
from functools import lru_cache
from operator import attrgetter

from store.replica.checkpoint import Checkpoint
from store.replica.clocks import Dot, Vector, covers
from store.replica.edits import Edit, decode_edit
from store.replica.log import EditLog, LogEntry
from store.replica.registers import replaced_indexes


def live_edits_at(
    clock: Vector, keys: Collection[str], checkpoint: Checkpoint, log: EditLog, revoked: Collection[Dot]
) -> dict[str, list[Edit]]:
    """Return, for each key, the edits whose values are live at `clock`. The clock must dominate the checkpoint's stable clock."""
    stable_dots = {key: checkpoint.stable_dots(key) for key in keys}
    writers: dict[str, list[LogEntry]] = {key: [] for key in keys}
    for entry in log:
        if covers(clock, entry.dot) and entry.dot not in revoked:
            for key in writers.keys() & entry.keys:
                if entry.dot in stable_dots[key] or not covers(checkpoint.floor, entry.dot):
                    writers[key].append(entry)
    decode = lru_cache(maxsize=1024)(decode_edit)  # one edit may have written thousands of keys
    live: dict[str, list[Edit]] = {key: [] for key in keys}
    for key, entries in writers.items():
        for entry in sorted(entries):
            apply_to_live(live[key], decode(entry.raw).edit, key)
    return live


def apply_to_live(live: list[Edit], edit: Edit, key: str) -> None:
    """Insert the edit into the key's live edits, which are sorted by dot, and remove those that it replaces."""
    for index in reversed(replaced_indexes(edit, key, live)):
        del live[index]
    insort(live, edit, key=attrgetter("dot"))
