"""Readers that visit one row of each layout must get the same results as from rows that share no layout."""

from random import Random

import msgspec
from hypothesis import given
from hypothesis import strategies as st

from agent.cluster.diagnosis.impact.collect import impact_json, no_storages
from agent.cluster.diagnosis.outages import Outages
from agent.cluster.diagnosis.rows.builder import diagnosed_rows
from agent.cluster.diagnosis.rows.layouts import layout_of
from agent.cluster.diagnosis.rows.map_classes import MapRowBuilder
from agent.cluster.diagnosis.symptoms import Blame, explain_rows
from agent.cluster.events.cell_changes import group_cell_changes
from agent.cluster.view.matrix.shared_json import CellGroups
from agent.cluster.view.matrix.state_since import RowStateTimes
from apply.cells.node_maps import NodeMaps
from apply.cells.situations import split_cell
from store.health.cells import MULTIPATH_MAP, Cell
from store.health.matrix import Expectation, Freshness, RowInputs
from tests.agent.cluster.view.random_maps import NODES, WWIDS, RandomMaps

EXPECTATIONS = dict.fromkeys(WWIDS, Expectation(frozenset(NODES), wanted=True))


def blame(_node, path):
    return Blame(cause=path[:14], sick_cause="sick", flapping_cause="flapping")


def read_history(history):
    """Return what the readers make of each set of rows, and of its differences from the previous one."""
    results, before, times = [], {}, RowStateTimes()
    for now, rows in enumerate(history):
        groups, by_id = CellGroups(), {row.id: row for row in rows}
        for row in rows:
            times.update(before.get(row.id), row, now)
        explained = explain_rows({MULTIPATH_MAP: by_id}, blame, blame)
        results += [
            sorted(group_cell_changes({(row.kind, row.id): (before.get(row.id), row) for row in rows})),
            [times.get((row.kind, row.id)) for row in rows],
            ([groups.add(row) for row in rows], groups.groups, groups.cells),
            (explained, Outages(explained=explained).locations),
            impact_json(rows, no_storages),
        ]
        before = by_id
    return results


@given(st.integers(0, 2**32))
def test_sharing_a_layout_changes_no_result(seed):
    rng = Random(seed)
    cluster, shared, plain = RandomMaps(rng), [], []
    for wall in (1.0, 2.0, 3.0, 4.0):
        cluster.change_alike(wall)
        cells = {node: {wwid: split_cell(cell) for wwid, cell in column.items()} for node, column in cluster.cells.items()}
        inputs = RowInputs(cells, {node: Freshness.FRESH if rng.random() < 0.8 else Freshness.OFFLINE for node in NODES})
        shared.append(MapRowBuilder(inputs, {node: NodeMaps(column) for node, column in cells.items()}, EXPECTATIONS).rows(WWIDS))
        plain.append(diagnosed_rows(MULTIPATH_MAP, inputs, EXPECTATIONS))
    assert shared == plain
    assert read_history(shared) == read_history(plain)


def test_only_luns_with_the_same_situation_on_each_node_share_a_layout():
    def cell(wwid, failed_path):
        return split_cell(Cell(MULTIPATH_MAP, wwid, "degraded", (), {"alias": wwid, "path_list": [{"id": failed_path, "class": "failed"}]}))

    maps = {"n1": NodeMaps({"a": cell("a", "x"), "b": cell("b", "x"), "c": cell("c", "y")})}
    a, b, c = MapRowBuilder(RowInputs({}, {"n1": Freshness.FRESH}), maps, {}).rows("abc")
    assert layout_of(a) is layout_of(b)
    assert layout_of(a) is not layout_of(c)
    assert layout_of(msgspec.structs.replace(b, nodes=b.nodes | c.nodes)) is not layout_of(a)
