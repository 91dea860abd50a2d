"""Checks of the multipath configuration files that Pathmesh did not write, for settings that multipathd would ignore or fail on.

Pathmesh cannot reject these files, and multipathd reports the errors only in its log. A map keeps its old settings until it has to
be reloaded.
"""

from collections.abc import Iterator, Mapping
from functools import lru_cache

from apply.files.generated import correction_hint
from apply.syntax.keywords import FILE_GRAMMAR, SectionGrammar, ValueEffect
from apply.syntax.overrides import MAX_OVERRIDES_BYTES
from apply.syntax.reader import ConfSyntaxError, Statement, parse_conf
from store.codes.finding import Finding
from store.codes.host import LOCAL_FILE_BROKEN

MAX_ERRORS_PER_FILE = 3
"""The number of errors per file that are listed individually. A final note counts the rest."""


def check_foreign_files(files: Mapping[str, str]) -> Iterator[Finding]:
    """Yield a note for each of the first errors in each file. `files` maps paths to texts. Implausibly large files are skipped."""
    for path, text in files.items():
        errors = file_errors(text) if len(text) <= MAX_OVERRIDES_BYTES else ()
        for line, column, message in errors[:MAX_ERRORS_PER_FILE]:
            yield Finding(LOCAL_FILE_BROKEN, f"{path}, line {line}, column {column}: {message}", correction_hint(path))
        if len(errors) > MAX_ERRORS_PER_FILE:
            yield Finding(LOCAL_FILE_BROKEN, f"{path}: {len(errors) - MAX_ERRORS_PER_FILE} more errors", correction_hint(path))


@lru_cache(maxsize=64)
def file_errors(text: str) -> tuple[ConfSyntaxError, ...]:
    """Return the syntax errors and the invalid values of a file, sorted by position."""
    root, errors = parse_conf(text)
    return tuple(sorted([*errors, *_value_errors(FILE_GRAMMAR, root)]))


def _value_errors(grammar: SectionGrammar, section: Statement) -> Iterator[ConfSyntaxError]:
    for statement in section.children:
        keyword, value = statement.keyword, statement.value
        if value is None:
            if keyword in grammar.sections:
                yield from _value_errors(grammar.sections[keyword], statement)
        elif keyword in grammar.keywords:
            reading = grammar.keywords[keyword].reader.read(value)
            if reading.effect in (ValueEffect.IGNORED, ValueEffect.BREAKS):
                yield ConfSyntaxError(statement.line, statement.value_column, f"{keyword} {reading.reason}")
