"""The LUNs on the status screen: one row for the LUNs in the same state, or with --verbose every LUN with its affected nodes."""

from collections.abc import Collection, Iterator, Sequence
from typing import TYPE_CHECKING

from agent.cli.screens.filters import StatusFilter
from agent.cli.screens.layout import wrap_lines
from agent.cli.screens.sort_order import cell_rank, last_path_nodes, lun_rank, on_last_path
from agent.cli.screens.state_labels import StateLabels
from agent.cli.screens.status_groups import once_per_group, path_name
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import (
    LUN_SEVERITY,
    ColouredCell,
    TableCell,
    format_array,
    format_counts,
    format_size,
    printable,
    printable_line,
)
from agent.cluster.diagnosis.path_text import Labeller, labeller_of
from agent.cluster.diagnosis.rank import LAST_PATH_LABEL
from store.codes.maps import DETACHING, PATH_FAILED, PATH_LOST, PATHS_NOT_LEARNED, SINGLE_PATH
from store.errors import abbreviate_list, amount, format_author, list_nodes

if TYPE_CHECKING:
    from agent.cli.screens.documents import MapCell, PathsCell, ShownLun, ShownStatus


LUNS_SHOWN = 10
"""How many rows of LUNs fit on one screen. With --verbose, all LUNs are shown."""
_MAX_NAMES, _NAMES_WIDTH = 4, 30
_MIN_LUNS_SHOWN = 3
_QUIET_STATES = ("healthy", "absent", "unexpected")


def lun_section(console: Console, document: "ShownStatus", selection: StatusFilter, free_lines: int) -> Iterator[str]:
    """Yield the LUNS section of a status that is already filtered by `selection`, in about `free_lines` lines."""
    rank = once_per_group(lun_rank)
    luns = sorted(document["luns"], key=lambda lun: (rank(lun), lun_name(lun)))
    counts = format_counts(document["counts"], LUN_SEVERITY)
    on_one_path = sum(bool(nodes) for nodes in map(once_per_group(last_path_nodes), luns))
    warning = "; " + console.paint(f"{on_one_path} with {LAST_PATH_LABEL}", "single") if on_one_path else ""
    states = StateLabels(document["findings"])
    if troubled := sum(lun["state"] == "healthy" and states.problem_of(lun) is not None for lun in luns):
        warning += "; " + console.paint(f"{troubled} with a problem although the paths are up", "warning")
    counts = f"{len(luns)} selected{warning}; the cluster has {counts}" if selection.is_active else counts + warning
    parts = [counts] if luns or any(document["counts"].values()) else []
    if without_map := document.get("luns_without_map"):
        parts.append(f"{len(without_map)} without a map (`pathmesh lun scan` shows why)")
    title = f"{console.paint('LUNS', 'bold')}  {'; '.join(parts) or 'none'}"
    heading = list(wrap_lines(console, [title, *_learning_note(luns, set(document.get("paths_not_learned") or ()))]))
    limit = min(LUNS_SHOWN, max(_MIN_LUNS_SHOWN, free_lines - len(heading) - 1))
    yield from heading
    if console.verbose:
        yield from _full_list(console, luns, selection, labeller_of(document), states)
    else:
        node_count = 0 if selection.is_active else len(document["nodes"])  # a filter hides nodes
        yield from wrap_lines(console, _short_list(console, luns, limit, node_count, states))


def lun_name(lun: "ShownLun") -> str:
    """Return the alias of a LUN, or its WWID if it has none."""
    return lun["alias"] or lun["wwid"]


def _learning_note(luns: "Collection[ShownLun]", listed: Collection[str]) -> Iterator[str]:
    """Yield a note on the LUNs for which "healthy" does not yet mean that all paths are present."""
    names = [printable(lun_name(lun)) for lun in luns if lun["wwid"] in listed]
    if names:
        yield f"  note: expected paths not learned yet, so a lost path may go unnoticed: {abbreviate_list(names, 3)}"


