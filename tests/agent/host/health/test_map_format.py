"""The format of a node's maps follows the cluster's level and the oldest member, and does not show in the view."""

from typing import Any

import pytest

from agent.host.health.map_format import MapFormat
from apply.cells.map_reports import MapWriter, placeholder
from store.health.cells import MULTIPATH_LUNS, MULTIPATH_MAP, Cell
from store.health.streams import Truncation, truncate_cell
from store.replica.feature_level import GROUPED_MAPS_LEVEL, LEVEL_KEY, MAP_PLACEHOLDERS_LEVEL, level_value
from tests.agent.cluster.events.recorder import EventRecorder
from tests.support.node_facts import node_facts_cell
from tests.support.waiting import until

pytestmark = pytest.mark.anyio
MAP = Cell(MULTIPATH_MAP, "360001", "degraded", ("path-lost",), {"missing_paths": ["a"], "baseline": ["a", "b"]})


def facts(level: int = MAP_PLACEHOLDERS_LEVEL) -> Cell:
    return node_facts_cell(daemon="running", level=level)


def plain_maps(encoder: MapFormat) -> list[Cell]:
    return [cell for cell in encoder.encode([MAP]) if cell.kind == MULTIPATH_MAP]


async def test_maps_are_grouped_only_while_all_members_can_read_them(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    n1, n2 = cluster["n1"], cluster["n2"]
    encoder = MapFormat(n1.engine, n1.view)

    async def peer_reports(*cells: Cell) -> None:
        n2.runner.observe(cells)
        await until("n1 has the report", lambda: n2.tick() or n1.view.node_facts("n2") == n2.view.node_facts("n2"))

    await n1.runner.submit({LEVEL_KEY: level_value(GROUPED_MAPS_LEVEL - 1)})
    assert MAP in encoder.encode([MAP])
    await n1.runner.submit({LEVEL_KEY: level_value(GROUPED_MAPS_LEVEL)})
    assert encoder.encode([MAP]) == [MAP], "an older agent would not miss a LUN that is not expected"
    await n1.runner.submit({LEVEL_KEY: level_value(MAP_PLACEHOLDERS_LEVEL)})
    assert plain_maps(encoder) == [placeholder(MAP.id)] and not encoder.is_outdated(["n2"])
    await peer_reports(facts(GROUPED_MAPS_LEVEL))
    assert encoder.is_outdated(["n2"]) and plain_maps(encoder) == [MAP]
    await n1.runner.submit({f"wwid/{MAP.id}": {}, "storage/san": {"type": "multipath"}})
    assert plain_maps(encoder) == [] and not encoder.is_outdated(["n2"])
    await peer_reports(facts(GROUPED_MAPS_LEVEL - 1))
    assert encoder.is_outdated(["n2"]) and encoder.encode([MAP, facts()]) == [MAP, facts()] and not encoder.is_outdated(["n2"])
    await peer_reports()
    assert MAP in encoder.encode([MAP]), "the older agent is restarting"
    await peer_reports(facts())
    assert plain_maps(encoder) == []


async def test_a_change_of_format_causes_no_event_and_no_finding(memory_cluster: Any) -> None:
    node, cells = memory_cluster("n1")["n1"], [MAP, facts()]
    node.runner.observe(cells)
    recorder, findings, san = EventRecorder(node), node.status()["findings"], node.view.san()
    for report in (MapWriter().write(cells), [*MapWriter().write(cells), placeholder(MAP.id)], cells):
        node.runner.observe(report)
        assert recorder.new_events() == [] and node.status()["findings"] == findings and node.view.san() is san


async def test_an_unreadable_page_is_an_error_and_a_gap_in_the_san(memory_cluster: Any) -> None:
    node, cells = memory_cluster("n1")["n1"], MapWriter().write([Cell(MULTIPATH_MAP, "360001", "healthy"), facts()])
    node.runner.observe(cells)
    gaps = node.view.san().nodes["n1"].gaps
    assert node.status()["cluster_state"] == "healthy"
    node.runner.observe([truncate_cell(cell, Truncation.LISTS) if cell.kind == MULTIPATH_LUNS else cell for cell in cells])
    assert node.status()["cluster_state"] == "degraded" and len(node.view.san().nodes["n1"].gaps) == len(gaps) + 1
