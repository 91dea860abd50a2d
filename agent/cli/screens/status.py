"""The output of `pathmesh status`: the cluster on one screen, with problems first."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from agent.cli.console import Console, problem_text
from agent.cli.output import (
    CELL_SEVERITY,
    LUN_SEVERITY,
    Cell,
    Painted,
    age_text,
    aligned,
    counts_text,
    more_nodes,
    one_line,
    printable,
    severity,
    short,
    size_text,
    text_of,
)
from agent.cli.screens.filters import EVERYTHING, Selection, is_well
from agent.cli.screens.group_warnings import by_kind
from agent.cli.screens.nvme import status_lines, status_records
from agent.cli.screens.sort_order import cell_rank, last_path_nodes, lun_rank, on_last_path
from agent.diagnosis.rank import LAST_PATH
from store.booleans import who
from store.codes.cluster import CONFLICTS
from store.codes.maps import PATHS_NOT_LEARNED
from store.codes.table import advice, told
from store.errors import listed

BAD_LUNS_SHOWN = 20
GOOD_LUNS_SHOWN = 12
FINDINGS_SHOWN = 20
"""How many LUNs and findings fit on one screen. With --verbose, all are shown."""
_BAD, _LAST, _GOOD = "with trouble", f"with {LAST_PATH}", "healthy or unused"


def show_status(console: Console) -> None:
    """Fetch the status from the agent and print it in the selected output format."""
    response = console.client().request("GET", "/v1/status")
    if console.output == "json":
        console.json_bytes(response)
    else:
        show_selected(console, EVERYTHING, response.json())


def show_selected(console: Console, selection: Selection, whole: Mapping[str, Any]) -> None:
    """Print the filtered status in the selected output format."""
    if console.output == "json":
        console.json(selection.of_status(whole))
    elif console.output == "tsv":
        console.table(("kind", "name", "state", "detail"), list(_records(selection.of_status(whole))))
    else:
        console.lines(screen(console, selection, whole))


def screen(console: Console, selection: Selection, whole: Mapping[str, Any], max_lines: int | None = None) -> Iterator[str]:
    """Yield the lines of the status screen. The node table gets a quarter of `max_lines`, with unhealthy nodes first."""
    document = selection.of_status(whole) if selection.narrows else whole
    nodes, hidden = document.get("nodes") or [], []
    if max_lines is not None and not console.verbose and len(nodes) > max_lines // 4 + 1:
        nodes = sorted(nodes, key=_worst_first)
        nodes, hidden = nodes[: max_lines // 4], nodes[max_lines // 4 :]
    yield from _head(console, whole)
    yield ""
    yield from _nodes(console, nodes) if nodes else ["no such node"]
    if hidden:
        yield more_nodes(len(hidden), sum(not is_well(node) for node in hidden))
    yield ""
    yield from _luns(console, document, selection)
    yield from status_lines(console, document.get("subsystems") or ())
    yield from _conflicts(console, document)
    yield from _problems(console, document)


def _worst_first(node: Mapping[str, Any]) -> tuple[bool, int]:
    maps = (severity(state, CELL_SEVERITY) for state, count in (node.get("cells") or {}).items() if count)
    return is_well(node), min(maps, default=len(CELL_SEVERITY))


def _head(console: Console, document: Mapping[str, Any]) -> Iterator[str]:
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
        f" config {short(config.get('digest'))}{edit_count}; {document.get('generated', '')}"
    )


def _nodes(console: Console, nodes: Collection[Mapping[str, Any]]) -> list[str]:
    rows: list[list[Cell]] = []
    for node in nodes:
        state = str(node.get("state", "unknown"))
        apply = str((node.get("apply") or {}).get("state") or "-")
        before = (node.get("last") or {}).get("apply")
        label = f"{state} (maintenance)" if node.get("maintenance") else state
        rows.append(
            [
                str(node.get("node", "")),
                Painted(label, state),
                text_of(node.get("role")),
                Painted(f"{apply} (was {before})" if before else apply, apply),
                text_of(node.get("daemon")),
                text_of(node.get("tools_version")),
                counts_text(node.get("cells") or {}, CELL_SEVERITY),
                age_text(node.get("age_seconds")),
            ]
        )
    header = ("NODE", "STATE", "ROLE", "APPLY", "MULTIPATHD", "TOOLS", "MAPS", "AGE")
    return aligned(header, rows, color=console.colors)


def _luns(console: Console, document: Mapping[str, Any], selection: Selection) -> Iterator[str]:
    luns = sorted(document.get("luns") or [], key=lambda lun: (lun_rank(lun), lun.get("alias") or lun.get("wwid")))
    groups = [_group(lun) for lun in luns]
    counts = counts_text(document.get("counts") or {}, LUN_SEVERITY)
    on_one_path = sum(bool(last_path_nodes(lun)) for lun in luns)
    warning = "; " + console.paint(f"{on_one_path} with {LAST_PATH}", "single") if on_one_path else ""
    counts = f"{len(luns)} selected{warning}; the cluster has {counts}" if selection.narrows else counts + warning
    yield f"{console.paint('LUNS', 'bold')}  {counts if luns or any((document.get('counts') or {}).values()) else 'none'}"
    yield from _learning(luns)
    budget = {_BAD: BAD_LUNS_SHOWN, _LAST: GOOD_LUNS_SHOWN, _GOOD: max(0, GOOD_LUNS_SHOWN - sum(group != _GOOD for group in groups))}
    rows: list[list[Cell]] = []
    below: list[list[str]] = []
    for lun, group in zip(luns, groups, strict=True):
        budget[group] -= not console.verbose
        if budget[group] < 0:
            continue
        state = str(lun.get("state", "unknown"))
        array = " ".join(str(lun[name]).strip() for name in ("vendor", "product") if lun.get(name))
        rows.append(
            [
                Painted(state, state),
                str(lun.get("alias") or "-"),
                str(lun.get("wwid", "")),
                size_text(lun.get("size_bytes")),
                array or "-",
            ]
        )
        always_show = selection.node if group == _BAD else None
        below.append(list(_bad_cells(console, lun, also=always_show)) if group != _GOOD or selection.narrows else [])
    for line, detail in zip(aligned(("",) * 5, rows, color=console.colors, indent="  "), below, strict=True):
        yield line
        yield from detail
    if parts := [f"{-remaining} more {group}" for group, remaining in budget.items() if remaining < 0]:
        yield f"  and {', '.join(parts)}: pathmesh matrix, or pathmesh status -v"


def _learning(luns: Collection[Mapping[str, Any]]) -> Iterator[str]:
    """Yield a note on the LUNs for which "healthy" does not yet mean that all paths are present."""
    names = [
        printable(str(lun.get("alias") or lun.get("wwid")))
        for lun in luns
        if any(PATHS_NOT_LEARNED in (cell.get("reasons") or ()) for cell in (lun.get("nodes") or {}).values())
    ]
    if names:
        yield f"  note: expected paths not learned yet, so a missing path may go unnoticed: {listed(names, 3)}"


def _group(lun: Mapping[str, Any]) -> str:
    """Return a LUN's display group. Each group has its own line budget, so LUNs with an accepted single path hide no real problem."""
    if lun.get("state") not in ("healthy", "unused"):
        return _BAD
    return _LAST if last_path_nodes(lun) else _GOOD


