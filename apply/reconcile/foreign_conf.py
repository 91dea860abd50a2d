"""Configuration files of others that multipathd reads beside ours, as far as it ignores what they say or would break on it. Pure.

Nobody can refuse them, and multipathd tells of them only in its log: a map goes on with what it had, until it has to be loaded anew.
"""

from collections.abc import Iterator, Mapping
from functools import lru_cache

from apply.cells.apply_outcome import ApplyError
from apply.syntax.keywords import FILE, Effect, KnownSection
from apply.syntax.overrides import MAX_BYTES
from apply.syntax.reader import Statement, SyntaxFault, parse
from store.codes.host import LOCAL_FILE_BROKEN

SHOWN = 3
"""Faults of one file that are told one by one; the last note counts the rest."""


def broken_files(files: Mapping[str, str]) -> Iterator[ApplyError]:
    """A note for each of the first faults of each file; `files` are texts by path. A file that is too large to be one is not read."""
    for path, text in files.items():
        found = _faults(text) if len(text) <= MAX_BYTES else ()
        for message in found[:SHOWN]:
            yield ApplyError(LOCAL_FILE_BROKEN, f"{path}, {message}")
        if len(found) > SHOWN:
            yield ApplyError(LOCAL_FILE_BROKEN, f"{path}: {len(found) - SHOWN} more faults")


@lru_cache(maxsize=64)
def _faults(text: str) -> tuple[str, ...]:
    root, faults = parse(text)
    return tuple(f"line {line}, column {column}: {message}" for line, column, message in sorted([*faults, *_values(FILE, root)]))


def _values(grammar: KnownSection, section: Statement) -> Iterator[SyntaxFault]:
    for statement in section.children:
        keyword, value = statement.keyword, statement.value
        if value is None:
            if keyword in grammar.sections:
                yield from _values(grammar.sections[keyword], statement)
        elif keyword in grammar.keywords:
            reading = grammar.keywords[keyword].reader.read(value)
            if reading.effect in (Effect.IGNORED, Effect.BREAKS):
                yield SyntaxFault(statement.line, statement.value_column, f"{keyword} {reading.why}")
