"""The model of shared situations, compared with a plain diagnosis of every row."""

from collections.abc import Mapping
from random import Random
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from agent.cluster.diagnosis.rows import map_classes
from agent.cluster.diagnosis.rows.builder import diagnosed_rows
from agent.cluster.diagnosis.rows.map_classes import MapRowBuilder
from agent.cluster.san.patterns import map_pattern
from agent.cluster.san.ports import path_ends
from agent.cluster.view.matrix.cell_json import cell_json
from apply.cells.map_reports import MapWriter
from apply.cells.multipath_map import no_paths
from apply.cells.node_maps import MapReader, NodeMaps
from apply.cells.situations import split_cell
from store.health.cells import MULTIPATH_MAP, Cell
from store.health.matrix import Expectation, Freshness, Row, RowInputs
from store.health.streams import HealthStream, OwnStream
from tests.agent.cluster.view.random_maps import NODES, WWIDS, RandomMaps


class Reporter:
    """A node's stream with one plain cell per LUN, and the model that a peer reads from its reports in either format."""

    def __init__(self, name: str, *, grouped: bool) -> None:
        self._sent, self._writer = OwnStream(name, bytes(16), 1, lambda _: b"s", 0), MapWriter() if grouped else None
        self._received = HealthStream(name, self._sent.stream.head)
        self.plain = OwnStream(name, bytes(16), 1, lambda _: b"s", 0)
        self._reader = MapReader()

    def report(self, cells: Mapping[str, Cell]) -> NodeMaps:
        self.plain.report(cells.values(), 0)
        self._sent.report(self._writer.write([*cells.values()]) if self._writer else cells.values(), 0)
        self._received.merge(self._sent.stream.delta(self._received.head.content, 0), 0, lambda *_: True)
        return self._reader.read(self._received.entries)


def shown(row: Row) -> object:
    return row.id, row.state, row.findings, row.rank, {node: cell_json(cell, 0) for node, cell in row.nodes.items()}


@pytest.mark.slow
@settings(max_examples=2 * settings().max_examples)
@given(st.integers(0, 2**32))
def test_the_model_equals_a_plain_diagnosis_of_every_row(seed: int) -> None:
    rng = Random(seed)
    cluster, reporters = RandomMaps(rng), {node: Reporter(node, grouped=rng.random() < 0.5) for node in NODES}

    def some_nodes(share: float) -> list[str]:
        return [node for node in NODES if rng.random() < share]

    for wall in (1.0, 2.0, 3.0):
        cluster.change(wall)
        maps = {node: reporter.report(cluster.cells[node]) for node, reporter in reporters.items()}
        plain = {node: {cell.id: cell for cell in reporter.plain.stream.cells()} for node, reporter in reporters.items()}
        freshness = dict.fromkeys(NODES, Freshness.FRESH) | dict.fromkeys(some_nodes(0.15), rng.choice(list(Freshness)))
        inputs = RowInputs(plain, freshness, some_nodes(0.2), some_nodes(0.1), some_nodes(0.03))
        wanted = rng.sample([Expectation(frozenset(NODES), True), Expectation(frozenset(NODES[:2]), True), Expectation(), None], 2)
        expectations = {wwid: expectation for wwid in WWIDS if (expectation := rng.choice(wanted))}
        rows = MapRowBuilder(inputs, maps, expectations).rows(WWIDS)
        assert list(map(shown, rows)) == list(map(shown, diagnosed_rows(MULTIPATH_MAP, inputs, expectations)))
        for node in NODES:
            assert {wwid: cell.decoded() for wwid, cell in maps[node].cells.items()} == plain[node]
            assert all(cell.seq == reporters[node].plain.stream.entries[cell.key].seq for cell in maps[node].cells.values())
            for wwids in maps[node].groups.values():
                pattern, cell = map_pattern(maps[node].cells[wwids[0]]), plain[node][wwids[-1]]
                assert pattern == map_pattern(cell)
                assert {path_ends(path["id"]) for path in cell.detail.get("path_list", ())} <= {path[:2] for path in pattern.paths}


def test_paths_that_fail_in_another_order_on_each_node_need_few_diagnoses(monkeypatch: pytest.MonkeyPatch) -> None:
    def cell(node: int, lun: int) -> Cell:
        path = f"iscsi:10.0.0.{node}>10.0.0.99:3260,1,iqn.2001-05.com.example:v{lun}"
        state, cls = ("degraded", "failed") if lun >> node & 1 else ("healthy", "active")
        return Cell(MULTIPATH_MAP, str(lun), state, (), {"serials": [str(lun)], "path_list": [{"id": path, "class": cls}]})

    diagnosed: list[Any] = []
    monkeypatch.setattr(map_classes, "diagnosed_rows", lambda *args, ids: diagnosed.append(ids) or diagnosed_rows(*args, ids=ids))
    maps = {f"n{node}": NodeMaps({str(lun): split_cell(cell(node, lun)) for lun in range(64)}) for node in range(6)}
    rows = MapRowBuilder(RowInputs({}, dict.fromkeys(maps, Freshness.FRESH)), maps, {}).rows(map(str, range(64)))
    assert (len(rows), len(diagnosed), len(maps["n1"].groups)) == (64, 3, 2)


def test_luns_with_the_same_path_counts_but_another_majority_do_not_share_a_diagnosis() -> None:
    def cell(wwid: str, count: int) -> Any:
        paths = no_paths() | {"usable": count, "visible": count, "expected": count, "expected_source": "learned"}
        return split_cell(Cell(MULTIPATH_MAP, wwid, "healthy", (), {"allowed": True, "paths": paths}))

    maps = {node: NodeMaps({"a": cell("a", a), "b": cell("b", b)}) for node, a, b in (("n1", 4, 4), ("n2", 4, 2), ("n3", 2, 2))}
    rows = MapRowBuilder(RowInputs({}, dict.fromkeys(maps, Freshness.FRESH)), maps, {}).rows("ab")
    assert [[problem.nodes for problem in row.findings] for row in rows] == [[("n3",)], []]
