"""Splitting of a CSV file or a pasted table into rows and cells. The separator is the one that isolates the most WWIDs."""

import csv
import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import NamedTuple

from apply.options.wwid_notations import is_wwid_notation, resembles_wwid

GAP, SPACE = "  ", " "
"""The separators of aligned text: two or more blanks, or any number of them."""
SEPARATORS = ("\t", ";", ",", "|", GAP, SPACE)
SAMPLE_ROWS = 100
"""The number of rows from which the format and the separator are detected."""
SAMPLE_CHARS = 128 * 1024
"""The most text from which they are detected. It is split once for each separator, which takes seconds for a few megabytes."""
_GAP = re.compile(r"\s{2,}|\t")
_WORD = re.compile(r"[0-9.,]+ [kmgtp]i?b?(?!\S)|\S+", re.IGNORECASE)
"""A word, or a size with its unit."""
_ALPHANUMERIC = re.compile(r"[^\W_]")
_PADDING = " \t\u00a0\u200b\"'`"


class Row(NamedTuple):
    """A row that is neither empty nor a ruler. `line` is 1-based."""

    line: int
    cells: tuple[str, ...]

    @property
    def is_comment(self) -> bool:
        """Whether the row begins with `#`. Such a row can be the header, but never adds a LUN."""
        return self.cells[0].startswith("#")

    @property
    def is_data(self) -> bool:
        """Whether the row has a WWID, which may be mistyped."""
        return not self.is_comment and any(map(resembles_wwid, self.cells))

    def cell(self, column: int) -> str:
        """Return the cell in a 0-based column, or "" if the row is shorter."""
        return self.cells[column] if column < len(self.cells) else ""


def sample_of(lines: Iterable[str]) -> list[str]:
    """Return the first lines, cut off after `SAMPLE_CHARS` characters."""
    sample, room = [], SAMPLE_CHARS
    for line in lines:
        sample.append(line[:room])
        room -= len(line) + 1
        if room <= 0:
            break
    return sample


def find_separator(text: str) -> str | None:
    """Return the separator of a table of LUNs, or None if the text is not such a table.

    Any title may precede the table. From the first WWID on, at least half of the rows must have one.
    """
    lines = sample_of(line for line in text.split("\n") if line.strip() and not line.lstrip().startswith("#"))
    best, best_score = None, (0, 0)
    for separator in SEPARATORS:
        rows = list(islice((row for row in split_rows(lines, separator) if not row.is_comment), SAMPLE_ROWS))
        data = [row for row in rows if row.is_data]
        if not data or 2 * len(data) < len(rows) - rows.index(data[0]):
            continue
        if separator not in (GAP, SPACE) and all(len(row.cells) == 1 for row in data):
            continue
        score = (sum(any(map(is_wwid_notation, row.cells)) for row in data), len(data))
        if score > best_score:
            best, best_score = separator, score
    return best


def split_rows(lines: Sequence[str], separator: str) -> Iterator[Row]:
    """Yield the rows that contain a letter or a digit."""
    for number, cells in _split(lines, separator):
        if any(map(_ALPHANUMERIC.search, cells)):
            yield Row(number, tuple(cell.strip(_PADDING) for cell in cells))


def _split(lines: Sequence[str], separator: str) -> Iterator[tuple[int, list[str]]]:
    if separator in (GAP, SPACE):
        split = _GAP.split if separator == GAP else _WORD.findall
        yield from ((number, split(line.strip())) for number, line in enumerate(lines, start=1))
    elif separator == "|":
        yield from ((number, line.strip().removeprefix("|").split("|")) for number, line in enumerate(lines, start=1))
    else:
        yield from _split_csv(lines, separator)


def _split_csv(lines: Sequence[str], separator: str) -> Iterator[tuple[int, list[str]]]:
    """Split as RFC 4180 specifies. From a misplaced quote on, split at every separator, so that the quote cannot hide later rows."""
    reader = csv.reader((f"{line}\n" for line in lines), delimiter=separator, skipinitialspace=True, strict=True)
    done = 0
    try:
        for cells in reader:
            yield done + 1, cells
            done = reader.line_num
    except csv.Error:
        yield from ((number, line.split(separator)) for number, line in enumerate(lines[done:], start=done + 1))
