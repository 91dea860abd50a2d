"""The output of `pathmesh lun show`: the options of one LUN, and its health on every node."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from agent.cli.screens.disk_problems import fitted_path_lines, problems_of, unlisted_findings
from agent.cli.screens.layout import fitted_table, wrap_lines
from agent.cli.screens.lun_values import value_lines, value_records, value_summary
from agent.cli.screens.missing_disks import absence_lines, no_map_lines
from agent.cli.screens.sort_order import cell_rank
from agent.cli.screens.state_labels import StateLabels
from agent.cli.screens.status import SCREEN_LINES
from agent.cli.screens.status_luns import format_cell_state, format_paths
from agent.cli.screens.status_problems import brief_problem_lines
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import (
    ColouredCell,
    TableCell,
    format_age,
    format_array,
    format_size,
    format_table,
    format_value,
    printable_line,
    state_cell,
)
from agent.cluster.diagnosis.impact.text import ALL_GUESTS, describe_guests, describe_impact, guest_label, running_guest_lines
from agent.cluster.diagnosis.path_text import Labeller, labeller_of
from store.codes.host import LOCAL_VALUE
from store.codes.table import describe_code, worst_first
from store.errors import abbreviate_list, amount
from store.shell import shell_command

if TYPE_CHECKING:
    from agent.responses.cells import CellJson
    from agent.responses.config import LunConfigJson
    from agent.responses.problems import ProblemDetailsJson
    from agent.responses.status import LunDetailsJson

_EXPECTED_SOURCES = {
    "explicit": "set by the LUN's nodes option",
    "storage-chain": "the nodes of the storages that use the LUN",
    "inferred": "the nodes of the storage whose volume group is on the LUN",
    "proxmox": "the nodes of the Proxmox VE storage on the LUN",
    "proxmox-multipath": "the nodes on which Proxmox VE manages the map",
    "fallback": "all nodes with a storage that provides the LUN",
    "none": "no storage uses the LUN",
}
"""Why a LUN is expected on its nodes, by the `expected_source` of the API."""
_USER_NODES_SHOWN = 3


def show_lun(console: Console, wwid: str, section: "LunConfigJson | None", health: "LunDetailsJson | None") -> None:
    """Print a LUN in the selected output format. `section` is None if it is not configured, and `health` if its state is unknown."""
    if console.output == "json":
        console.json({**(section or {"wwid": wwid, "options": None}), "health": health})
        return
    options = section["options"] if section is not None else {}
    if console.output == "tsv":
        console.table(("kind", "node", "name", "value"), list(_tsv_records(options, health)))
        return
    if health is not None:  # the table of values replaces these notes
        health = {**health, "findings": [finding for finding in health["findings"] if finding["code"] != LOCAL_VALUE]}
    name = options.get("alias") or wwid
    configured = "configured" if section is not None else "not configured"
    state = StateLabels(health["findings"]).of(health) if health is not None else ColouredCell("unknown", "unknown")
    alias = printable_line(str(options.get("alias") or (health and health["alias"]) or ""))
    console.lines([f"{console.paint(f'{alias} ({wwid})' if alias else wwid, 'bold')}  {console.paint(*state)}, {configured}"])
    if health is not None and not console.verbose and (problems := problems_of(console, wwid, health["findings"])):
        console.lines(_problem_screen(console, name, options, health, problems))
        return
    if health is not None:
        console.lines(_fact_lines(console, _facts(health, name)))
    console.lines(value_lines(console, options, health["values"] if health is not None else None))
    if health is None:
        return
    findings = health["findings"]
    if health["nodes"]:
        reported_codes = {finding["code"] for finding in findings}
        console.lines(["", *_node_table(console, health["nodes"]), *_path_lines(health["nodes"], labeller_of(health))])
        console.lines(wrap_lines(console, _guest_lines(health["nodes"])))
        console.lines(wrap_lines(console, _flag_lines(health["nodes"], reported_codes)))
    if findings:
        console.lines(["", *wrap_lines(console, console.finding_lines(findings))])
    if impact := describe_impact(health["affects"], ALL_GUESTS):
        console.lines(wrap_lines(console, [printable_line(impact)]))
    console.lines([*no_map_lines(console, health["no_map"]), *absence_lines(console, health["not_visible"])])


def _problem_screen(
    console: Console, name: str, options: Mapping[str, str], health: "LunDetailsJson", problems: "Sequence[ProblemDetailsJson]"
) -> list[str]:
    """Return the lines below the title for a LUN with problems: each problem with its next step, instead of the steps of all symptoms.

    The paths get the rows that are left of one screen.
    """
    facts = _facts(health, name)
    if format_array(health):
        facts["array"] += f", {facts.pop('size')}"
    else:
        del facts["array"]
    facts.pop(f"{health['state']} since", None)  # each problem shows its duration
    if settings := value_summary(options, health["values"]):
        facts["options"] = settings
    cells, findings = health["nodes"], health["findings"]
    above = [*_fact_lines(console, facts), *(["", *_node_table(console, cells)] if cells else [])]
    others = [*console.finding_lines(unlisted_findings(findings, problems))]
    others += filter(None, _flag_lines(cells, {finding["code"] for finding in findings}))
    if impact := describe_impact(health["affects"], ALL_GUESTS):
        others.append(printable_line(impact))
    below = ["", *brief_problem_lines(console, problems), *wrap_lines(console, others)]
    below += [*no_map_lines(console, health["no_map"]), *absence_lines(console, health["not_visible"])]
    room = SCREEN_LINES - 1 - len(above) - len(below)
    return [*above, *fitted_path_lines(console, _paths_by_title(cells, labeller_of(health)), room), *below]


def _paths_by_title(cells: "Mapping[str, CellJson]", label: Labeller) -> dict[str, list[str]]:
    """Return the paths of each node that have the same problem, worst node first."""
    alike: dict[tuple[str, str], list[str]] = {}
    for node, cell in sorted(cells.items(), key=lambda item: (cell_rank(item[1]), item[0])):
        for kind, path in _bad_paths(cell):
            alike.setdefault((_place_of_paths(node, cell), "lost" if kind == "missing" else kind), []).append(label(path))
    return {f"{kind} {'path' if len(paths) == 1 else 'paths'} on {node}": paths for (node, kind), paths in alike.items()}


def _tsv_records(options: Mapping[str, str], health: "LunDetailsJson | None") -> Iterator[tuple[str, str, str, str]]:
    """Yield the TSV records: one per option, per fact about the LUN, and per fact about the LUN on a node."""
    for name, value in sorted(options.items()):
        yield "option", "", name, value
    if not health:
        return
    facts = ("state", "vendor", "product", "size_bytes", "device", "expected_nodes", "expected_source")
    for name in facts:
        yield "lun", "", name, format_value(health.get(name))
    for consumer in health["consumers"]:
        yield "lun", "", "used_by", consumer["storage"]
    for node, cell in sorted(health["nodes"].items()):
        paths = cell["paths"]
        yield "node", node, "state", format_value(cell["state"])
        yield "node", node, "redundancy", format_value(cell["redundancy"])
        for name in ("usable", "expected"):
            yield "node", node, f"{name}_paths", format_value(paths.get(name))
        for name in ("queueing", "age_seconds", "reasons"):
            yield "node", node, name, format_value(cell.get(name))
        for flag in cell["flags"]:
            yield "node", node, "flag", flag
        for kind, path in _bad_paths(cell):
            yield "node", node, f"{kind}_path", path
        if guests := cell.get("guests"):
            yield from (("node", node, "guest", guest_label(guest)) for guest in guests["running"])
            yield "node", node, "guests_omitted", str(guests["omitted"])
            yield "node", node, "guests_complete", format_value(guests["complete"])
    yield from value_records(health["values"])


def _facts(health: "LunDetailsJson", name: str) -> dict[str, str]:
    users_command = shell_command("pathmesh", "lun", "show", name, "--users")
    source = format_value(health["expected_source"])
    facts = {
        "array": format_array(health) or "-",
        "size": format_size(health["size_bytes"]),
        "device": format_value(health["device"]),
        "expected on": f"{format_value(health['expected_nodes'])} ({_EXPECTED_SOURCES.get(source, source)})",
        "used by": _users(health) or f"no known storage or guest. For volumes and mounts, run `{users_command}`",
    }
    if health["since"]:
        facts[f"{health['state']} since"] = f"{'before ' if health['since_before'] else ''}{health['since']}"
    return facts


def _fact_lines(console: Console, facts: Mapping[str, str]) -> list[str]:
    lines = format_table(("", ""), facts.items(), color=False, indent="  ")
    return list(wrap_lines(console, lines))


def _users(health: "LunDetailsJson") -> str:
    """Return the storages and the running guests of a LUN. The lines below the node table list all guests."""
    storages = ", ".join(f"{c['storage']} ({c['type']})" for c in health["consumers"])
    users = [storages] if storages else []
    in_use, unknown = [], []
    for node, cell in sorted(health["nodes"].items()):
        guests = cell.get("guests")
        if guests and (guests["running"] or guests["omitted"]):
            in_use.append(f"{describe_guests(guests)} on {node}")
        elif cell["state"] == "unknown" or (guests and not guests["complete"]):
            unknown.append(node)
    users += in_use[:_USER_NODES_SHOWN]
    if further := len(in_use[_USER_NODES_SHOWN:]):
        users.append(f"guests on {amount(further, 'more node')}")
    if unknown:
        users.append(f"guests unknown on {abbreviate_list(unknown, _USER_NODES_SHOWN)}")
    return "; ".join(users)


def _place_of_paths(node: str, cell: "CellJson") -> str:
    """Return the node's name, with a note if its paths are those of an earlier report."""
    return f"{node} (last known)" if cell.get("last") else node


