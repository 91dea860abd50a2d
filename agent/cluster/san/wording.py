"""Phrases for sentences about the SAN."""

from collections.abc import Sequence

from agent.cluster.san.parts import Part, PartKind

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


def title_of_paths(part: Part) -> str:
    """Return the part's title if it can stand for its paths, which the title of a link or of a whole node cannot."""
    return "" if part.kind in (PartKind.LINK, PartKind.NODE_CONTROLLER, PartKind.HOST) else part.title
