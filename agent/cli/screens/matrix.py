"""The output of `pathmesh matrix`: a table of resources by nodes, with as many nodes as fit the screen, worst first."""

import re
import textwrap
from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import accumulate
from typing import TYPE_CHECKING

from agent.cli.screens.layout import wrap_lines
from agent.cli.screens.sort_order import cell_rank, lun_rank, on_last_path
from agent.cli.screens.status_luns import format_paths
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import (
    CELL_SEVERITY,
    MISSING,
    ColouredCell,
    TableCell,
    more_nodes_line,
    printable,
    printable_line,
    severity_rank,
    state_cell,
)
from agent.cluster.diagnosis.rank import LAST_PATH_LABEL
from store.codes.maps import LUN_SHRUNK, MERGED_LUNS, SIZES_DIFFER, WRONG_DISK
from store.codes.table import describe_code, worst_first

if TYPE_CHECKING:
    from agent.responses.cells import ResourceCellJson, RowJson


NO_RESOURCES_MESSAGE = "no resource matches the filter"
NAME_WIDTH = 33
"""The length of a typical WWID. A longer name gets a line of its own, and is not truncated because commands take it as an argument."""
_GAP = 2
_DISK_CODES = frozenset({MERGED_LUNS, LUN_SHRUNK, SIZES_DIFFER, WRONG_DISK})
_ABBREVIATIONS = {"failed": "FAIL", "missing": "MISS", "degraded": "deg", "unknown": "?", "pending": "pend", "unexpected": "unex"}
_LEGEND = {"*": f"*={LAST_PATH_LABEL}", "(": "(...)=last known state"}
_OK_STATES = ("unexpected", "healthy", "absent")
_TITLES = {"multipath.map": "", "nvme.subsystem": "", "multipath.apply": "apply "}


def matrix_screen(console: Console, rows: "Sequence[RowJson]", aliases: Mapping[str, str], max_lines: int | None = None) -> list[str]:
    """Return the lines of the matrix. To fit into `max_lines`, the notes are dropped first, then the last rows."""
    if not rows:
        return [NO_RESOURCES_MESSAGE]
    rows = sorted(rows, key=lambda row: (lun_rank(row), row["kind"], _natural_key(_name(row, aliases))))
    width = console.size.columns
    (header, *body), footer = (_full_table(console, rows, aliases), []) if console.verbose else _fitted_table(console, rows, aliases, width)
    footer, notes = list(wrap_lines(console, footer)), list(wrap_lines(console, _notes(rows, aliases)))
    if max_lines is not None:
        available, needed = max_lines - 1 - len(footer), list(accumulate(map(len, body)))
        notes = notes if needed[-1] + len(notes) <= available else []
        if needed[-1] > available:
            shown = sum(lines < available for lines in needed)
            body[shown:] = [[f"and {len(body) - shown} more rows"]]
    return [*header, *(line for lines in body for line in lines), *footer, *notes]


def _full_table(console: Console, rows: "Sequence[RowJson]", aliases: Mapping[str, str]) -> list[list[str]]:
    nodes = list(_rank_nodes(rows))
    table: list[list[TableCell]] = [
        [
            row["kind"],
            row["id"],
            aliases.get(row["id"], MISSING),
            state_cell(row["state"]),
            *(_full_cell(row["nodes"].get(n)) for n in nodes),
        ]
        for row in rows
    ]
    return [[line] for line in console.table_lines(("KIND", "RESOURCE", "ALIAS", "STATE", *map(printable, nodes)), table)]


