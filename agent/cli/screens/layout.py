"""Fitting of text and tables to the width of the terminal."""

import os
import re
import sys
from collections.abc import Iterable, Iterator, Sequence
from itertools import zip_longest

from agent.cli.terminal.console import Console
from agent.cli.terminal.output import MISSING, ColouredCell, TableCell, printable

_GAP = 2
_HANGING_INDENT = 4
_WORD = re.compile(r"( *)((?:`[^`]*`|\d (?:s|min|h|d)\b|[^ ])+)")
"""A word with the spaces before it. A command in backticks is one word, so that it can be copied from one line. So is a duration."""
_COLOR = re.compile(r"\x1b\[\d+m")


def wrap_lines(console: Console, lines: Iterable[str], *, indent: int | None = None) -> Iterator[str]:
    """Wrap lines to the terminal. Output to a pipe is wrapped only if COLUMNS is set, so that `grep` finds whole messages.

    A command in backticks is never split. Do not pass a line with a command that has none. The further rows of a line start in the
    column `indent`, or else four columns after the line's own start.
    """
    if not _has_width():
        yield from lines
        return
    width = console.size.columns
    for line in lines:
        # The demo's commands are longer, and their node can be named by words that would move to the next row.
        yield from _wrap(console.pastable(line), width, indent)


def _has_width() -> bool:
    return sys.stdout.isatty() or bool(os.environ.get("COLUMNS"))


def _wrap(line: str, width: int, indent: int | None = None) -> Iterator[str]:
    margin = " " * (len(line) - len(line.lstrip(" ")) + _HANGING_INDENT if indent is None else indent)
    current = ""
    for spaces, word in _WORD.findall(line.rstrip(" ")):  # the search would start again at each trailing space
        if current and len(_COLOR.sub("", current + spaces + word)) > width:
            yield current
            current = margin + word
        else:
            current += spaces + word
    yield current


def fitted_table(console: Console, header: Sequence[str], rows: Sequence[Sequence[TableCell]], *, optional: Sequence[str]) -> list[str]:
    """Return a table with those of the `optional` columns that have values and fit the terminal. With --verbose, all are shown.

    `optional` lists titles, most important first. A name in the first column is never truncated, because commands take it as an
    argument. If it leaves no room for the required columns, it gets a line of its own.
    """
    if console.verbose:
        return console.table_lines(header, rows)
    texts = [list(map(_text_of, row)) for row in rows]
    widths = [max(map(len, column)) + _GAP for column in zip(header, *texts, strict=True)]
    shown = [index for index, title in enumerate(header) if title not in optional]
    name_width = max(len(header[0]), console.size.columns - sum(widths[index] for index in shown[1:]))
    names = [row[0] if len(row[0]) <= name_width else "" for row in texts]
    widths[0] = max(map(len, (header[0], *names))) + _GAP
    for index in map(header.index, optional):
        has_values = any(row[index] not in ("", MISSING) for row in texts)
        if has_values and sum(widths[column] for column in (*shown, index)) - _GAP <= console.size.columns:
            shown.append(index)
    shown.sort()
    cells = [[name, *(row[index] for index in shown[1:])] for name, row in zip(names, rows, strict=True)]
    first, *lines = console.table_lines([header[index] for index in shown], cells)
    result = [first]
    for name, row, line in zip(names, texts, lines, strict=True):
        result += [line] if name == row[0] else [row[0], line]
    return result


def wrapped_table(console: Console, header: Sequence[str], rows: Sequence[Sequence[TableCell]]) -> list[str]:
    """Return a table whose longest cells continue on further rows, until it fits the terminal. No title and no word is split."""
    if not _has_width():
        return console.table_lines(header, rows)
    columns = [[_text_of(row[index]) for row in rows] for index in range(len(header))]
    widths = [max(map(len, (title, *texts))) for title, texts in zip(header, columns, strict=True)]
    words = ([word for text in texts for _, word in _WORD.findall(text)] for texts in columns)
    narrowest = [max(map(len, (title, *of_column))) for title, of_column in zip(header, words, strict=True)]
    for _ in range(sum(widths) + _GAP * (len(widths) - 1) - console.size.columns):
        if flexible := [index for index, width in enumerate(widths) if width > narrowest[index]]:
            widths[max(flexible, key=widths.__getitem__)] -= 1
    wrapped: list[Sequence[TableCell]] = []
    for row in rows:
        wrapped += zip_longest(*map(_cell_rows, row, widths), fillvalue="")
    return console.table_lines(header, wrapped)


def _cell_rows(cell: TableCell, width: int) -> list[TableCell]:
    return [cell._replace(text=text) if isinstance(cell, ColouredCell) else text for text in _wrap(_text_of(cell), width, 0)]


def _text_of(cell: TableCell) -> str:
    return printable(cell.text if isinstance(cell, ColouredCell) else cell)
