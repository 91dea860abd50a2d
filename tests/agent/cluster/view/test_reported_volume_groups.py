"""Inference of the nodes that need a LUN from the volume groups that nodes report."""

from typing import Any

import pytest

from agent.cluster.view.reported_storages import ReportedVolumeGroups
from agent.host.desired_state import retained_wwids
from store.health.cells import MULTIPATH_MAP, STORAGE_GROUPS, Cell
from tests.support.stand_ins import submit_edit
from tests.support.waiting import until

pytestmark = pytest.mark.anyio

A, B = "3624a9370e92ace0b12e941bf000cb4d5", "3600a098038314353763f505349676e35"


def groups_cell(groups: Any) -> Cell:
    return Cell(STORAGE_GROUPS, "groups", "healthy", (), {"groups": groups})


async def report_and_wait(cluster: Any, name: str, at: str, *cells: Cell) -> None:
    """Let one node report its health, and wait until another one has it."""
    cluster[name].runner.observe(cells)
    wanted = {cell.key for cell in cells}

    def arrived() -> bool:
        cluster[name].tick()
        stream = cluster[at].engine.health.streams.get(name)
        return stream is not None and {cell.key for cell in stream.cells() if cell.state != "absent"} == wanted

    await until(f"{at} has the report of {name}", arrived)


async def test_a_group_reported_by_another_node_determines_the_expected_nodes_of_its_lun(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    node = cluster["n1"]
    await submit_edit(node.runner, {f"wwid/{A}": {}, "storage/vm": {"type": "lvm", "vgname": "vg", "nodes": "n1"}})
    assert node.view.config.expected[A].source == "none"
    row = node.view.matrix.rows(MULTIPATH_MAP)[A]
    assert row.nodes == {}
    await report_and_wait(cluster, "n2", "n1", groups_cell({A: ["vg"], B: ["other"]}))
    await until("it is inferred", lambda: node.view.config.expected[A].source == "inferred")
    found = node.view.config.expected[A]
    assert found.nodes == {"n1"} and [(c.storage, c.type, c.via) for c in found.consumers] == [("vm", "lvm", "")]
    assert node.view.matrix.rows(MULTIPATH_MAP)[A].nodes.keys() == {"n1"}
    assert retained_wwids(node.view.config) == {A: "the storage vm uses it"}, "the WWID stays in the allow-list"
    await report_and_wait(cluster, "n2", "n1", Cell("x", "x", "healthy"))
    await until("it is gone again", lambda: node.view.config.expected[A].source == "none")


async def test_only_a_different_report_is_a_change(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    streams, groups = cluster["n1"].engine.health.streams, ReportedVolumeGroups()
    assert not groups.update(streams) and groups.groups == {}
    await report_and_wait(cluster, "n2", "n1", groups_cell({A: ["vg"]}))
    assert groups.update(streams) and groups.groups == {A: {"vg"}}
    assert not groups.update(streams)
    cluster["n1"].runner.observe([groups_cell({A: ["vg", "vg"]})])
    assert not groups.update(streams), "another node reports the same groups"
    cluster["n1"].runner.observe([groups_cell({A: ["more"]})])
    assert groups.update(streams) and groups.groups == {A: {"vg", "more"}}


@pytest.mark.parametrize("garbage", [None, 5, "x", ["vg"], {A: 5}, {A: "vg"}, {A: [5, None]}, {A: {"vg": 1}}])
async def test_a_malformed_report_is_ignored(memory_cluster: Any, garbage: Any) -> None:
    cluster, groups = memory_cluster("n1", "n2"), ReportedVolumeGroups()
    await report_and_wait(cluster, "n2", "n1", groups_cell(garbage))
    groups.update(cluster["n1"].engine.health.streams)
    assert not any(groups.groups.values())