def _short_list(console: Console, luns: "Sequence[ShownLun]", limit: int, node_count: int, states: StateLabels) -> Iterator[str]:
    """Yield a row for each of the worst states with its LUNs. An accepted single path never displaces a LUN that has a problem."""
    summary_of = once_per_group(lambda lun: _summary(lun, node_count))
    alike: dict[tuple[ColouredCell, str], list[ShownLun]] = {}
    for lun in luns:
        # A summary omits the state that its row has, so this keeps "healthy" away from a problem.
        described: ShownLun = {**lun, "state": "healthy"} if states.problem_of(lun) else lun
        alike.setdefault((states.of(lun), summary_of(described)), []).append(lun)
    chosen = sorted(alike, key=lambda key: not _has_problem(alike[key][0], states))
    shown = set(chosen[:limit])
    rows: list[list[TableCell]] = [
        [state, _names(group), summary] for (state, summary), group in alike.items() if (state, summary) in shown
    ]
    yield from console.table_lines(("",) * 3, rows, indent="  ")
    if hidden := [lun for key in chosen[limit:] for lun in alike[key]]:
        unhealthy = sum(_has_problem(lun, states) for lun in hidden)
        yield f"  and {len(hidden)} more{f' ({unhealthy} with problems)' if unhealthy else ''}: run `pathmesh status -v` to list all"


def _names(luns: "Sequence[ShownLun]") -> str:
    """Return the first names that fit the column, and the number of the others."""
    names = [lun_name(lun) for lun in luns]
    for count in range(min(len(names), _MAX_NAMES), 1, -1):
        if len(text := abbreviate_list(names, count)) <= _NAMES_WIDTH:
            return text
    return abbreviate_list(names, 1)


def _has_problem(lun: "ShownLun", states: StateLabels) -> bool:
    return states.of(lun).text not in ("healthy", "unused")


def _needs_attention(cell: "MapCell") -> bool:
    return cell["state"] not in _QUIET_STATES or on_last_path(cell)


def _sorted_cells(lun: "ShownLun") -> "list[tuple[str, MapCell]]":
    return sorted(lun["nodes"].items(), key=lambda item: (cell_rank(item[1]), item[0]))


def _summary(lun: "ShownLun", node_count: int) -> str:
    """Describe the worst status that the LUN has on any node, and count the other affected nodes."""
    cells = [(name, cell) for name, cell in _sorted_cells(lun) if cell["state"] != "absent"]
    described = [(name, cell) for name, cell in cells if _needs_attention(cell)]
    if all(cell["state"] == "unknown" for _, cell in described):  # only the other nodes show how the LUN works now
        described += [(name, cell) for name, cell in cells if not _needs_attention(cell)]
    nodes_by_text: dict[str, list[str]] = {}
    for name, cell in described:
        nodes_by_text.setdefault(_short_status(cell, lun["state"]), []).append(name)
    if not nodes_by_text:
        return ""
    parts = [f"{list_nodes(nodes, node_count, 3)}: {text}" for text, nodes in nodes_by_text.items()]
    others = sum(map(len, list(nodes_by_text.values())[2:]))
    return "; ".join(parts[:2]) + (f"; {amount(others, 'more node')}" if others else "")


def _short_status(cell: "MapCell", lun_state: str) -> str:
    """Describe a LUN's status on one node, without the codes that the path counts already express."""
    state, paths = cell["state"], format_paths(cell)
    words = [format_cell_state(cell)] if "last" in cell else [state] if state != lun_state or not paths else []
    if state == "unexpected":  # beside a healthy LUN, that word would read as a fault
        words = ["being detached" if DETACHING in cell["reasons"] else "not configured"]
    if paths:
        words.append(f"{LAST_PATH_LABEL} ({paths})" if on_last_path(cell) else _with_unit(paths))
    if _is_queueing(cell):
        words.append("I/O is queued")
    if acked := cell.get("acked"):
        words.append(f"expected paths set by {format_author(acked['by'] or 'an admin', acked.get('person'))}")
    if state in ("degraded", "failed"):
        words += [code for code in cell["reasons"] if code not in (PATH_FAILED, PATH_LOST, SINGLE_PATH)][:1]
    return ", ".join(words)


