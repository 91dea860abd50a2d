"""Construction of the rows of many LUNs from the diagnosis of a few. This module does no I/O.

The *kind* of a cell is the shape of its situation and the standing of its node. The *class* of a row is the set of its kinds, and its
expectation. `diagnosed_rows` runs for one LUN of each class, and the other LUNs get its verdict for each kind.

The shape is the situation without its port names, and the standing is the node's freshness and maintenance.

A class does not record which node has which kind. Each multipathd finds dead paths in its own order, so during a failure nearly every
row would be a class of its own. There are two exceptions:

| the row | shares its diagnosis with |
|--|--|
| a node is learning its paths or has fewer than another, or a message names paths | the rows that have the same kind on each node |
| the nodes disagree about the disk, or its data is at risk | no other row |
"""

from collections.abc import Collection, Hashable, Iterable, Mapping, Sequence
from typing import NamedTuple

import msgspec

from agent.cluster.diagnosis.redundancy import established_paths, learned_paths
from agent.cluster.diagnosis.rows.builder import diagnosed_rows
from agent.cluster.diagnosis.rows.cell_findings import lun_arguments
from agent.cluster.diagnosis.rows.layouts import LaidOutCells, Layout
from agent.cluster.diagnosis.rows.maps import has_data_risk, names_paths
from apply.cells.node_maps import NodeMaps
from apply.cells.situations import Inventory, MapCell
from apply.health.disk_identity import has_serial_per_controller
from store.codes.entry import Code
from store.codes.finding import Finding
from store.codes.maps import PATHS_NOT_LEARNED
from store.health.cells import MULTIPATH_MAP
from store.health.matrix import CellState, EffectiveCell, Expectation, RollUp, Row, RowInputs

_Cells = Sequence[MapCell | None]
"""The cell of one LUN on each node."""


class _Template(NamedTuple):
    """The diagnosis of the rows that have the same kind on each node."""

    state: RollUp
    verdicts: list[tuple[str, int, CellState, tuple[Code, ...]]]
    """The name, the position, the state and the reasons of each node in the row."""
    findings: list[Finding]
    rank: float


class _Stencil(NamedTuple):
    """A template for the rows of one layout, with its verdicts as columns."""

    template: _Template
    layout: Layout
    positions: list[int]
    states: list[CellState]
    reasons: list[tuple[Code, ...]]

    @classmethod
    def of(cls, template: _Template, cells: _Cells) -> "_Stencil":
        nodes = {node: EffectiveCell(state, reasons, cells[position]) for node, position, state, reasons in template.verdicts}
        positions = [position for _, position, _, _ in template.verdicts]
        return cls(template, Layout(nodes), positions, [cell.state for cell in nodes.values()], [cell.reasons for cell in nodes.values()])

    def fill(self, cells: _Cells, inventories: tuple[Inventory, ...]) -> LaidOutCells:
        # `map` runs no Python code for each of the cluster's cells.
        effective = map(EffectiveCell, self.states, self.reasons, map(cells.__getitem__, self.positions))
        nodes = LaidOutCells(zip(self.layout.cells, effective, strict=True))
        nodes.layout, nodes.inventories = self.layout, inventories
        return nodes


class _Sample(NamedTuple):
    """The diagnosed row of a class, and one of its nodes for each kind."""

    row: Row
    node_of: Mapping[Hashable, str]


