"""The format of a node's maps does not show in the view."""

from typing import Any

import pytest

from apply.cells.map_reports import UNREADABLE_MAPS_NOTE, MapWriter
from store.codes.maps import NOT_REPORTED
from store.health.cells import MULTIPATH_LUNS, MULTIPATH_MAP, Cell
from store.health.streams import Truncation, truncate_cell
from tests.agent.cluster.events.recorder import EventRecorder
from tests.support.node_facts import node_facts_cell

pytestmark = pytest.mark.anyio
MAP = Cell(MULTIPATH_MAP, "360001", "degraded", ("path-lost",), {"missing_paths": ["a"], "baseline": ["a", "b"]})
FACTS = node_facts_cell(daemon="running")


async def test_a_change_of_format_causes_no_event_and_no_finding(memory_cluster: Any) -> None:
    node, cells = memory_cluster("n1")["n1"], [MAP, FACTS]
    node.runner.observe(cells)
    recorder, findings, san = EventRecorder(node), node.status()["findings"], node.view.san()
    with_note = node_facts_cell(daemon="running", notes=[UNREADABLE_MAPS_NOTE])
    with_placeholder = [*MapWriter().write([MAP, with_note]), Cell(MULTIPATH_MAP, MAP.id, "pending", (NOT_REPORTED,))]
    for report in (MapWriter().write(cells), with_placeholder, cells):
        node.runner.observe(report)
        assert recorder.new_events() == [] and node.status()["findings"] == findings and node.view.san() is san


async def test_an_unreadable_page_is_an_error_and_a_gap_in_the_san(memory_cluster: Any) -> None:
    node, cells = memory_cluster("n1")["n1"], MapWriter().write([Cell(MULTIPATH_MAP, "360001", "healthy"), FACTS])
    node.runner.observe(cells)
    gaps = node.view.san().nodes["n1"].gaps
    assert node.status()["cluster_state"] == "healthy"
    node.runner.observe([truncate_cell(cell, Truncation.LISTS) if cell.kind == MULTIPATH_LUNS else cell for cell in cells])
    assert node.status()["cluster_state"] == "degraded" and len(node.view.san().nodes["n1"].gaps) == len(gaps) + 1
    assert node.view.node_facts("n1").omits_maps