def _bad_paths(cell: "CellJson") -> Iterator[tuple[str, str]]:
    """Yield the kind of problem and the identity of each path that has one."""
    paths_by_kind = {
        "missing": cell["missing_paths"],
        "failed": cell["failed_paths"],
        "blocked": cell.get("blocked_paths"),
        "flapping": cell.get("flapping_paths"),
        "slow": cell.get("slow_paths"),
        "erring": cell.get("erring_paths"),
    }
    for kind, paths in paths_by_kind.items():
        yield from ((kind, path) for path in paths or ())


def _path_lines(cells: "Mapping[str, CellJson]", label: Labeller) -> list[str]:
    """Return a line per lost, failed, blocked, flapping, slow or erring path."""
    lines = [
        printable_line(f"{'lost' if kind == 'missing' else kind} path on {_place_of_paths(node, cell)}: {label(path)}")
        for node, cell in sorted(cells.items())
        for kind, path in _bad_paths(cell)
    ]
    return ["", *lines] if lines else []


def _guest_lines(cells: "Mapping[str, CellJson]") -> list[str]:
    """Return the running guests of each node, or no lines if no node reports on its guests."""
    if not any(cell.get("guests") for cell in cells.values()):
        return []
    return ["", *map(printable_line, running_guest_lines({node: cell.get("guests") for node, cell in cells.items()}))]


