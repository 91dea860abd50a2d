"""Wrapping of lines and table cells to a width. Commands, WWIDs and other words are never split. This module does no I/O."""

import re
from collections.abc import Iterator, Sequence
from itertools import zip_longest

from agent.cli.terminal.output import ColouredCell, TableCell, printable

COLUMN_GAP = 2
_HANGING_INDENT = 4
_MIN_TEXT_WIDTH = 20
"""The narrowest column in which wrapped sentences are still readable."""
_WORD = re.compile(r"( *)((?:`[^`]*`|(?<=: )(?:pathmesh|ssh) .*|\d (?:s|min|h|d)\b|\w > |[^ ])+)")
"""A word with the spaces before it. A command in backticks or after a colon is one word, so that it can be copied from one line.

So are a duration, and a path such as `hba0 > CT0.FC0`.
"""
_COLOR = re.compile(r"\x1b\[\d+m")

Rows = Sequence[Sequence[TableCell]]


def wrap_line(line: str, width: int, indent: int | None = None) -> Iterator[str]:
    """Yield the rows of a line. The further rows start in the column `indent`, or else four columns after the line's own start."""
    margin = " " * (len(line) - len(line.lstrip(" ")) + _HANGING_INDENT if indent is None else indent)
    current = ""
    for spaces, word in _WORD.findall(line.rstrip(" ")):  # the search would start again at each trailing space
        if current and len(_COLOR.sub("", current + spaces + word)) > width:
            yield current
            current = margin + word
        else:
            current += spaces + word
    yield current


def without_excess_columns(header: Sequence[str], rows: Rows, width: int, optional: Sequence[str]) -> tuple[list[str], Rows]:
    """Return the table without those of the `optional` columns that do not fit. They are listed by title, most important first."""
    widths = _column_widths(header, rows)
    shown = [index for index, title in enumerate(header) if title not in optional]
    for index in map(header.index, optional):
        if sum(widths[column] + COLUMN_GAP for column in shown) + widths[index] <= width:
            shown.append(index)
    shown.sort()
    return [header[index] for index in shown], [[row[index] for index in shown] for row in rows]


def wrap_cells(header: Sequence[str], rows: Rows, width: int) -> Rows:
    """Return the rows with their longest cells continued on further rows, until the table fits. No title is split.

    A word that is too long for the last column, such as a file's path, gets a row of its own. Pass the table's lines to `pull_left`.
    """
    widths = _column_widths(header, rows)
    excess = sum(widths) + COLUMN_GAP * (len(widths) - 1) - width
    if excess <= 0:
        return rows
    narrowest = [len(title) for title in header]
    for row in rows:
        for index, cell in enumerate(row):
            narrowest[index] = max([narrowest[index], *(len(word) for _, word in _WORD.findall(cell_text(cell)))])
    for _ in range(excess):
        flexible = [index for index, column_width in enumerate(widths) if column_width > narrowest[index]]
        if not flexible:
            break
        widths[max(flexible, key=widths.__getitem__)] -= 1
    room = width - sum(widths[:-1]) - COLUMN_GAP * (len(widths) - 1)
    if room >= max(_MIN_TEXT_WIDTH, len(header[-1])):
        widths[-1] = min(widths[-1], room)
    wrapped: list[Sequence[TableCell]] = []
    for row in rows:
        for *first, last in zip_longest(*map(_cell_rows, row, widths), fillvalue=""):
            if len(cell_text(last)) > widths[-1] and any(map(cell_text, first)):
                wrapped += [[*first, ""], [*[""] * len(first), last]]
            else:
                wrapped.append([*first, last])
    return wrapped


def pull_left(line: str, width: int) -> str:
    """Remove as much of a line's indentation as it needs to fit, if the line has only one word."""
    excess = len(_COLOR.sub("", line)) - width
    if excess <= 0 or len(_WORD.findall(line)) > 1:
        return line
    indentation = len(line) - len(line.lstrip(" "))
    return line[min(excess, indentation) :]


def cell_text(cell: TableCell) -> str:
    """Return the text of a cell as a table prints it."""
    return printable(cell.text if isinstance(cell, ColouredCell) else cell)


def _column_widths(header: Sequence[str], rows: Rows) -> list[int]:
    return [max(len(cell_text(cell)) for cell in column) for column in zip(header, *rows, strict=True)]


def _cell_rows(cell: TableCell, width: int) -> list[TableCell]:
    return [cell._replace(text=text) if isinstance(cell, ColouredCell) else text for text in wrap_line(cell_text(cell), width, 0)]
