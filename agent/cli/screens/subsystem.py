"""The output of `pathmesh lun show` for a native NVMe subsystem."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING

from agent.cli.screens.disk_problems import fitted_path_lines, problems_of, unlisted_findings
from agent.cli.screens.layout import wrap_lines
from agent.cli.screens.missing_disks import absence_lines
from agent.cli.screens.nvme import controllers_of, live_controllers, namespace_lines, sorted_cells
from agent.cli.screens.state_labels import StateLabels
from agent.cli.screens.status import SCREEN_LINES
from agent.cli.screens.status_problems import brief_problem_lines
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import MISSING, TableCell, format_age, format_size, format_table, format_value, printable_line, state_cell
from agent.cluster.diagnosis.impact.text import ALL_GUESTS, describe_guests, describe_impact
from agent.cluster.diagnosis.path_text import labeller_of

if TYPE_CHECKING:
    from agent.responses.cells import NamespaceCellJson, NamespaceJson
    from agent.responses.problems import ProblemDetailsJson
    from agent.responses.status import SubsystemCellJson, SubsystemDetailsJson, SubsystemJson


def show_subsystem(console: Console, subsystem: "SubsystemDetailsJson", requested: str) -> None:
    """Print one subsystem with its controllers and namespaces on every node. `requested` may name one namespace."""
    if console.output == "json":
        console.json({"wwid": subsystem["wwid"], "options": None, "health": subsystem})
    elif console.output == "tsv":
        console.table(("kind", "node", "name", "value"), list(_show_records(subsystem)))
    elif not console.verbose and (problems := problems_of(console, subsystem["nqn"], subsystem["findings"])):
        console.lines(_problem_screen(console, subsystem, requested, problems))
    else:
        console.lines(_full_screen(console, subsystem))


def _full_screen(console: Console, subsystem: "SubsystemDetailsJson") -> Iterator[str]:
    facts = [["array", format_value(subsystem["product"])], ["serial", format_value(subsystem["serial"])]]
    if subsystem["since"]:
        facts.append([f"{subsystem['state']} since", f"{'before ' if subsystem['since_before'] else ''}{subsystem['since']}"])
    yield from _head_lines(console, subsystem, facts)
    label = labeller_of(subsystem)
    controllers = [[name, label(path), status] for name, cell in sorted_cells(subsystem) for path, status in controllers_of(cell)]
    yield from _table(console, ("NODE", "CONTROLLER", "STATE"), controllers)
    yield from _namespace_table(console, subsystem["namespaces"])
    yield from _omission_lines(subsystem)
    if subsystem["findings"]:
        yield from ("", *wrap_lines(console, console.finding_lines(subsystem["findings"])))
    yield from _closing_lines(console, subsystem)


def _problem_screen(
    console: Console, subsystem: "SubsystemDetailsJson", requested: str, problems: "Sequence[ProblemDetailsJson]"
) -> list[str]:
    """Return each problem with its next step, instead of the steps of all symptoms. The controllers get the rows left of one screen."""
    facts = [["array", format_value(subsystem["product"])]]
    if named := next((namespace for namespace in subsystem["namespaces"] if requested.endswith(namespace["wwid"])), None):
        facts.append([f"namespace {named['nsid']}", f"{named['wwid']}, {format_size(named['size_bytes'])}"])
        namespaces = _table(console, ("NODE", "NAMESPACE", "PATHS", "GUESTS"), _namespace_rows(named))
    else:
        states = StateLabels(subsystem["findings"])
        namespaces = ["", *wrap_lines(console, namespace_lines(console, subsystem, len(subsystem["nodes"]), states, indent=""))]
    above = _head_lines(console, subsystem, facts)
    below = [*_omission_lines(subsystem), "", *brief_problem_lines(console, problems)]
    below += wrap_lines(console, console.finding_lines(unlisted_findings(subsystem["findings"], problems)))
    below += _closing_lines(console, subsystem)
    if named is not None and len(above) + len(namespaces) + len(below) >= SCREEN_LINES:  # the controllers need a row too
        namespaces = ["", *wrap_lines(console, _folded_namespace_lines(named))]
    below = [*namespaces, *below]
    label = labeller_of(subsystem)
    down: dict[str, list[str]] = {}
    for name, cell in sorted_cells(subsystem):
        for path, status in controllers_of(cell) if cell["state"] != "unknown" else ():
            if status != "live":
                down.setdefault(f"{status} on {name}", []).append(label(path))
    return [*above, *fitted_path_lines(console, down, SCREEN_LINES - len(above) - len(below)), *below]


def _head_lines(console: Console, subsystem: "SubsystemDetailsJson", facts: Sequence[Sequence[str]]) -> list[str]:
    state = StateLabels(subsystem["findings"]).of(subsystem)
    title = f"{console.paint(printable_line(subsystem['nqn']), 'bold')}  {console.paint(*state)}, native NVMe subsystem"
    nodes: list[list[TableCell]] = [
        [name, state_cell(cell["state"]), live_controllers(cell), format_age(cell["age_seconds"]), _problem_codes(cell)]
        for name, cell in sorted_cells(subsystem)
    ]
    table = _table(console, ("NODE", "STATE", "LIVE", "LAST REPORT", "PROBLEMS"), nodes)
    return [title, *format_table(("", ""), facts, color=False, indent="  "), *table]


def _namespace_table(console: Console, namespaces: "Iterable[NamespaceJson]") -> list[str]:
    rows: list[list[TableCell]] = []
    for namespace in namespaces:
        identity = (str(namespace["nsid"]), namespace["wwid"], format_size(namespace["size_bytes"]))
        rows += ([*identity, *row] for row in _namespace_rows(namespace))
    return _table(console, ("NSID", "NAMESPACE", "SIZE", "NODE", "STATE", "PATHS", "GUESTS"), rows)


def _namespace_rows(namespace: "NamespaceJson") -> list[list[TableCell]]:
    cells = namespace["nodes"].items()
    return [[name, state_cell(cell["state"]), _path_states(cell), describe_guests(cell.get("guests"))] for name, cell in cells]


def _folded_namespace_lines(namespace: "NamespaceJson") -> Iterator[str]:
    """Yield one line for the nodes on which a namespace is in the same state. The closing lines name the affected guests."""
    nodes_by_state: dict[tuple[str, str], list[str]] = {}
    for name, cell in namespace["nodes"].items():
        nodes_by_state.setdefault((cell["state"], _path_states(cell)), []).append(name)
    for (state, paths), nodes in nodes_by_state.items():
        details = "" if paths == MISSING else f" (paths: {paths})"
        yield printable_line(f"namespace {namespace['nsid']} is {state} on {', '.join(nodes)}{details}")


def _table(console: Console, header: Sequence[str], rows: Sequence[Sequence[TableCell]]) -> list[str]:
    return ["", *console.table_lines(header, rows)] if rows else []


def _omission_lines(subsystem: "SubsystemJson") -> Iterator[str]:
    for name, cell in sorted_cells(subsystem):
        total = cell["namespace_count"] + cell["lost_namespace_count"]
        if (omitted := total - sum(name in namespace["nodes"] for namespace in subsystem["namespaces"])) > 0:
            yield printable_line(f"{name} monitors {omitted} more namespaces that are not listed here.")


def _closing_lines(console: Console, subsystem: "SubsystemDetailsJson") -> Iterator[str]:
    if impact := describe_impact(subsystem["affects"], ALL_GUESTS):
        yield from wrap_lines(console, [printable_line(impact)])
    yield from absence_lines(console, subsystem["not_visible"], with_wwids=True)


def _path_states(cell: "NamespaceCellJson") -> str:
    """Count a namespace's paths by state. A path of a subsystem without ANA has the state `none`, and is shown as `live`."""
    counts = Counter("live" if state == "none" else state for state in cell["paths"].values() if cell["state"] != "unknown")
    return ", ".join(f"{count} {state}" for state, count in sorted(counts.items())) or MISSING


def _problem_codes(cell: "SubsystemCellJson") -> str:
    """Return the codes of a node. Some errors leave the subsystem's state unchanged, and are only among its flags."""
    return ", ".join(dict.fromkeys((*cell["reasons"], *cell["flags"]))) or MISSING


def _show_records(subsystem: "SubsystemJson") -> Iterator[tuple[str, str, str, str]]:
    for member in ("nqn", "state", "product", "serial"):
        yield "subsystem", "", member, format_value(subsystem.get(member))
    for name, cell in sorted(subsystem["nodes"].items()):
        for member in ("state", "redundancy", "queueing", "age_seconds", "reasons"):
            yield "node", name, member, format_value(cell.get(member))
        for identity, state in controllers_of(cell):
            yield "controller", name, identity, state
    for namespace in subsystem["namespaces"]:
        for name, status in namespace["nodes"].items():
            yield "namespace", name, namespace["wwid"], status["state"]
