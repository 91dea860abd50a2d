"""Native NVMe subsystems and their namespaces in the output of `status`, `lun ls` and `lun show`."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from agent.cli.screens.layout import fitted_table, wrap_lines
from agent.cli.screens.missing_disks import absence_lines
from agent.cli.screens.sort_order import cell_rank, lun_rank
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import (
    CELL_SEVERITY,
    LUN_SEVERITY,
    MISSING,
    TableCell,
    format_age,
    format_counts,
    format_size,
    format_table,
    format_value,
    printable_line,
    severity_rank,
    state_cell,
)
from agent.cluster.diagnosis.impact.text import ALL_GUESTS, describe_guests, describe_impact
from agent.cluster.diagnosis.path_text import labeller_of
from store.errors import list_nodes

if TYPE_CHECKING:
    from agent.responses.cells import NamespaceCellJson, NamespaceJson
    from agent.responses.status import SubsystemCellJson, SubsystemDetailsJson, SubsystemJson

SUBSYSTEMS_SHOWN = 8
NAMESPACES_SHOWN = 8
"""How many subsystems, and namespaces per subsystem, fit the status screen. With --verbose, all are shown."""


def nvme_status_lines(console: Console, subsystems: "Sequence[SubsystemJson]", node_count: int) -> Iterator[str]:
    """Yield the NVMe section of the status screen, worst first. A cluster without subsystems has no such section."""
    if not subsystems:
        return
    yield ""
    yield f"{console.paint('NVME SUBSYSTEMS', 'bold')}  {format_counts(Counter(entry['state'] for entry in subsystems), LUN_SEVERITY)}"
    shown = _worst_first(subsystems)[: None if console.verbose else SUBSYSTEMS_SHOWN]
    rows: list[list[TableCell]] = [[state_cell(entry["state"]), entry["nqn"], format_value(entry["product"])] for entry in shown]
    for line, subsystem in zip(console.table_lines(("",) * 3, rows, indent="  "), shown, strict=True):
        yield line
        for name, cell in _sorted_cells(subsystem):
            if cell["state"] != "healthy":
                details = printable_line(f"{_live_controllers(cell)} controllers live ({', '.join(cell['reasons'])})")
                yield f"      {printable_line(name)}: {console.paint(cell['state'], cell['state'])}, {details}"
        namespaces = sorted(subsystem["namespaces"], key=lambda entry: severity_rank(entry["state"], LUN_SEVERITY))
        listed_namespaces = namespaces[: None if console.verbose else NAMESPACES_SHOWN]
        rows = [
            [
                state_cell(entry["state"]),
                f"namespace {entry['nsid']}",
                entry["wwid"],
                format_size(entry["size_bytes"]),
                _node_summary(entry, node_count),
            ]
            for entry in listed_namespaces
        ]
        yield from console.table_lines(("",) * 5, rows, indent="    ")
        if len(namespaces) > len(listed_namespaces):
            yield f"    and {len(namespaces) - len(listed_namespaces)} more: run `pathmesh status -v` to list all"
    if len(subsystems) > len(shown):
        yield f"  and {len(subsystems) - len(shown)} more: run `pathmesh status -v` to list all"


def nvme_status_records(subsystems: "Sequence[SubsystemJson]") -> Iterator[tuple[str, str, str, str]]:
    """Yield the TSV records of the status: kind, name, state, and the nodes on which it is not healthy."""
    for subsystem in subsystems:
        yield "subsystem", subsystem["nqn"], subsystem["state"], ",".join(f"{node}={state}" for node, state in _unhealthy(subsystem))
        for namespace in subsystem["namespaces"]:
            yield "namespace", namespace["wwid"], namespace["state"], ",".join(f"{node}={state}" for node, state in _unhealthy(namespace))


def nvme_list_lines(console: Console, subsystems: "Sequence[SubsystemJson]") -> list[str]:
    """Return the table that `lun ls` prints below the LUNs: each subsystem, followed by its namespaces."""
    rows: list[list[TableCell]] = []
    for subsystem in _worst_first(subsystems):
        nodes = format_value(sorted(subsystem["nodes"]))
        rows.append([subsystem["nqn"], MISSING, state_cell(subsystem["state"]), MISSING, format_value(subsystem["product"]), nodes])
        for namespace in subsystem["namespaces"]:
            nodes, size = format_value(sorted(namespace["nodes"])), format_size(namespace["size_bytes"])
            rows.append([f"  {namespace['wwid']}", str(namespace["nsid"]), state_cell(namespace["state"]), size, MISSING, nodes])
    header = ("NVME SUBSYSTEM / NAMESPACE", "NSID", "STATE", "SIZE", "ARRAY", "NODES")
    return fitted_table(console, header, rows, optional=("NSID", "SIZE", "NODES", "ARRAY")) if rows else []


def show_subsystem(console: Console, subsystem: "SubsystemDetailsJson") -> None:
    """Print one subsystem for `lun show`, with its controllers and namespaces on every node."""
    if console.output == "json":
        console.json({"wwid": subsystem["wwid"], "options": None, "health": subsystem})
    elif console.output == "tsv":
        console.table(("kind", "node", "name", "value"), list(_show_records(subsystem)))
    else:
        console.lines(_show_lines(console, subsystem))


def _show_lines(console: Console, subsystem: "SubsystemDetailsJson") -> Iterator[str]:
    state = subsystem["state"]
    yield f"{console.paint(printable_line(subsystem['nqn']), 'bold')}  {console.paint(state, state)}, native NVMe subsystem"
    facts = [["array", format_value(subsystem["product"])], ["serial", format_value(subsystem["serial"])]]
    if subsystem.get("since"):
        facts.append([f"{state} since", f"{'before ' if subsystem.get('since_before') else ''}{subsystem['since']}"])
    yield from format_table(("", ""), facts, color=False, indent="  ")
    cells = _sorted_cells(subsystem)
    nodes: list[list[TableCell]] = [
        [name, state_cell(cell["state"]), _live_controllers(cell), format_age(cell["age_seconds"]), _problem_codes(cell)]
        for name, cell in cells
    ]
    label = labeller_of(subsystem)
    controllers: list[list[TableCell]] = [[name, label(path), status] for name, cell in cells for path, status in _controllers(cell)]
    namespaces: list[list[TableCell]] = [
        [
            str(namespace["nsid"]),
            namespace["wwid"],
            format_size(namespace["size_bytes"]),
            name,
            state_cell(cell["state"]),
            _path_states(cell),
            describe_guests(cell.get("guests")),
        ]
        for namespace in subsystem["namespaces"]
        for name, cell in namespace["nodes"].items()
    ]
    for header, rows in (
        (("NODE", "STATE", "LIVE", "LAST REPORT", "PROBLEMS"), nodes),
        (("NODE", "CONTROLLER", "STATE"), controllers),
        (("NSID", "NAMESPACE", "SIZE", "NODE", "STATE", "PATHS", "GUESTS"), namespaces),
    ):
        if rows:
            yield from ("", *console.table_lines(header, rows))
    for name, cell in cells:
        total = cell["namespace_count"] + cell["lost_namespace_count"]
        if (omitted := total - sum(name in namespace["nodes"] for namespace in subsystem["namespaces"])) > 0:
            yield printable_line(f"{name} monitors {omitted} more namespaces that are not listed here.")
    if subsystem["findings"]:
        yield from ("", *wrap_lines(console, console.finding_lines(subsystem["findings"])))
    if impact := describe_impact(subsystem.get("affects") or (), ALL_GUESTS):
        yield from wrap_lines(console, [printable_line(impact)])
    yield from absence_lines(console, subsystem.get("not_visible") or (), with_wwids=True)


def _problem_codes(cell: "SubsystemCellJson") -> str:
    """Return the codes of a node. Some errors leave the subsystem's state unchanged, and are only among its flags."""
    return ", ".join(dict.fromkeys((*cell["reasons"], *cell["flags"]))) or MISSING


