"""Phrases for sentences about the SAN."""

from collections.abc import Sequence

from agent.cluster.san.parts import Part, PartKind
from store.errors import amount

UNKNOWN_REMAINDER = "The number of remaining paths is unknown, because a LUN has more paths than its node reports."
_PREPOSITIONS = {
    PartKind.LINK: "from",
    PartKind.NODE_CONTROLLER: "from",
    PartKind.ARRAY_PORT: "to",
    PartKind.CONTROLLER: "to",
    PartKind.ARRAY: "to",
    PartKind.HOST: "of",
}


def either(phrases: Sequence[str]) -> str:
    """Join phrases as in "a, b or c"."""
    return " or ".join(filter(None, (", ".join(phrases[:-1]), phrases[-1])))


def paths_of(count: int) -> str:
    """Return the subject for all of several paths."""
    return "Both paths" if count == 2 else f"All {count} paths"


def paths_through(part: Part) -> str:
    """Return the words that follow "paths", such as "to controller C0"."""
    return f"{_PREPOSITIONS.get(part.kind, 'through')} {part.title}"


def remaining_paths(fewest: int, most: int, without_path: int, *, of_all: bool) -> str:
    """Return the sentence about the paths that the affected LUNs have left. `of_all` means that no other LUN has fewer."""
    if without_path:
        return f"{amount(without_path, 'LUN')} {'has' if without_path == 1 else 'have'} no path left."
    return f"Every {'' if of_all else 'affected '}LUN still has {'at least ' if most > fewest else ''}{amount(fewest, 'path')}."


def other_luns_paths(fewest: int, most: int) -> str:
    """Return the sentence about the paths that are left, if some LUNs have none for a reason of their own."""
    return f"The LUNs that have no other fault still have {'at least ' if most > fewest else ''}{amount(fewest, 'path')}."


def lost_disks(count: int) -> str:
    """Return the sentence about the disks that were in use through one path device, and have lost it."""
    return f"{amount(count, 'disk')} in use without a map {'has' if count == 1 else 'have'} no path left."
