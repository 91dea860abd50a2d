"""The output of `pathmesh status`: the cluster on one screen, with problems first."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from agent.cli.console import Console
from agent.cli.output import (
    CELL_SEVERITY,
    LUN_SEVERITY,
    ColouredCell,
    TableCell,
    format_age,
    format_array,
    format_counts,
    format_size,
    format_value,
    more_nodes_line,
    printable,
    printable_line,
    severity_rank,
    short_digest,
    state_cell,
)
from agent.cli.problems import group_problems, problem_text
from agent.cli.screens.filters import NO_FILTER, StatusFilter, is_node_healthy
from agent.cli.screens.nvme import nvme_status_lines, nvme_status_records
from agent.cli.screens.sort_order import cell_rank, last_path_nodes, lun_rank, on_last_path
from agent.diagnosis.rank import LAST_PATH_LABEL
from store.codes.cluster import CONFLICTS
from store.codes.finding import decode_note
from store.codes.maps import PATHS_NOT_LEARNED
from store.codes.table import describe_code, hint_for
from store.errors import abbreviate_list, format_author

BAD_LUNS_SHOWN = 20
GOOD_LUNS_SHOWN = 12
FINDINGS_SHOWN = 20
"""How many LUNs and findings fit on one screen. With --verbose, all are shown."""
_BAD, _LAST, _GOOD = "with trouble", f"with {LAST_PATH_LABEL}", "healthy or unused"


def show_status(console: Console) -> None:
    """Fetch the status from the agent and print it in the selected output format."""
    response = console.client().request("GET", "/v1/status")
    if console.output == "json":
        console.json_bytes(response)
    else:
        show_filtered_status(console, NO_FILTER, response.json())


def show_filtered_status(console: Console, selection: StatusFilter, status: Mapping[str, Any]) -> None:
    """Print the filtered status in the selected output format."""
    if console.output == "json":
        console.json(selection.filter_status(status))
    elif console.output == "tsv":
        console.table(("kind", "name", "state", "detail"), list(_tsv_records(selection.filter_status(status))))
    else:
        console.lines(status_screen(console, selection, status))


def status_screen(console: Console, selection: StatusFilter, status: Mapping[str, Any], max_lines: int | None = None) -> Iterator[str]:
    """Yield the lines of the status screen. The node table gets a quarter of `max_lines`, with unhealthy nodes first."""
    document = selection.filter_status(status) if selection.is_active else status
    nodes, hidden = document.get("nodes") or [], []
    if max_lines is not None and not console.verbose and len(nodes) > max_lines // 4 + 1:
        nodes = sorted(nodes, key=_worst_first)
        nodes, hidden = nodes[: max_lines // 4], nodes[max_lines // 4 :]
    yield from _header_lines(console, status)
    yield ""
    yield from _node_table(console, nodes) if nodes else ["no such node"]
    if hidden:
        yield more_nodes_line(len(hidden), sum(not is_node_healthy(node) for node in hidden))
    yield ""
    yield from _lun_section(console, document, selection)
    yield from nvme_status_lines(console, document.get("subsystems") or ())
    yield from _conflict_section(console, document)
    yield from _problem_section(console, document)


def _worst_first(node: Mapping[str, Any]) -> tuple[bool, int]:
    maps = (severity_rank(state, CELL_SEVERITY) for state, count in (node.get("cells") or {}).items() if count)
    return is_node_healthy(node), min(maps, default=len(CELL_SEVERITY))


def _header_lines(console: Console, document: Mapping[str, Any]) -> Iterator[str]:
    state = str(document.get("cluster_state", "unknown"))
    nodes = document.get("nodes") or []
    online = sum(node.get("state") == "online" for node in nodes)
    config = document.get("config") or {}
    cluster = printable(str(document.get("cluster", "")))
    yield f"cluster {console.paint(cluster, 'bold')}  {console.paint(state, state)}"
    edits = config.get("edits")
    edit_count = "" if edits is None else f", {edits} edit{'' if edits == 1 else 's'}"
    yield (
        f"{online} of {len(nodes)} nodes online, seen from {printable(str(document.get('node', '')))};"
        f" config {short_digest(config.get('digest'))}{edit_count}; {document.get('generated', '')}"
    )


def _node_table(console: Console, nodes: Collection[Mapping[str, Any]]) -> list[str]:
    rows: list[list[TableCell]] = []
    for node in nodes:
        state = str(node.get("state", "unknown"))
        apply = str((node.get("apply") or {}).get("state") or "-")
        before = (node.get("last") or {}).get("apply")
        label = f"{state} (maintenance)" if node.get("maintenance") else state
        rows.append(
            [
                str(node.get("node", "")),
                ColouredCell(label, state),
                format_value(node.get("role")),
                ColouredCell(f"{apply} (was {before})" if before else apply, apply),
                format_value(node.get("daemon")),
                format_value(node.get("tools_version")),
                format_counts(node.get("cells") or {}, CELL_SEVERITY),
                format_age(node.get("age_seconds")),
            ]
        )
    header = ("NODE", "STATE", "ROLE", "APPLY", "MULTIPATHD", "TOOLS", "MAPS", "AGE")
    return console.table_lines(header, rows)


def _lun_section(console: Console, document: Mapping[str, Any], selection: StatusFilter) -> Iterator[str]:
    luns = sorted(document.get("luns") or [], key=lambda lun: (lun_rank(lun), lun.get("alias") or lun.get("wwid")))
    groups = [_display_group(lun) for lun in luns]
    counts = format_counts(document.get("counts") or {}, LUN_SEVERITY)
    on_one_path = sum(bool(last_path_nodes(lun)) for lun in luns)
    warning = "; " + console.paint(f"{on_one_path} with {LAST_PATH_LABEL}", "single") if on_one_path else ""
    counts = f"{len(luns)} selected{warning}; the cluster has {counts}" if selection.is_active else counts + warning
    yield f"{console.paint('LUNS', 'bold')}  {counts if luns or any((document.get('counts') or {}).values()) else 'none'}"
    yield from _learning_note(luns)
    budget = {_BAD: BAD_LUNS_SHOWN, _LAST: GOOD_LUNS_SHOWN, _GOOD: max(0, GOOD_LUNS_SHOWN - sum(group != _GOOD for group in groups))}
    rows: list[list[TableCell]] = []
    below: list[list[str]] = []
    for lun, group in zip(luns, groups, strict=True):
        budget[group] -= not console.verbose
        if budget[group] < 0:
            continue
        names = [str(lun.get("alias") or "-"), str(lun.get("wwid", ""))]
        rows.append([state_cell(lun.get("state", "unknown")), *names, format_size(lun.get("size_bytes")), format_array(lun) or "-"])
        always_show = selection.node if group == _BAD else None
        below.append(list(_unhealthy_cell_lines(console, lun, always_show=always_show)) if group != _GOOD or selection.is_active else [])
    for line, detail in zip(console.table_lines(("",) * 5, rows, indent="  "), below, strict=True):
        yield line
        yield from detail
    if parts := [f"{-remaining} more {group}" for group, remaining in budget.items() if remaining < 0]:
        yield f"  and {', '.join(parts)}: pathmesh matrix, or pathmesh status -v"


def _learning_note(luns: Collection[Mapping[str, Any]]) -> Iterator[str]:
    """Yield a note on the LUNs for which "healthy" does not yet mean that all paths are present."""
    names = [
        printable(str(lun.get("alias") or lun.get("wwid")))
        for lun in luns
        if any(PATHS_NOT_LEARNED in (cell.get("reasons") or ()) for cell in (lun.get("nodes") or {}).values())
    ]
    if names:
        yield f"  note: expected paths not learned yet, so a missing path may go unnoticed: {abbreviate_list(names, 3)}"


def _display_group(lun: Mapping[str, Any]) -> str:
    """Return a LUN's display group. Each group has its own line budget, so LUNs with an accepted single path hide no real problem."""
    if lun.get("state") not in ("healthy", "unused"):
        return _BAD
    return _LAST if last_path_nodes(lun) else _GOOD


