"""Rows for the namespaces of NVMe subsystems, in the form of the rows of LUNs. They are not in the matrix. This module does no I/O."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence

from agent.cluster.diagnosis.rows.cell_findings import escalate, write_protected
from agent.cluster.diagnosis.rows.outside_problems import best_state_with
from agent.cluster.diagnosis.rows.sizes import undersized
from apply.cells.nvme_subsystem import FORMER_SUFFIX, SubsystemDetail
from apply.health.nvme.luns import disk_cells, omits_losses, supersedes
from store.codes.finding import Finding
from store.codes.maps import MAP_READ_ONLY, SIZES_DIFFER, TRUNCATED
from store.codes.table import RISKS_DATA
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, Cell, CellView
from store.health.matrix import ROLL_UP_SEVERITY, CellState, EffectiveCell, Expectation, RollUp, Row, read_state, roll_up, worst


class LunRows:
    """The rows of the maps and of the namespaces, given the rows of the matrix by kind. Use `Evidence.luns` where there is one.

    A namespace also gets those of the `contributed` findings that are about it.
    """

    def __init__(self, rows: Mapping[str, Mapping[str, Row]], contributed: Sequence[Finding] = ()) -> None:
        self._maps = rows[MULTIPATH_MAP]
        self.subsystems = rows[NVME_SUBSYSTEM]
        self.of_subsystems = {nqn: namespace_rows(row, contributed) for nqn, row in self.subsystems.items()}
        """The `namespace_rows` of each subsystem, by NQN."""
        merged: dict[str, Row] = {}
        for namespaces in self.of_subsystems.values():
            for wwid, row in namespaces.items():
                other = merged.get(wwid) or self._maps.get(wwid)
                merged[wwid] = row if other is None else _merged(other, row)
        self.by_wwid = {**self._maps, **merged} if merged else self._maps
        """One row for each WWID, even if it is in several subsystems, or if some nodes use multipathd instead of native multipath."""

    def on_node(self, node: str, ids: Iterable[str], is_affected: Callable[[set[str]], bool] = lambda _codes: True) -> list[Row]:
        """Return the rows of these LUNs. A subsystem stands for those of its namespaces on the node whose codes pass `is_affected`."""
        selected = []
        for name in ids:
            if name in self._maps:
                selected.append(self._maps[name])
                continue
            if name in self.by_wwid and name not in self.subsystems:
                selected.append(self.by_wwid[name])
            for row in self.of_subsystems.get(name, {}).values():
                if node in row.nodes and is_affected(_codes_of(row.nodes[node])):
                    selected.append(row)
        return selected

    def remaining_cells(self, node: str, nqn: str) -> list[CellView] | None:
        """Return the cells of the namespaces that a node still has in a subsystem, or None if it does not list all of them."""
        cells = [cell for row in self.on_node(node, [nqn]) if (cell := row.nodes[node].cell) is not None]
        if any(cell.id == nqn for cell in cells):
            return None
        return [cell for cell in cells if cell.state != CellState.MISSING and not cell.id.endswith(FORMER_SUFFIX)]


def namespace_rows(subsystem: Row, contributed: Sequence[Finding] = ()) -> dict[str, Row]:
    """Return a row for each of the `disk_cells` that a subsystem has on any node.

    A row has those findings of its subsystem that apply to it. They keep the subsystem's ID.
    """
    cells: dict[str, dict[str, EffectiveCell]] = defaultdict(dict)
    for node, effective in subsystem.nodes.items():
        for name, cell in disk_cells(effective.cell).items() if effective.cell is not None else ():
            cells[name][node] = _effective(cell, effective)
    _add_unlisted_losses(subsystem, cells)
    rows, smaller = {}, {node for node, effective in subsystem.nodes.items() if SIZES_DIFFER in effective.reasons}
    _mark_read_only(subsystem, cells)
    for name, on_nodes in cells.items():
        if smaller:
            sizes = {node: effective.cell.detail.get("size_bytes") for node, effective in on_nodes.items() if effective.cell is not None}
            for node in smaller.intersection(undersized(sizes)):
                on_nodes[node] = escalate(on_nodes[node], CellState.DEGRADED, SIZES_DIFFER)
        codes = {node: _codes_of(effective) for node, effective in on_nodes.items()}
        findings = []
        for item in subsystem.findings:
            if affected := tuple(node for node in item.nodes if item.code in codes.get(node, ())):
                findings.append(item._replace(nodes=affected))
        rows[name] = Row(MULTIPATH_MAP, name, _state(on_nodes, subsystem.state), on_nodes, tuple(findings))
    for item in contributed:
        for name in rows.keys() & item.luns:
            row = rows[name]
            rows[name] = Row(row.kind, name, worst([row.state, best_state_with([item], row)]), row.nodes, (*row.findings, item))
    return rows


def _mark_read_only(subsystem: Row, cells: Mapping[str, dict[str, EffectiveCell]]) -> None:
    """Degrade the namespaces because of which the subsystem has `MAP_READ_ONLY` on a node."""
    protected = {node for node, effective in subsystem.nodes.items() if MAP_READ_ONLY in effective.reasons}
    for on_nodes in cells.values() if protected else ():
        access = {node: effective.cell.detail.get("read_only") for node, effective in on_nodes.items() if effective.cell is not None}
        for node in protected.intersection(write_protected(access)):
            on_nodes[node] = escalate(on_nodes[node], CellState.DEGRADED, MAP_READ_ONLY)


def _add_unlisted_losses(subsystem: Row, cells: Mapping[str, dict[str, EffectiveCell]]) -> None:
    """Mark the namespaces of other nodes as unknown on each node that may have lost them without listing them."""
    for node, effective in subsystem.nodes.items():
        if effective.cell is None or not omits_losses(effective.cell.read(SubsystemDetail)):
            continue
        for name, on_nodes in cells.items():
            if not name.endswith(FORMER_SUFFIX):
                on_nodes.setdefault(node, EffectiveCell(CellState.UNKNOWN, (TRUNCATED,), None))


def _effective(namespace: Cell, subsystem: EffectiveCell) -> EffectiveCell:
    if subsystem.state is CellState.UNKNOWN:
        return EffectiveCell(subsystem.state, subsystem.reasons, namespace)
    return EffectiveCell(read_state(namespace.state), namespace.reasons, namespace)


def _merged(other: Row, namespace: Row) -> Row:
    """Return the row of a namespace together with another row of the same WWID."""
    cells = dict(other.nodes)
    for node, effective in namespace.nodes.items():
        if effective.cell is not None and supersedes(effective.cell, cells[node].cell if node in cells else None):
            cells[node] = effective
    state = _state(cells, worst([other.state, namespace.state]))
    findings = other.findings + namespace.findings
    if any(item.code in RISKS_DATA for item in findings):
        state = worst([state, RollUp.DEGRADED])
    return Row(MULTIPATH_MAP, namespace.id, state, cells, findings)


def _codes_of(effective: EffectiveCell) -> set[str]:
    """Return the reasons and the flags of a namespace's cell, with the result of the comparison between the nodes."""
    cell, compared = effective.cell, {SIZES_DIFFER, MAP_READ_ONLY}.intersection(effective.reasons)
    return {*cell.reasons, *cell.detail["flags"], *compared} if cell is not None else set()


def _state(cells: Mapping[str, EffectiveCell], of_subsystem: RollUp) -> RollUp:
    """Return the roll-up of a namespace. That of its subsystem limits it, because it leaves out the nodes in maintenance."""
    state = roll_up({node: cell.state for node, cell in cells.items()}, Expectation(frozenset(cells), wanted=True))
    return min(state, of_subsystem, key=ROLL_UP_SEVERITY.__getitem__)
