"""Log compaction: planning which edits can be removed, and building the checkpoint that replaces them."""

from collections.abc import Collection as Items
from collections.abc import Mapping
from typing import NamedTuple

from msgspec import UNSET

from store.replica.auth.authorization import AuthorTable
from store.replica.checkpoint import Checkpoint
from store.replica.clocks import Dot, Vector, covers, join_clocks, meet_clocks
from store.replica.log import EditLog, LogEntry, live_edits_at
from store.replica.registers import RegisterMap


class Compaction(NamedTuple):
    """A planned compaction: the new checkpoint, the edits to remove, and their total size in bytes."""

    checkpoint: Checkpoint
    removed: tuple[Dot, ...]
    bytes: int


def build_checkpoint(
    registers: RegisterMap, authors: AuthorTable, voids: Items[Dot], stable_clock: Vector, stable_dots: Mapping[str, set[Dot]]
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
    registers: RegisterMap, log: EditLog, authors: AuthorTable, voids: Items[Dot], revoked: Items[Dot], previous: Checkpoint, stable: Vector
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