def _bad_cells(console: Console, lun: Mapping[str, Any], *, also: str | None) -> Iterator[str]:
    """Yield a line for each node on which the LUN is unhealthy or has one path, followed by its lost and failed paths.

    The node `always_show` gets a line in any case.
    """
    cells = lun.get("nodes") or {}
    for name, cell in sorted(cells.items(), key=lambda item: (cell_rank(item[1]), item[0])):
        state = str(cell.get("state", "unknown"))
        if state in ("healthy", "absent", "unexpected") and name != also and not on_last_path(cell):
            continue
        words = [f"{printable(name)}:", console.paint(state, state) + ("," if on_last_path(cell) else ""), *_cell_words(console, cell)]
        yield "      " + " ".join(words)
        for path in cell.get("missing_paths") or ():
            yield f"        lost path {printable(str(path))}"
        for path in cell.get("failed_paths") or ():
            yield f"        failed path {printable(str(path))}"


def _cell_words(console: Console, cell: Mapping[str, Any]) -> Iterator[str]:
    redundancy = str(cell.get("redundancy") or "")
    paths = paths_text(cell)
    if on_last_path(cell):
        yield console.paint(f"{LAST_PATH},", "single")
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
    if accepted := accepted_text(cell):
        yield accepted


def state_text(cell: Mapping[str, Any]) -> str:
    """Format a cell's state. Add the last known state if it is unknown, or a note if only one path is left."""
    state = str(cell.get("state", "unknown"))
    if isinstance(cell.get("last"), Mapping):
        return f"{state} (was {cell['last'].get('state')})"
    return f"{state}, {LAST_PATH}" if on_last_path(cell) else state


def accepted_text(cell: Mapping[str, Any]) -> str:
    """Return who accepted the cell's paths, until when and why, or an empty string if they were not accepted."""
    acked = cell.get("acked")
    if not isinstance(acked, Mapping):
        return ""
    until = f" until {acked['expires']}" if acked.get("expires") else ""
    reason = f": {acked['reason']}" if acked.get("reason") else ""
    return one_line(f"accepted by {who(acked.get('by') or '?', acked.get('person'))}{until}{reason}")


