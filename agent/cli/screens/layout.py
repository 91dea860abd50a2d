"""Fitting of text and tables to the width of the terminal."""

from collections.abc import Iterable, Iterator, Sequence

from agent.cli.terminal.console import Console
from agent.cli.terminal.output import MISSING, TableCell
from agent.cli.terminal.wrapping import COLUMN_GAP, cell_text, wrap_line


def wrap_lines(console: Console, lines: Iterable[str], *, indent: int | None = None) -> Iterator[str]:
    """Wrap lines to the terminal. Output to a pipe is wrapped only if COLUMNS is set, so that `grep` finds whole messages.

    A command is never split. Do not pass a line with a command that `wrap_line` cannot recognize. It also describes `indent`.
    """
    if not console.has_width:
        yield from lines
        return
    width = console.size.columns
    for line in lines:
        # The demo's commands are longer, and their node can be named by words that would move to the next row.
        yield from wrap_line(console.pastable(line), width, indent)


def fitted_table(console: Console, header: Sequence[str], rows: Sequence[Sequence[TableCell]], *, optional: Sequence[str]) -> list[str]:
    """Return a table with those of the `optional` columns that have values and fit the terminal. With --verbose, all are shown.

    `optional` lists titles, most important first. A name in the first column is never truncated, because commands take it as an
    argument. If it leaves no room for the required columns, it gets a line of its own.
    """
    if console.verbose:
        wrapped = console.wrapped_table(header, rows)
        fits = len(list(wrap_lines(console, wrapped))) == len(wrapped)
        return wrapped if fits else console.table_lines(header, rows)  # rows that are both wrapped and too wide are unreadable
    texts = [list(map(cell_text, row)) for row in rows]
    widths = [max(map(len, column)) + COLUMN_GAP for column in zip(header, *texts, strict=True)]
    shown = [index for index, title in enumerate(header) if title not in optional]
    name_width = max(len(header[0]), console.size.columns - sum(widths[index] for index in shown[1:]))
    names = [row[0] if len(row[0]) <= name_width else "" for row in texts]
    widths[0] = max(map(len, (header[0], *names))) + COLUMN_GAP
    for index in map(header.index, optional):
        has_values = any(row[index] not in ("", MISSING) for row in texts)
        if has_values and sum(widths[column] for column in (*shown, index)) - COLUMN_GAP <= console.size.columns:
            shown.append(index)
    shown.sort()
    cells = [[name, *(row[index] for index in shown[1:])] for name, row in zip(names, rows, strict=True)]
    first, *lines = console.table_lines([header[index] for index in shown], cells)
    result = [first]
    for name, row, line in zip(names, texts, lines, strict=True):
        result += [line] if name == row[0] else [row[0], line]
    return result