def _flag_lines(cells: "Mapping[str, CellJson]", reported_codes: Collection[str]) -> list[str]:
    """Return a line per flag with the nodes that report it. Flags in `reported_codes` are already shown as findings and are omitted."""
    nodes_by_flag: dict[str, list[str]] = {}
    for name, cell in sorted(cells.items()):
        for flag in cell["flags"]:
            if flag not in reported_codes:
                nodes_by_flag.setdefault(str(flag), []).append(name)
    lines = [
        printable_line(f"! on {', '.join(nodes_by_flag[flag])}: {describe_code(flag)}") for flag in sorted(nodes_by_flag, key=worst_first)
    ]
    return ["", *lines] if lines else []


def _node_table(console: Console, cells: "Mapping[str, CellJson]") -> list[str]:
    rows: list[list[TableCell]] = []
    for name, cell in sorted(cells.items(), key=lambda item: (cell_rank(item[1]), item[0])):
        state = cell["state"]
        redundancy = format_value(None if state == "unknown" else cell["redundancy"])  # a last report proves no redundancy
        rows.append(
            [
                name,
                ColouredCell(format_cell_state(cell), state),
                state_cell(redundancy),
                format_paths(cell) or "-",
                format_value(cell["queueing"]),
                format_age(cell.get("age_seconds")),
                ", ".join(cell["reasons"]) or "-",
            ]
        )
    header = ("NODE", "STATE", "REDUNDANCY", "PATHS", "QUEUEING", "LAST REPORT", "PROBLEMS")
    lines = console.table_lines(header, rows)
    is_too_wide = len(list(wrap_lines(console, lines))) > len(lines)
    return fitted_table(console, header, rows, optional=("QUEUEING", "LAST REPORT", "REDUNDANCY")) if is_too_wide else lines
