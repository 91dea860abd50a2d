"""Checks of the foreign configuration files that multipathd reads, for settings that it would ignore or fail on.

Pathmesh cannot reject these files, and multipathd reports the errors only in its log. A map keeps its old settings until it has to
be reloaded.
"""

from collections.abc import Iterator, Mapping
from functools import lru_cache

from apply.cells.apply_outcome import ApplyError
from apply.syntax.keywords import FILE, Effect, KnownSection
from apply.syntax.overrides import MAX_BYTES
from apply.syntax.reader import Statement, SyntaxFault, parse
from store.codes.host import LOCAL_FILE_BROKEN

SHOWN = 3
"""The number of errors per file that are listed individually. A final note counts the rest."""


def broken_files(files: Mapping[str, str]) -> Iterator[ApplyError]:
    """Yield a note for each of the first errors in each file. `files` maps paths to texts. Implausibly large files are skipped."""
    for path, text in files.items():
        errors = _faults(text) if len(text) <= MAX_BYTES else ()
        for message in errors[:SHOWN]:
            yield ApplyError(LOCAL_FILE_BROKEN, f"{path}, {message}")
        if len(errors) > SHOWN:
            yield ApplyError(LOCAL_FILE_BROKEN, f"{path}: {len(errors) - SHOWN} more faults")


@lru_cache(maxsize=64)
def _faults(text: str) -> tuple[str, ...]:
    root, errors = parse(text)
    return tuple(f"line {line}, column {column}: {message}" for line, column, message in sorted([*errors, *_values(FILE, root)]))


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