def _full_list(
    console: Console, luns: "Sequence[ShownLun]", selection: StatusFilter, label: Labeller, states: StateLabels
) -> Iterator[str]:
    """Yield every LUN, the nodes on which it needs attention, and their lost and failed paths."""
    rows: list[list[TableCell]] = [
        [
            states.of(lun),
            lun["alias"] or "-",
            lun["wwid"],
            format_size(lun["size_bytes"]),
            format_array(lun) or "-",
        ]
        for lun in luns
    ]
    for line, lun in zip(console.table_lines(("",) * 5, rows, indent="  "), luns, strict=True):
        yield line
        for name, cell in _sorted_cells(lun):
            if _needs_attention(cell) or (name == selection.node and _has_problem(lun, states)):
                yield from _cell_lines(console, lun, name, cell, label)


def _cell_lines(console: Console, lun: "ShownLun", node: str, cell: "MapCell", label: Labeller) -> Iterator[str]:
    state = cell["state"]
    words = [f"{printable(node)}:", console.paint(state, state) + ("," if on_last_path(cell) else ""), *_cell_details(console, cell)]
    yield "      " + " ".join(words)
    for path in cell["missing_paths"]:
        yield f"        lost path {printable(label(path_name(lun, path)))}"
    for path in cell["failed_paths"]:
        yield f"        failed path {printable(label(path_name(lun, path)))}"


def _is_queueing(cell: "MapCell") -> bool:
    return cell["queueing"] in ("on", "retry") and cell["state"] == "failed" and not cell["paths"]["usable"]


def _cell_details(console: Console, cell: "MapCell") -> Iterator[str]:
    redundancy = cell["redundancy"]
    paths = format_paths(cell)
    if on_last_path(cell):
        yield console.paint(f"{LAST_PATH_LABEL},", "single")
    elif paths and redundancy in ("single", "none"):
        yield console.paint(f"redundancy {redundancy},", redundancy)
    if paths:
        yield _with_unit(paths)
    if reasons := cell["reasons"]:
        from store.codes.table import code_in_sentence  # the table of all codes takes long to load

        yield f"({', '.join(printable(code_in_sentence(reason)) for reason in reasons)})"
    if "last" in cell:
        yield f"was {printable(cell['last']['state'])}"
    if _is_queueing(cell):
        yield console.paint("I/O is queued", "failed")
    if accepted := format_acceptance(cell):
        yield accepted


def format_cell_state(cell: "MapCell") -> str:
    """Format a cell's state. Add the last known state if it is unknown, or a note if only one path is left."""
    state = cell["state"]
    if "last" in cell:
        return f"{state} (was {cell['last']['state']})"
    return f"{state}, {LAST_PATH_LABEL}" if on_last_path(cell) else state


def format_acceptance(cell: "MapCell") -> str:
    """Return who accepted the cell's paths, until when and why, or an empty string if they were not accepted."""
    acked = cell.get("acked")
    if acked is None:
        return ""
    until = f" until {acked['expires']}" if acked["expires"] else ""
    reason = f": {acked['reason']}" if acked["reason"] else ""
    return printable_line(f"accepted by {format_author(acked['by'] or '?', acked.get('person'))}{until}{reason}")


def _with_unit(paths: str) -> str:
    return "1 path" if paths == "1" else f"{paths} paths"


def format_paths(cell: "PathsCell") -> str:
    """Format a cell's paths as `usable/expected`, with `?` if the baseline is not learned yet.

    Without an expected count, only the usable paths are shown. Without paths, the result is empty.
    """
    paths = cell.get("paths")
    if not isinstance(paths, dict) or cell["state"] == "unknown":  # other kinds of resource may use the name for a number
        return ""
    expected = paths["expected"]
    if expected is None and not paths["visible"]:
        return ""
    if expected is not None and paths["failed"]:  # as in the problem's message, a failed path counts even if it was never learned
        expected = max(expected, paths["visible"])
    if expected is None and PATHS_NOT_LEARNED in cell["reasons"]:
        return f"{paths['usable']}/?"
    return f"{paths['usable']}/{expected}" if expected is not None else str(paths["usable"])