def paths_text(cell: Mapping[str, Any]) -> str:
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


def _conflicts(console: Console, document: Mapping[str, Any]) -> Iterator[str]:
    count = (document.get("config") or {}).get("conflicts") or 0
    if count:
        yield ""
        noun = "conflict is" if count == 1 else "conflicts are"
        yield f"{console.paint('CONFLICTS', 'bold')}  {count} {noun} open: pathmesh conflicts"


def _problems(console: Console, document: Mapping[str, Any]) -> Iterator[str]:
    """Yield the PROBLEMS section: the problems and findings of the cluster diagnosis, then other messages from the nodes."""
    problems = (document.get("config") or {}).get("problems") or ()
    messages = {problem.get("message") for problem in problems}
    findings = [
        finding for finding in document.get("findings") or () if finding.get("message") not in messages and finding.get("code") != CONFLICTS
    ]
    lines: list[str] = []
    for problem in by_kind(problems, verbose=console.verbose):
        head, hint = problem_text(problem)
        lines += _problem(console, str(problem.get("severity") or "error"), head, hint)
    shown = findings if console.verbose else _most_varied(findings)
    for finding in shown:
        code, message = one_line(str(finding.get("code", ""))), one_line(str(finding.get("message", "")))
        lines += _problem(
            console, str(finding.get("severity") or "error"), f": {code}: {message}", one_line(str(finding.get("hint") or ""))
        )
    if len(findings) > len(shown):
        lines.append(f"  and {len(findings) - len(shown)} more: pathmesh status -v")
    lines += _told_by_nodes(console, document, {(finding.get("code"), node) for finding in findings for node in finding.get("nodes") or ()})
    if lines:
        yield ""
        yield console.paint("PROBLEMS", "bold")
        yield from lines


def _most_varied(findings: Sequence[Mapping[str, Any]]) -> list[Mapping[str, Any]]:
    """Return the findings that fit on the screen, in their order. Many findings with one code do not displace those with other codes."""
    counts: Counter[object] = Counter()
    repeats = []
    for finding in findings:
        repeats.append(counts[finding.get("code")])
        counts[finding.get("code")] += 1
    chosen = sorted(range(len(findings)), key=repeats.__getitem__)[:FINDINGS_SHOWN]
    return [findings[index] for index in sorted(chosen)]


def _problem(console: Console, level: str, words: str, hint: str) -> Iterator[str]:
    yield f"  {console.paint(level, level)}{words}"
    if hint:
        yield f"    hint: {hint}"


def _told_by_nodes(console: Console, document: Mapping[str, Any], known: Collection[tuple[Any, str]]) -> Iterator[str]:
    """Yield the nodes' apply errors and notes that are not findings and so need no action. `reported` has the findings' codes and nodes."""
    for node in document.get("nodes") or ():
        name = str(node.get("node", ""))
        for error in (node.get("apply") or {}).get("errors") or ():
            if (error.get("code"), name) not in known:
                code, message = one_line(str(error.get("code", ""))), one_line(str(error.get("message", "")))
                level = str(error.get("severity") or "error")
                yield from _problem(console, level, f": {printable(name)}: {code}: {message}", one_line(str(error.get("hint") or "")))
        for note in node.get("notes") or ():
            if (str(note).partition(": ")[0], name) not in known:
                yield f"  note: {printable(name)}: {one_line(told(str(note)))}"
                if hint := advice(str(note)):
                    yield f"    hint: {hint}"


def _records(document: Mapping[str, Any]) -> Iterator[tuple[str, str, str, str]]:
    config = document.get("config") or {}
    yield "cluster", str(document.get("cluster", "")), str(document.get("cluster_state", "")), str(config.get("digest", ""))
    for node in document.get("nodes") or ():
        yield "node", str(node.get("node")), str(node.get("state")), text_of((node.get("apply") or {}).get("state"))
        for error in (node.get("apply") or {}).get("errors") or ():
            yield "apply-error", str(node.get("node")), str(error.get("code")), str(error.get("message", ""))
    for lun in document.get("luns") or ():
        bad = sorted(f"{name}={cell.get('state')}" for name, cell in (lun.get("nodes") or {}).items() if cell.get("state") != "healthy")
        yield "lun", str(lun.get("wwid")), str(lun.get("state")), ",".join(bad)
    yield from status_records(document.get("subsystems") or ())
    if config.get("conflicts"):
        yield "conflicts", "config", "open", str(config["conflicts"])
    for problem in config.get("problems") or ():
        yield "problem", str(problem.get("key", "")), str(problem.get("severity") or "error"), str(problem.get("message", ""))