def _unhealthy_cell_lines(console: Console, lun: Mapping[str, Any], *, always_show: str | None) -> Iterator[str]:
    """Yield a line for each node on which the LUN is unhealthy or has one path, followed by its lost and failed paths.

    The node `always_show` gets a line in any case.
    """
    cells = lun.get("nodes") or {}
    for name, cell in sorted(cells.items(), key=lambda item: (cell_rank(item[1]), item[0])):
        state = str(cell.get("state", "unknown"))
        if state in ("healthy", "absent", "unexpected") and name != always_show and not on_last_path(cell):
            continue
        words = [f"{printable(name)}:", console.paint(state, state) + ("," if on_last_path(cell) else ""), *_cell_details(console, cell)]
        yield "      " + " ".join(words)
        for path in cell.get("missing_paths") or ():
            yield f"        lost path {printable(str(path))}"
        for path in cell.get("failed_paths") or ():
            yield f"        failed path {printable(str(path))}"


def _cell_details(console: Console, cell: Mapping[str, Any]) -> Iterator[str]:
    redundancy = str(cell.get("redundancy") or "")
    paths = format_paths(cell)
    if on_last_path(cell):
        yield console.paint(f"{LAST_PATH_LABEL},", "single")
    elif paths and redundancy in ("single", "none"):
        yield console.paint(f"redundancy {redundancy},", redundancy)
    if paths:
        yield f"{paths} paths"
    reasons = [printable(str(reason)) for reason in cell.get("reasons") or ()]
    if reasons:
        yield f"({', '.join(reasons)})"
    if isinstance(cell.get("last"), Mapping):
        yield f"was {printable(str(cell['last'].get('state')))}"
    if cell.get("queueing") in ("on", "retry") and cell.get("state") == "failed" and not (cell.get("paths") or {}).get("usable"):
        yield console.paint("I/O is queued and hangs", "failed")
    if accepted := format_acceptance(cell):
        yield accepted