def _fitted_table(console: Console, rows: "Sequence[RowJson]", aliases: Mapping[str, str], width: int) -> tuple[list[list[str]], list[str]]:
    """Return the lines of the header and of each row, and the footer. At least one node is shown, whatever the width."""
    names = [printable(_name(row, aliases)) for row in rows]
    longest = min(NAME_WIDTH, width // 2)
    header = ["RESOURCE", "STATE"]
    columns = [
        [ColouredCell(name if len(name) <= longest else "", "") for name in names],
        [state_cell(row["state"]) for row in rows],
    ]
    available = width - sum(_width(title, column) + _GAP for title, column in zip(header, columns, strict=True))
    has_problems, max_title = _rank_nodes(rows), max(available, 8)
    for number, node in enumerate(has_problems):
        title, column = printable(node), [_short_cell(row["nodes"].get(node)) for row in rows]
        title = title if len(title) <= max_title else f"{title[: max_title - 6]}..{title[-4:]}"
        if number and _width(title, column) > available:
            break
        available -= _width(title, column) + _GAP
        header.append(title)
        columns.append(column)
    first, *lines = console.table_lines(header, list(zip(*columns, strict=True)))
    body = [[line] if len(name) <= longest else [*textwrap.wrap(name, width), line] for name, line in zip(names, lines, strict=True)]
    hidden = list(has_problems.values())[len(columns) - 2 :]
    footer = [f"{more_nodes_line(len(hidden), sum(hidden))}: use -v to show all, or --node NODE"] if hidden else []
    states = {row["nodes"][node]["state"] for node in list(has_problems)[: len(columns) - 2] for row in rows if node in row["nodes"]}
    legend = [f"{abbreviation}={state}" for state, abbreviation in _ABBREVIATIONS.items() if state in states]
    legend += [meaning for sign, meaning in _LEGEND.items() if any(sign in cell.text for column in columns[2:] for cell in column)]
    if legend:
        footer.append(", ".join(legend))
    return [[first], *body], footer


def _rank_nodes(rows: "Sequence[RowJson]") -> dict[str, bool]:
    """Return for each node, in display order, whether it has problems.

    Nodes are sorted by fewest paths, then by most cells in the worst state, then by most marked cells.
    """
    marked = len(CELL_SEVERITY)
    counts: dict[str, Counter[int]] = {node: Counter() for node in {node for row in rows for node in row["nodes"]}}
    fewest = dict.fromkeys(counts, float("inf"))
    for row in rows:
        for node, cell in row["nodes"].items():
            if cell["state"] not in _OK_STATES or on_last_path(cell):
                fewest[node] = min(fewest[node], cell_rank(cell)[0])
                counts[node][severity_rank(cell["state"], CELL_SEVERITY)] += 1
            elif _marks(cell):
                counts[node][marked] += 1
    order = sorted(
        counts, key=lambda node: (fewest[node], [-counts[node][rank] for rank in range(-1, marked + 1)], _natural_key(node), node)
    )
    return {node: bool(counts[node].keys() - {marked}) for node in order}


def _natural_key(name: str) -> str:
    """Return a natural sort key, so that n2 sorts before n10."""
    return re.sub(r"(?<!\d)\d+$", lambda number: number[0].zfill(8), name)


def _name(row: "RowJson", aliases: Mapping[str, str]) -> str:
    kind, name = row["kind"], row["id"]
    title = _TITLES.get(kind, f"{kind} ")
    return title + name if title else aliases.get(name, name)


def _width(title: str, column: Sequence[ColouredCell]) -> int:
    return max(len(title), *(len(printable(cell.text)) for cell in column))


def _short_cell(cell: "ResourceCellJson | None") -> ColouredCell:
    """Return the compact form of a cell. A healthy cell shows only its paths. Any other state is named, since colours may be off."""
    state = "absent" if cell is None else cell["state"]
    if cell is None or state == "absent":
        return ColouredCell("-", "dim")
    text = (format_paths(cell) or "ok") if state == "healthy" else f"{_ABBREVIATIONS.get(state, state)} {format_paths(cell)}".rstrip()
    if on_last_path(cell):
        text += "*"
    elif "last" in cell:
        previous = str(cell["last"].get("state"))
        text += f"({'ok' if previous == 'healthy' else _ABBREVIATIONS.get(previous, previous)})"
    return ColouredCell(text + ("!" if _marks(cell) else ""), "single" if on_last_path(cell) else state)


def _full_cell(cell: "ResourceCellJson | None") -> TableCell:
    state = "absent" if cell is None else cell["state"]
    if cell is None or state == "absent":
        return ColouredCell("-", "dim")
    words = [state, format_paths(cell)]
    if on_last_path(cell) or (words[1] and cell.get("redundancy") == "single"):
        words.append("single")
    if _marks(cell):
        words.append("!")
    if "last" in cell:
        words.append(f"(was {cell['last'].get('state')})")
    return ColouredCell(" ".join(word for word in words if word), state)


def _flags(cell: "ResourceCellJson") -> list[str]:
    return list(cell.get("flags", ()))


def _marks(cell: "ResourceCellJson") -> list[str]:
    """Return the codes that a `!` stands for: the cell's flags, and problems with the disk that its path counts do not show."""
    return list(dict.fromkeys([*(str(reason) for reason in cell["reasons"] if reason in _DISK_CODES), *_flags(cell)]))


def _notes(rows: "Sequence[RowJson]", aliases: Mapping[str, str]) -> list[str]:
    """Return the notes below the table, which explain each mark and list the resources and nodes that have it."""
    by_flag: dict[str, dict[str, list[str]]] = {}
    for row in rows:
        for node, cell in sorted(row["nodes"].items(), key=lambda item: _natural_key(item[0])):
            for flag in _marks(cell):
                by_flag.setdefault(flag, {}).setdefault(_name(row, aliases), []).append(node)
    lines = []
    for flag in sorted(by_flag, key=worst_first):
        lines += ["", printable_line(f"! {describe_code(flag)}")]
        lines += ["  " + printable_line(f"{name} on {', '.join(nodes)}") for name, nodes in sorted(by_flag[flag].items())]
    return lines
