"""Native NVMe subsystems and their namespaces in the output of `status` and `lun ls`."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from agent.cli.screens.layout import fitted_table
from agent.cli.screens.sort_order import cell_rank, lun_rank
from agent.cli.screens.state_labels import StateLabels
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import (
    CELL_SEVERITY,
    LUN_SEVERITY,
    MISSING,
    ColouredCell,
    TableCell,
    format_counts,
    format_size,
    format_value,
    printable_line,
    severity_rank,
)
from store.errors import abbreviate_list, list_nodes

if TYPE_CHECKING:
    from agent.responses.cells import NamespaceJson
    from agent.responses.status import SubsystemCellJson, SubsystemJson

SUBSYSTEMS_SHOWN = 8
NAMESPACES_SHOWN = 8
"""How many subsystems, and rows of namespaces per subsystem, fit the status screen. With --verbose, all are shown."""
_MAX_NAMES = 3


def nvme_status_lines(console: Console, subsystems: "Sequence[SubsystemJson]", node_count: int, states: StateLabels) -> Iterator[str]:
    """Yield the NVMe section of the status screen, worst first. A cluster without subsystems has no such section."""
    if not subsystems:
        return
    yield ""
    yield f"{console.paint('NVME SUBSYSTEMS', 'bold')}  {format_counts(Counter(entry['state'] for entry in subsystems), LUN_SEVERITY)}"
    shown = _worst_first(subsystems)[: None if console.verbose else SUBSYSTEMS_SHOWN]
    rows: list[list[TableCell]] = [[states.of(entry), entry["nqn"], format_value(entry["product"])] for entry in shown]
    for line, subsystem in zip(console.table_lines(("",) * 3, rows, indent="  "), shown, strict=True):
        yield line
        yield from _node_lines(console, subsystem, node_count)
        yield from namespace_lines(console, subsystem, node_count, states, indent="    ")
    if len(subsystems) > len(shown):
        yield f"  and {len(subsystems) - len(shown)} more: run `pathmesh status -v` to list all"


def _node_lines(console: Console, subsystem: "SubsystemJson", node_count: int) -> Iterator[str]:
    """Yield a line for the nodes on which a subsystem has the same problems, or with --verbose for each of them."""
    alike: dict[tuple[str, str], list[str]] = {}
    for name, cell in sorted_cells(subsystem):
        if cell["state"] != "healthy":
            alike.setdefault((cell["state"], f"{live_controllers(cell)} controllers live ({', '.join(cell['reasons'])})"), []).append(name)
    for (state, details), names in alike.items():
        for nodes in names if console.verbose else [list_nodes(names, node_count, _MAX_NAMES)]:
            yield f"      {printable_line(nodes)}: {console.paint(state, state)}, {printable_line(details)}"


def namespace_lines(console: Console, subsystem: "SubsystemJson", node_count: int, states: StateLabels, *, indent: str) -> Iterator[str]:
    """Yield a row for the namespaces in the same state, worst first, or with --verbose for each of them."""
    alike: dict[tuple[ColouredCell, str, str], list[NamespaceJson]] = {}
    for entry in sorted(subsystem["namespaces"], key=lambda entry: severity_rank(entry["state"], LUN_SEVERITY)):
        alike.setdefault((states.of(entry), _node_summary(entry, node_count), entry["wwid"] if console.verbose else ""), []).append(entry)
    shown = list(alike.items())[: None if console.verbose else NAMESPACES_SHOWN]
    rows: list[list[TableCell]] = [[state, _namespace_names(group), summary] for (state, summary, _), group in shown]
    yield from console.table_lines(("",) * 3, rows, indent=indent)
    if hidden := len(subsystem["namespaces"]) - sum(len(group) for _, group in shown):
        yield f"{indent}and {hidden} more: run `pathmesh status -v` to list all"


def _namespace_names(namespaces: "Sequence[NamespaceJson]") -> str:
    if len(namespaces) > 1:
        return f"namespaces {abbreviate_list([str(entry['nsid']) for entry in namespaces], _MAX_NAMES)}"
    [entry] = namespaces
    return f"namespace {entry['nsid']}  {entry['wwid']}  {format_size(entry['size_bytes'])}"


def nvme_status_records(subsystems: "Sequence[SubsystemJson]") -> Iterator[tuple[str, str, str, str]]:
    """Yield the TSV records of the status: kind, name, state, and the nodes on which it is not healthy."""
    for subsystem in subsystems:
        yield "subsystem", subsystem["nqn"], subsystem["state"], ",".join(f"{node}={state}" for node, state in _unhealthy(subsystem))
        for namespace in subsystem["namespaces"]:
            yield "namespace", namespace["wwid"], namespace["state"], ",".join(f"{node}={state}" for node, state in _unhealthy(namespace))


def nvme_list_lines(console: Console, subsystems: "Sequence[SubsystemJson]", states: StateLabels) -> list[str]:
    """Return the table that `lun ls` prints below the LUNs: each subsystem, followed by its namespaces."""
    rows: list[list[TableCell]] = []
    for subsystem in _worst_first(subsystems):
        nodes = format_value(sorted(subsystem["nodes"]))
        rows.append([subsystem["nqn"], MISSING, states.of(subsystem), MISSING, format_value(subsystem["product"]), nodes])
        for namespace in subsystem["namespaces"]:
            nodes, size = format_value(sorted(namespace["nodes"])), format_size(namespace["size_bytes"])
            rows.append([f"  {namespace['wwid']}", str(namespace["nsid"]), states.of(namespace), size, MISSING, nodes])
    header = ("NVME SUBSYSTEM / NAMESPACE", "NSID", "STATE", "SIZE", "ARRAY", "NODES")
    return fitted_table(console, header, rows, optional=("NSID", "SIZE", "NODES", "ARRAY")) if rows else []


def _worst_first(subsystems: "Sequence[SubsystemJson]") -> "list[SubsystemJson]":
    return sorted(subsystems, key=lambda subsystem: (lun_rank(subsystem), subsystem["nqn"]))


def sorted_cells(subsystem: "SubsystemJson") -> "list[tuple[str, SubsystemCellJson]]":
    """Return the nodes of a subsystem with their cells, worst first."""
    return sorted(subsystem["nodes"].items(), key=lambda item: (cell_rank(item[1]), item[0]))


def controllers_of(cell: "SubsystemCellJson") -> list[tuple[str, str]]:
    """Return the identity and the state of each controller, including the lost ones."""
    controllers = [(entry["id"], entry["state"]) for entry in cell["controllers"]] + [(entry, "missing") for entry in cell["missing_paths"]]
    return [(identity, f"unknown (was {state})" if cell["state"] == "unknown" else state) for identity, state in controllers]


def live_controllers(cell: "SubsystemCellJson") -> str:
    """Format the controllers of one node as `live/all`."""
    live = "?" if cell["state"] == "unknown" else sum(controller["state"] == "live" for controller in cell["controllers"])
    return f"{live}/{len(controllers_of(cell))}"


def _unhealthy(entry: "SubsystemJson | NamespaceJson") -> list[tuple[str, str]]:
    return sorted((name, cell["state"]) for name, cell in entry["nodes"].items() if cell["state"] != "healthy")


def _node_summary(namespace: "NamespaceJson", node_count: int) -> str:
    """Return the nodes that have a namespace by its state there, the worst first, and the connected nodes that lack it."""
    nodes: dict[str, list[str]] = {}
    for name, cell in sorted(namespace["nodes"].items(), key=lambda item: (severity_rank(item[1]["state"], CELL_SEVERITY), item[0])):
        nodes.setdefault(cell["state"], []).append(name)
    nodes["not visible"] = namespace.get("not_visible_on") or []
    parts = (f"{state} on {list_nodes(names, node_count, _MAX_NAMES)}" for state, names in nodes.items() if names)
    return "; ".join(parts).removeprefix("healthy ")