def format_cell_state(cell: Mapping[str, Any]) -> str:
    """Format a cell's state. Add the last known state if it is unknown, or a note if only one path is left."""
    state = str(cell.get("state", "unknown"))
    if isinstance(cell.get("last"), Mapping):
        return f"{state} (was {cell['last'].get('state')})"
    return f"{state}, {LAST_PATH_LABEL}" if on_last_path(cell) else state


def format_acceptance(cell: Mapping[str, Any]) -> str:
    """Return who accepted the cell's paths, until when and why, or an empty string if they were not accepted."""
    acked = cell.get("acked")
    if not isinstance(acked, Mapping):
        return ""
    until = f" until {acked['expires']}" if acked.get("expires") else ""
    reason = f": {acked['reason']}" if acked.get("reason") else ""
    return printable_line(f"accepted by {format_author(acked.get('by') or '?', acked.get('person'))}{until}{reason}")


def format_paths(cell: Mapping[str, Any]) -> str:
    """Format a cell's paths as `usable/expected`, with `?` if the baseline is not learned yet.

    Without an expected count, only the usable paths are shown. Without paths, the result is empty.
    """
    paths = cell.get("paths")
    if not isinstance(paths, Mapping) or paths.get("usable") is None or cell.get("state") == "unknown":
        return ""
    expected = paths.get("expected")
    if expected is None and not paths.get("visible"):
        return ""
    if expected is None and PATHS_NOT_LEARNED in (cell.get("reasons") or ()):
        expected = "?"
    return f"{paths['usable']}/{expected}" if expected is not None else str(paths["usable"])