def _show_records(subsystem: "SubsystemJson") -> Iterator[tuple[str, str, str, str]]:
    for member in ("nqn", "state", "product", "serial"):
        yield "subsystem", "", member, format_value(subsystem.get(member))
    for name, cell in sorted(subsystem["nodes"].items()):
        for member in ("state", "redundancy", "queueing", "age_seconds", "reasons"):
            yield "node", name, member, format_value(cell.get(member))
        for identity, state in _controllers(cell):
            yield "controller", name, identity, state
    for namespace in subsystem["namespaces"]:
        for name, status in namespace["nodes"].items():
            yield "namespace", name, namespace["wwid"], status["state"]


def _worst_first(subsystems: "Sequence[SubsystemJson]") -> "list[SubsystemJson]":
    return sorted(subsystems, key=lambda subsystem: (lun_rank(subsystem), subsystem["nqn"]))


def _sorted_cells(subsystem: "SubsystemJson") -> "list[tuple[str, SubsystemCellJson]]":
    return sorted(subsystem["nodes"].items(), key=lambda item: (cell_rank(item[1]), item[0]))


def _controllers(cell: "SubsystemCellJson") -> list[tuple[str, str]]:
    controllers = [(entry["id"], entry["state"]) for entry in cell["controllers"]] + [(entry, "missing") for entry in cell["missing_paths"]]
    return [(identity, f"unknown (was {state})" if cell["state"] == "unknown" else state) for identity, state in controllers]


def _live_controllers(cell: "SubsystemCellJson") -> str:
    live = "?" if cell["state"] == "unknown" else sum(controller["state"] == "live" for controller in cell["controllers"])
    return f"{live}/{len(_controllers(cell))}"


def _path_states(cell: "NamespaceCellJson") -> str:
    """Count a namespace's paths by state. A path of a subsystem without ANA has the state `none`, and is shown as `live`."""
    counts = Counter("live" if state == "none" else state for state in cell["paths"].values() if cell["state"] != "unknown")
    return ", ".join(f"{count} {state}" for state, count in sorted(counts.items())) or MISSING


def _unhealthy(entry: "SubsystemJson | NamespaceJson") -> list[tuple[str, str]]:
    return sorted((name, cell["state"]) for name, cell in entry["nodes"].items() if cell["state"] != "healthy")


def _node_summary(namespace: "NamespaceJson", node_count: int) -> str:
    """Return the nodes that have a namespace by its state there, the worst first, and the connected nodes that lack it."""
    nodes: dict[str, list[str]] = {}
    for name, cell in sorted(namespace["nodes"].items(), key=lambda item: (severity_rank(item[1]["state"], CELL_SEVERITY), item[0])):
        nodes.setdefault(cell["state"], []).append(name)
    nodes["not visible"] = namespace.get("not_visible_on") or []
    parts = (f"{state} on {list_nodes(names, node_count, 3)}" for state, names in nodes.items() if names)
    return "; ".join(parts).removeprefix("healthy ")
