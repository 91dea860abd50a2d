"""What can go from the log: the plan of one collection."""

from collections.abc import Collection as Items
from collections.abc import Mapping
from typing import NamedTuple

from msgspec import UNSET

from store.replica.auth.authorization import Authors
from store.replica.checkpoint import Base
from store.replica.clocks import Dot, Vector, covers, join, meet
from store.replica.log import EditLog, LogEntry
from store.replica.registers import Fold
from store.replica.replay import live_at


class Collection(NamedTuple):
    """A new base, the edits that go with it, and how many bytes those have."""

    base: Base
    gone: tuple[Dot, ...]
    bytes: int


def base_of(fold: Fold, authors: Authors, voids: Items[Dot], floor: Vector, ground: Mapping[str, set[Dot]]) -> Base:
    """The base at the fold's clock. `ground` are the values that were live at the floor, of the keys that were written since."""
    displaced = {key: dots.difference(s.dot for s in fold.siblings(key)) for key, dots in sorted(ground.items())}
    return Base(
        clock=dict(fold.clock),
        floor=dict(floor),
        lamport=fold.lamport,
        siblings={key: tuple(s.dot for s in fold.siblings(key)) for key in fold},
        authors=dict(authors.known),
        endings=dict(authors.endings),
        beyond=dict(authors.beyond),
        voids=tuple(sorted(voids)),
        displaced={key: tuple(sorted(dots)) for key, dots in displaced.items() if dots} or UNSET,
    )


def plan(
    fold: Fold, log: EditLog, authors: Authors, voids: Items[Dot], fallen: Items[Dot], former: Base, stable: Vector
) -> Collection | None:
    """What goes once `stable` is what everybody has; None if that is nothing.

    An edit that the new floor covers goes if none of its values is live; a deletion that stands alone is not a live value any more. Three
    kinds stay: the edits of live values; the witnesses of who may author; and of each key that an edit above the floor changes, the
    last edit before and what was live then: that shows what the edit was made from, in case it has to be written again, or falls.
    """
    floor = join(former.floor, meet(stable, fold.clock))
    forgotten = set()
    stay = authors.witnesses
    for key in fold:
        siblings = fold.siblings(key)
        if len(siblings) == 1 and siblings[0].value is None and covers(floor, siblings[0].dot):
            forgotten.add(key)
        else:
            stay.update(s.dot for s in siblings)
    below: list[LogEntry] = []
    fresh: set[str] = set()
    for entry in log:
        if covers(floor, entry.dot):
            below.append(entry)
        else:
            fresh.update(entry.keys)
    before: dict[str, LogEntry] = {}
    for entry in below:
        for key in fresh.intersection(entry.keys) if entry.dot not in fallen else ():
            if key not in before or before[key].position < entry.position:
                before[key] = entry
    stay.update(entry.dot for entry in before.values())
    ground = {key: {edit.dot for edit in live} for key, live in live_at(floor, fresh - forgotten, former, log, fallen).items()}
    stay.update(*ground.values())
    gone = [entry for entry in below if entry.dot not in stay]
    if not gone and not forgotten:
        return None
    dots = tuple(entry.dot for entry in gone)
    base = base_of(fold, authors, set(voids).difference(dots), floor, ground)
    for key in forgotten:
        del base.siblings[key]
    return Collection(base, dots, sum(len(entry.raw) for entry in gone))
