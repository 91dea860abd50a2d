"""Log compaction: planning which edits can be removed, and building the checkpoint (a summary) that replaces them.

The plan depends on the values that were live at the stable clock. `live_edits_at` finds them by replaying the log.
"""

from bisect import insort
from collections.abc import Collection, Mapping
from functools import lru_cache
from operator import attrgetter
from typing import NamedTuple

from msgspec import UNSET

from store.replica.auth.authorization import AuthorTable
from store.replica.checkpoint import Checkpoint
from store.replica.clocks import Dot, Vector, covers, join_clocks, meet_clocks
from store.replica.edits import Edit, decode_edit
from store.replica.log import EditLog, LogEntry
from store.replica.registers import RegisterMap, replaced_indexes


class Compaction(NamedTuple):
    """A planned compaction: the new checkpoint, the edits to remove, and their total size in bytes."""

    checkpoint: Checkpoint
    removed: tuple[Dot, ...]
    bytes: int


def build_checkpoint(
    registers: RegisterMap, authors: AuthorTable, voids: Collection[Dot], stable_clock: Vector, stable_dots: Mapping[str, set[Dot]]
) -> Checkpoint:
    """Build a checkpoint at the registers' current clock.

    `stable_dots` has the values that were live at the stable clock, for each key that has been written since.
    """
    displaced = {key: dots.difference(s.dot for s in registers.siblings(key)) for key, dots in sorted(stable_dots.items())}
    return Checkpoint(
        clock=dict(registers.clock),
        floor=dict(stable_clock),
        lamport=registers.lamport,
        siblings={key: tuple(s.dot for s in registers.siblings(key)) for key in registers},
        authors=dict(authors.admissions),
        endings=dict(authors.removals),
        beyond=dict(authors.unauthorized),
        voids=tuple(sorted(voids)),
        displaced={key: tuple(sorted(dots)) for key, dots in displaced.items() if dots} or UNSET,
    )


def plan_compaction(
    registers: RegisterMap,
    log: EditLog,
    authors: AuthorTable,
    voids: Collection[Dot],
    revoked: Collection[Dot],
    previous: Checkpoint,
    stable: Vector,
) -> Compaction | None:
    """Plan a compaction, given that every member has the edits covered by `stable`. Return None if nothing can be removed.

    An edit that the new stable clock covers is removed unless it is one of the following:

    - The edit of a live value. A tombstone without other siblings no longer counts as live.
    - A witness of an admission, a removal or a feature level (`AuthorTable.witnesses`).
    - For a key that an edit above the stable clock changes: the last earlier edit, and the edits that were live at the stable
      clock. They show what the later edit was based on, in case it must be rewritten or is revoked.
    """
    stable_clock = join_clocks(previous.floor, meet_clocks(stable, registers.clock))
    dropped_keys = set()
    retained = authors.witnesses
    for key in registers:
        siblings = registers.siblings(key)
        if len(siblings) == 1 and siblings[0].value is None and covers(stable_clock, siblings[0].dot):
            dropped_keys.add(key)
        else:
            retained.update(s.dot for s in siblings)
    stable_entries: list[LogEntry] = []
    unstable_keys: set[str] = set()
    for entry in log:
        if covers(stable_clock, entry.dot):
            stable_entries.append(entry)
        else:
            unstable_keys.update(entry.keys)
    last_stable: dict[str, LogEntry] = {}
    for entry in stable_entries:
        for key in unstable_keys.intersection(entry.keys) if entry.dot not in revoked else ():
            if key not in last_stable or last_stable[key].position < entry.position:
                last_stable[key] = entry
    retained.update(entry.dot for entry in last_stable.values())
    stable_dots = {
        key: {edit.dot for edit in live}
        for key, live in live_edits_at(stable_clock, unstable_keys - dropped_keys, previous, log, revoked).items()
    }
    retained.update(*stable_dots.values())
    removed = [entry for entry in stable_entries if entry.dot not in retained]
    if not removed and not dropped_keys:
        return None
    dots = tuple(entry.dot for entry in removed)
    checkpoint = build_checkpoint(registers, authors, set(voids).difference(dots), stable_clock, stable_dots)
    for key in dropped_keys:
        del checkpoint.siblings[key]
    return Compaction(checkpoint, dots, sum(len(entry.raw) for entry in removed))


def live_edits_at(
    clock: Vector, keys: Collection[str], checkpoint: Checkpoint, log: EditLog, revoked: Collection[Dot]
) -> dict[str, list[Edit]]:
    """Return, for each key, the edits whose values are live at `clock`. The clock must dominate the checkpoint's stable clock.

    This replays the log. It is needed for another stable clock, and after the set of revoked edits changes.
    """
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