class MapRowBuilder:
    """A builder whose rows equal those of `diagnosed_rows`. It caches every class that it meets, so discard it after one pass."""

    def __init__(self, standing: RowInputs, maps: Mapping[str, NodeMaps], expectations: Mapping[str, Expectation]) -> None:
        """Create the builder. The `maps` of the nodes replace the cells of `standing`."""
        self._standing = standing
        self._nodes = list(standing.freshness)
        self._positions = {node: position for position, node in enumerate(self._nodes)}
        self._columns = [maps[node].cells for node in self._nodes]
        self._expectations = expectations
        self._node_kinds = [
            (freshness, node in standing.unsettled, node in standing.maintenance, node in standing.unpolled)
            for node, freshness in standing.freshness.items()
        ]
        situations = {situation for node in self._nodes for situation in maps[node].groups}
        self._at_risk = {situation.shape for situation in situations if has_data_risk(situation)}
        self._naming_paths = {situation.shape for situation in situations if names_paths(situation)}
        self._learning = {situation.shape for situation in situations if PATHS_NOT_LEARNED in situation.fields.reasons}
        self._path_counts: dict[bytes | None, tuple[int | None, int]] = {
            situation.shape: (learned_paths(situation.detail), established_paths(situation.detail.paths)) for situation in situations
        }
        self._samples: dict[Hashable, _Sample] = {}
        self._templates: dict[Hashable, _Template] = {}
        self._stencils: dict[Hashable, _Stencil] = {}

    def rows(self, wwids: Iterable[str]) -> list[Row]:
        """Return the rows of those LUNs that are expected or reported."""
        return [row for row in map(self._row, wwids) if row is not None]

    def _row(self, wwid: str) -> Row | None:
        cells, expectation = [column.get(wwid) for column in self._columns], self._expectations.get(wwid)
        inventories = tuple([cell.inventory for cell in cells if cell])
        if expectation is None and not inventories:
            return None
        if not _is_one_disk(set(inventories)):
            return self._diagnose(wwid, cells)
        situations = tuple([cell.situation if cell else None for cell in cells])
        if (stencil := self._stencils.get((situations, expectation))) is None:
            shapes = tuple([situation.shape if situation else None for situation in situations])
            hides_a_cell = any(cells[self._positions[node]] for node in self._standing.unpolled)
            if hides_a_cell or not self._at_risk.isdisjoint(shapes):
                return self._diagnose(wwid, cells)
            names_targets = not self._naming_paths.isdisjoint(shapes) and any(inventory.target for inventory in inventories)
            stencil = _Stencil.of(self._template(wwid, cells, shapes), cells)
            if not names_targets:
                self._stencils[situations, expectation] = stencil
        template, nodes = stencil.template, stencil.fill(cells, inventories)
        findings = tuple([_finding_for(problem, wwid, nodes) for problem in template.findings])
        return Row(MULTIPATH_MAP, wwid, template.state, nodes, findings, template.rank)

    def _template(self, wwid: str, cells: _Cells, shapes: tuple[bytes | None, ...]) -> _Template:
        targets = () if self._naming_paths.isdisjoint(shapes) else tuple(cell and cell.inventory.target for cell in cells)
        key = (shapes, self._expectations.get(wwid), targets)
        if (template := self._templates.get(key)) is None:
            is_positional = bool(targets) or not self._learning.isdisjoint(shapes) or self._has_fewer_paths(shapes)
            template = self._as_template(self._diagnose(wwid, cells)) if is_positional else self._from_class(wwid, cells, shapes)
            self._templates[key] = template
        return template

    def _has_fewer_paths(self, shapes: Iterable[bytes | None]) -> bool:
        """Return whether a node has learned fewer paths than another has. The diagnosis then depends on the majority."""
        counts = [self._path_counts[shape] for shape in set(shapes) if shape]
        most = max((established for _, established in counts), default=0)
        return any(learned is not None and learned < most for learned, _ in counts)

    def _diagnose(self, wwid: str, cells: _Cells) -> Row:
        reported = {node: {wwid: cell} for node, cell in zip(self._nodes, cells, strict=True) if cell}
        return diagnosed_rows(MULTIPATH_MAP, msgspec.structs.replace(self._standing, cells=reported), self._expectations, ids=[wwid])[0]

    def _as_template(self, row: Row) -> _Template:
        verdicts = [(node, self._positions[node], cell.state, cell.reasons) for node, cell in row.nodes.items()]
        return _Template(row.state, verdicts, list(row.findings), row.rank)

    def _from_class(self, wwid: str, cells: _Cells, shapes: Sequence[bytes | None]) -> _Template:
        """Return the template in which each node has the verdict of its twin, the node of the same kind in the sample of the class."""
        expectation = self._expectations.get(wwid)
        expected = expectation.nodes if expectation else ()
        kinds = list(zip(shapes, self._node_kinds, [node in expected for node in self._nodes], strict=True))
        key = (frozenset(kinds), expectation)
        if (sample := self._samples.get(key)) is None:
            sample = self._samples[key] = _Sample(self._diagnose(wwid, cells), dict(zip(kinds, self._nodes, strict=True)))
            return self._as_template(sample.row)
        twins = {node: sample.node_of[kind] for node, kind in zip(self._nodes, kinds, strict=True)}
        verdicts = []
        for position, (node, twin) in enumerate(twins.items()):
            if (cell := sample.row.nodes.get(twin)) is not None:
                verdicts.append((node, position, cell.state, cell.reasons))
        return _Template(sample.row.state, verdicts, [_on_twins(problem, twins) for problem in sample.row.findings], sample.row.rank)


def _finding_for(problem: Finding, wwid: str, nodes: Mapping[str, EffectiveCell]) -> Finding:
    """Return another LUN's finding with the names of this LUN."""
    arguments = []
    for node, placeholder, value in problem.arguments:
        arguments.append((node, placeholder, lun_arguments(wwid, nodes[node]).get(placeholder, value)))
    return problem._replace(ids=(wwid,), arguments=tuple(arguments))


def _on_twins(problem: Finding, twins: Mapping[str, str]) -> Finding:
    affected = set(problem.nodes)
    nodes = sorted([node for node, twin in twins.items() if twin in affected])
    arguments = [(node, name, value) for node in nodes for owner, name, value in problem.arguments if owner == twins[node]]
    return problem._replace(nodes=tuple(nodes), arguments=tuple(arguments))


def _is_one_disk(inventories: Collection[Inventory]) -> bool:
    """Return whether comparing the nodes' disks cannot find anything. That is usually because each property has at most one value."""
    claims: set[tuple[str, object]] = set()
    for inventory in inventories:
        if inventory.accepted_size:
            return False
        claims.update(inventory.disk)
    values = dict(claims)
    if len(claims) == len(values):
        return True
    only_serials_differ = all(values[name] == value for name, value in claims if name != "serial")
    all_name_the_array = all({"vendor", "product"} <= dict(inventory.disk).keys() for inventory in inventories)
    return only_serials_differ and all_name_the_array and has_serial_per_controller([str(values["vendor"])], [str(values["product"])])
