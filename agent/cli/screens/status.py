"""The output of `pathmesh status`: the cluster on one screen, with problems first."""

from collections.abc import Collection, Iterator, Sequence
from typing import TYPE_CHECKING

from agent.cli.screens.filters import NO_FILTER, StatusFilter, is_node_healthy
from agent.cli.screens.layout import fitted_table, wrap_lines
from agent.cli.screens.nvme import nvme_status_lines, nvme_status_records
from agent.cli.screens.sort_order import last_path_nodes
from agent.cli.screens.state_labels import StateLabels
from agent.cli.screens.status_groups import fetch_status, once_per_group
from agent.cli.screens.status_luns import lun_section
from agent.cli.screens.status_problems import problem_lines
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import (
    CELL_SEVERITY,
    ColouredCell,
    TableCell,
    format_age,
    format_counts,
    format_value,
    more_nodes_line,
    printable,
    printable_line,
    severity_rank,
    short_digest,
)
from agent.cluster.diagnosis.grouped.text import describe_lost_disks
from agent.cluster.diagnosis.rank import LAST_PATH_LABEL
from agent.cluster.diagnosis.silence_text import describe_acceptances, describe_window, name_windows
from store.codes.cluster import CONFLICTS
from store.errors import amount

if TYPE_CHECKING:
    from agent.cli.screens.documents import ShownLun, ShownStatus
    from agent.responses.status import NodeJson
    from store.codes.finding_json import FindingJson

SCREEN_LINES = 25
"""The height that the screen aims for. Long problems shorten the list of LUNs, and then the table of the nodes."""
NODES_SHOWN = 8
"""How many nodes fit on one screen. With --verbose, all are shown."""
_WINDOWS_DESCRIBED = 3
"""More maintenance windows than this are only named, unless the output is verbose."""
_NODES_BESIDE_PROBLEMS = 3
"""While there are problems, healthy nodes fill the node table only up to this many rows."""


def show_status(console: Console) -> None:
    """Fetch the status from the agent and print it in the selected output format."""
    if console.output == "json":
        console.json_bytes(console.client().request("GET", "/v1/status"))
    else:
        show_filtered_status(console, NO_FILTER, fetch_status(console))


def show_filtered_status(console: Console, selection: StatusFilter, status: "ShownStatus") -> None:
    """Print the filtered status in the selected output format."""
    if console.output == "json":
        console.json(selection.filter_status(status))
    elif console.output == "tsv":
        console.table(("kind", "name", "state", "detail"), list(_tsv_records(selection.filter_status(status))))
    else:
        console.lines(status_screen(console, selection, status))