def _conflict_section(console: Console, document: Mapping[str, Any]) -> Iterator[str]:
    count = (document.get("config") or {}).get("conflicts") or 0
    if count:
        yield ""
        noun = "conflict is" if count == 1 else "conflicts are"
        yield f"{console.paint('CONFLICTS', 'bold')}  {count} {noun} open: pathmesh conflicts"


def _problem_section(console: Console, document: Mapping[str, Any]) -> Iterator[str]:
    """Yield the PROBLEMS section: the problems and findings of the cluster diagnosis, then other messages from the nodes."""
    problems = (document.get("config") or {}).get("problems") or ()
    messages = {problem.get("message") for problem in problems}
    findings = [
        finding for finding in document.get("findings") or () if finding.get("message") not in messages and finding.get("code") != CONFLICTS
    ]
    lines: list[str] = []
    for problem in group_problems(problems, verbose=console.verbose):
        lines += console.problem_lines(problem, problem_text(problem)[0], indent="  ")
    shown = findings if console.verbose else _most_varied(findings)
    lines += console.finding_lines(shown, indent="  ")
    if len(findings) > len(shown):
        lines.append(f"  and {len(findings) - len(shown)} more: pathmesh status -v")
    lines += _node_messages(console, document, {(finding.get("code"), node) for finding in findings for node in finding.get("nodes") or ()})
    if lines:
        yield from ("", console.paint("PROBLEMS", "bold"), *lines)


def _most_varied(findings: Sequence[Mapping[str, Any]]) -> list[Mapping[str, Any]]:
    """Return the findings that fit on the screen, in their order. Many findings with one code do not displace those with other codes."""
    counts: Counter[object] = Counter()
    repeats = []
    for finding in findings:
        repeats.append(counts[finding.get("code")])
        counts[finding.get("code")] += 1
    chosen = sorted(range(len(findings)), key=repeats.__getitem__)[:FINDINGS_SHOWN]
    return [findings[index] for index in sorted(chosen)]


def _node_messages(console: Console, document: Mapping[str, Any], reported: Collection[tuple[Any, str]]) -> Iterator[str]:
    """Yield the nodes' apply errors and notes that are not findings and so need no action. `reported` has the findings' codes and nodes."""
    for node in document.get("nodes") or ():
        name = str(node.get("node", ""))
        for error in (node.get("apply") or {}).get("errors") or ():
            if (error.get("code"), name) not in reported:
                yield from console.finding_lines([error], node=name, indent="  ")
        for note in node.get("notes") or ():
            if (decode_note(str(note)).code, name) not in reported:
                yield f"  note: {printable(name)}: {printable_line(describe_code(str(note)))}"
                if hint := hint_for(str(note)):
                    yield f"    hint: {hint}"


def _tsv_records(document: Mapping[str, Any]) -> Iterator[tuple[str, str, str, str]]:
    config = document.get("config") or {}
    yield "cluster", str(document.get("cluster", "")), str(document.get("cluster_state", "")), str(config.get("digest", ""))
    for node in document.get("nodes") or ():
        yield "node", str(node.get("node")), str(node.get("state")), format_value((node.get("apply") or {}).get("state"))
        for error in (node.get("apply") or {}).get("errors") or ():
            yield "apply-error", str(node.get("node")), str(error.get("code")), str(error.get("message", ""))
    for lun in document.get("luns") or ():
        bad = sorted(f"{name}={cell.get('state')}" for name, cell in (lun.get("nodes") or {}).items() if cell.get("state") != "healthy")
        yield "lun", str(lun.get("wwid")), str(lun.get("state")), ",".join(bad)
    yield from nvme_status_records(document.get("subsystems") or ())
    if config.get("conflicts"):
        yield "conflicts", "config", "open", str(config["conflicts"])
    for problem in config.get("problems") or ():
        yield "problem", str(problem.get("key", "")), str(problem.get("severity") or "error"), str(problem.get("message", ""))
