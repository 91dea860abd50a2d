"""Rows for the namespaces of NVMe subsystems, in the form of the rows of LUNs. They are not in the matrix. This module does no I/O."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping

from apply.health.nvme.luns import disk_cells
from store.codes.finding import Finding
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, Cell, CellView
from store.health.matrix import ROLL_UP_SEVERITY, CellState, EffectiveCell, Expectation, RollUp, Row, read_state, roll_up


def lun_rows(rows: Mapping[str, Mapping[str, Row]]) -> Mapping[str, Row]:
    """Return the rows of the maps and of the namespaces by WWID, given the rows of the matrix by kind."""
    maps, namespaces = rows[MULTIPATH_MAP], namespace_rows(rows[NVME_SUBSYSTEM].values())
    for wwid in namespaces.keys() & maps.keys():  # some nodes use multipathd instead of native multipath
        of_map, native = maps[wwid], namespaces[wwid]
        namespaces[wwid] = Row(MULTIPATH_MAP, wwid, of_map.state, of_map.nodes | native.nodes, of_map.findings + native.findings)
    return {**maps, **namespaces} if namespaces else maps


def namespace_rows(subsystems: Iterable[Row], nodes: Collection[str] | None = None) -> dict[str, Row]:
    """Return a row for each of the `disk_cells` of these subsystems, on these nodes or on all.

    A row has those findings of its subsystem that apply to it. They keep the subsystem's ID.
    """
    cells: dict[str, dict[str, EffectiveCell]] = defaultdict(dict)
    findings: dict[str, list[Finding]] = defaultdict(list)
    worst: dict[str, RollUp] = {}
    for row in subsystems:
        of_row: dict[str, dict[str, Cell]] = defaultdict(dict)
        for node, effective in row.nodes.items():
            if effective.cell is None or (nodes is not None and node not in nodes):
                continue
            for name, cell in disk_cells(effective.cell).items():
                if node in cells[name] and cell.state == CellState.MISSING:
                    continue  # the namespace has moved to another subsystem
                is_known = effective.state is not CellState.UNKNOWN
                state, reasons = (read_state(cell.state), cell.reasons) if is_known else (effective.state, effective.reasons)
                cells[name][node], of_row[name][node] = EffectiveCell(state, reasons, cell), cell
        for name, on_nodes in of_row.items():
            worst[name] = max(worst.get(name, row.state), row.state, key=ROLL_UP_SEVERITY.__getitem__)
            for item in row.findings:
                if affected := tuple(node for node in item.nodes if node in on_nodes and item.code in _codes_of(on_nodes[node])):
                    findings[name].append(item._replace(nodes=affected))
    return {name: Row(MULTIPATH_MAP, name, _state(cells[name], worst[name]), cells[name], tuple(findings[name])) for name in worst}


def rows_on_node(
    rows: Mapping[str, Mapping[str, Row]], node: str, ids: Iterable[str], is_affected: Callable[[set[str]], bool] = lambda _codes: True
) -> list[Row]:
    """Return the rows of these LUNs. A subsystem stands for those of its namespaces on the node whose codes pass `is_affected`."""
    maps, subsystems, selected = rows[MULTIPATH_MAP], rows[NVME_SUBSYSTEM], []
    for name in ids:
        if name in maps:
            selected.append(maps[name])
        elif name in subsystems:
            namespaces = namespace_rows([subsystems[name]], [node]).values()
            selected += [row for row in namespaces if (cell := row.nodes[node].cell) is not None and is_affected(_codes_of(cell))]
    return selected


def _codes_of(cell: CellView) -> set[str]:
    """Return the reasons and the flags of a namespace's cell."""
    return {*cell.reasons, *cell.detail["flags"]}


def _state(cells: Mapping[str, EffectiveCell], of_subsystem: RollUp) -> RollUp:
    """Return the roll-up of a namespace. That of its subsystem limits it, because it leaves out the nodes in maintenance."""
    state = roll_up({node: cell.state for node, cell in cells.items()}, Expectation(frozenset(cells), wanted=True))
    return min(state, of_subsystem, key=ROLL_UP_SEVERITY.__getitem__)