def status_screen(console: Console, selection: StatusFilter, status: "ShownStatus", max_lines: int | None = None) -> Iterator[str]:
    """Yield the lines of the status screen: problems, nodes, then LUNs.

    The problems get at most a third of `max_lines` and the nodes a quarter, so that the worst LUNs stay visible.
    """
    document = selection.filter_status(status) if selection.is_active else status
    problems = list(wrap_lines(console, _problem_section(console, document)))
    if max_lines is not None and not console.verbose and len(problems) > (kept := max(max_lines // 3, 3)) + 1:
        problems[kept:] = [f"  and {len(problems) - kept} more lines: run `pathmesh status` without --watch"]
    problems += _conflict_section(console, document)
    nodes = _node_section(console, document["nodes"], has_problems=bool(problems), max_lines=max_lines)
    drift = wrap_lines(console, _drift_section(console, document["drift"]))
    above = [*wrap_lines(console, _header_lines(console, status, selection)), *problems, *drift, ""]
    below = list(lun_section(console, document, selection, (max_lines or SCREEN_LINES) - len(above) - len(nodes) - 1))
    states = StateLabels(document["findings"])
    below += wrap_lines(console, nvme_status_lines(console, document["subsystems"], len(status["nodes"]), states))
    is_plain = max_lines is None and not console.verbose and not selection.is_active
    if is_plain and document["problems"] and len(above) + len(nodes) + 1 + len(below) > SCREEN_LINES:
        # The header counts the nodes, and the rows of the LUNs name those with unhealthy maps.
        unusual = [node for node in document["nodes"] if not _is_running_normally(node)]
        nodes = _node_section(console, unusual, has_problems=True, max_lines=None) if unusual else []
    yield from above
    yield from [*nodes, ""] if nodes else ()
    yield from below


def _is_running_normally(node: "NodeJson") -> bool:
    """Return whether a node's row shows nothing unusual, apart from its maps."""
    without_maps: NodeJson = {**node, "cells": {}}
    return is_node_healthy(without_maps) and node["daemon"] == "running" and not node["maintenance"]


def _node_section(console: Console, nodes: "Sequence[NodeJson]", *, has_problems: bool, max_lines: int | None) -> list[str]:
    """Return the node table. If some nodes must be left out, the worst come first."""
    if not nodes:
        return ["no node matches the filter"]
    limit = NODES_SHOWN if max_lines is None else max_lines // 4
    if has_problems:
        limit = min(limit, max(_NODES_BESIDE_PROBLEMS, sum(not is_node_healthy(node) for node in nodes)))
    if console.verbose or len(nodes) <= limit + 1:
        return _node_table(console, nodes)
    nodes = sorted(nodes, key=_worst_first)
    more = more_nodes_line(len(nodes) - limit, sum(not is_node_healthy(node) for node in nodes[limit:]))
    return [*_node_table(console, nodes[:limit]), f"{more}: run `pathmesh node ls` to list all"]


def _worst_first(node: "NodeJson") -> tuple[bool, int]:
    maps = (severity_rank(state, CELL_SEVERITY) for state, count in node["cells"].items() if count)
    return is_node_healthy(node), min(maps, default=len(CELL_SEVERITY))


def _header_lines(console: Console, document: "ShownStatus", selection: StatusFilter) -> Iterator[str]:
    state = document["cluster_state"]
    nodes = document["nodes"]
    online = sum(node["state"] == "online" for node in nodes)
    config = document["config"]
    cluster = printable(document["cluster"])
    # With --node, the problems have only the guests of that node.
    harm = "" if selection.node else describe_lost_disks(document["problems"])
    verdict = console.paint(harm, "failed") if harm else console.paint("partly down" if state == "partial" else state, state)
    severities = [problem["severity"] for problem in document["problems"]]
    if config["conflicts"] and state in ("healthy", "unused"):  # the state describes only the LUNs and the nodes
        verdict = console.paint(amount(config["conflicts"], "open conflict"), "warning")
    elif state == "healthy" and "error" in severities:
        verdict = console.paint(amount(severities.count("error"), "error"), "failed")
    elif state == "healthy" and "warning" in severities:
        verdict = console.paint(f"healthy, but with {amount(severities.count('warning'), 'warning')}", "warning")
    if state == "degraded" and not harm and not selection.is_active:
        verdict += _last_path_warning(console, document["luns"])
    yield f"cluster {console.paint(cluster, 'bold')}  {verdict}"
    seen_from, version = printable(document["node"]), short_digest(config["digest"])
    yield f"{online} of {len(nodes)} nodes online, seen from {seen_from}; configuration version {version}"
    yield from map(printable_line, _silence_lines(console, document))
    if console.verbose:
        yield f"changes: {format_value(config['edits'])}; generated at {document['generated']}"


def _last_path_warning(console: Console, luns: "Sequence[ShownLun]") -> str:
    """Return the end of the first line, such as `; 12 LUNs with one path left`, or an empty text."""
    count = sum(bool(nodes) for nodes in map(once_per_group(last_path_nodes), luns))
    return "; " + console.paint(f"{amount(count, 'LUN')} with {LAST_PATH_LABEL}", "single") if count else ""


def _silence_lines(console: Console, document: "ShownStatus") -> Iterator[str]:
    """Yield the open trials and maintenance windows, and the counts of acceptances."""
    for trial in document.get("trials") or ():
        yield f"trial open on {', '.join(trial['canaries'])} since {trial['started']}: see `pathmesh config rollout`"
    windows = document.get("maintenance") or ()
    if console.verbose or len(windows) <= _WINDOWS_DESCRIBED:
        yield from map(describe_window, windows)
    else:
        yield f"{name_windows(windows)}: run `pathmesh status -v` for details"
    if counts := document.get("acceptances"):
        yield describe_acceptances(counts)


def _node_table(console: Console, nodes: "Collection[NodeJson]") -> list[str]:
    rows: list[list[TableCell]] = []
    for node in nodes:
        state = node["state"]
        apply = node["apply"]["state"]
        before = node["last"]["apply"] if "last" in node else None
        label = f"{state} (maintenance)" if node["maintenance"] else state
        rows.append(
            [
                node["node"],
                ColouredCell(label, state),
                format_value(node["role"]),
                ColouredCell(f"{apply} (was {before})" if before else apply, apply),
                format_value(node["daemon"]),
                format_value(node["tools_version"]),
                format_counts(node["cells"], CELL_SEVERITY),
                format_age(node["age_seconds"]),
            ]
        )
    header = ("NODE", "STATE", "ROLE", "APPLY", "MULTIPATHD", "TOOLS", "MAPS", "LAST REPORT")
    return fitted_table(console, header, rows, optional=("MAPS", "MULTIPATHD", "LAST REPORT", "ROLE", "TOOLS"))


def _conflict_section(console: Console, document: "ShownStatus") -> Iterator[str]:
    """Yield the conflicts, unless they are among the problems. A filter by node omits them there."""
    count = document["config"]["conflicts"]
    if count and all(problem["code"] != CONFLICTS for problem in document["problems"]):
        yield ""
        noun = "conflict is" if count == 1 else "conflicts are"
        yield f"{console.paint('CONFLICTS', 'bold')}  {count} {noun} open: run `pathmesh conflicts`"


def _drift_section(console: Console, drift: "Sequence[FindingJson]") -> Iterator[str]:
    """Yield the DRIFT section. It is only information, so it is kept short unless the output is verbose."""
    if not drift:
        return
    yield from ("", console.paint("DRIFT", "bold"))
    if console.verbose:
        yield from console.finding_lines(drift, indent="  ")
        return
    yield f"  {printable_line(drift[0]['message'])}"
    if len(drift) > 1:
        yield f"  and {len(drift) - 1} more: run `pathmesh status -v` to list them"


def _problem_section(console: Console, document: "ShownStatus") -> Iterator[str]:
    """Yield the PROBLEMS section: the grouped problems, then the nodes' messages that need no action."""
    findings = document["findings"]
    messages = list(_node_messages(console, document, {(item["code"], node) for item in findings for node in item["nodes"]}))
    lines = [*problem_lines(console, document["problems"], document["generated"]), *messages]
    if lines:
        yield from ("", console.paint("PROBLEMS", "bold"), *lines)


def _node_messages(console: Console, document: "ShownStatus", reported: Collection[tuple[str, str]]) -> Iterator[str]:
    """Yield the nodes' apply errors and notes that are not findings and so need no action. `reported` has the findings' codes and nodes."""
    for node in document["nodes"]:
        name = node["node"]
        for error in node["apply"]["errors"]:
            if (error["code"], name) not in reported:
                yield from console.finding_lines([error], node=name, indent="  ")
        for note in node["notes"]:
            # The table of all codes takes long to load, and most nodes have no note.
            from store.codes.finding import decode_note
            from store.codes.table import describe_code, hint_for

            if (decode_note(note).code, name) not in reported:
                yield f"  note: {printable(name)}: {printable_line(describe_code(note))}"
                if hint := hint_for(note):
                    yield f"    step: {hint}"


def _tsv_records(document: "ShownStatus") -> Iterator[tuple[str, str, str, str]]:
    config = document["config"]
    yield "cluster", document["cluster"], document["cluster_state"], config["digest"]
    for node in document["nodes"]:
        yield "node", node["node"], node["state"], format_value(node["apply"]["state"])
        for error in node["apply"]["errors"]:
            yield "apply-error", node["node"], error["code"], error["message"]
    for lun in document["luns"]:
        bad = sorted(f"{name}={cell['state']}" for name, cell in lun["nodes"].items() if cell["state"] != "healthy")
        yield "lun", lun["wwid"], lun["state"], ",".join(bad)
    yield from nvme_status_records(document["subsystems"])
    if config["conflicts"]:
        yield "conflicts", "config", "open", str(config["conflicts"])
    for problem in config["problems"]:
        yield "problem", problem["key"], problem["severity"], problem["message"]
