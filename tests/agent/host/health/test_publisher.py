"""The activity that an agent reports between two polls."""

from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from agent.host.health.publisher import HealthPublisher
from apply.cells.activity import ACTIVITY_CELL, Activity, read_activity
from store.health.cells import NODE_FACTS, Cell


def test_a_snapshot_is_reported_with_the_last_poll_and_not_before_the_first():
    reports = []
    engine = SimpleNamespace(snapshot_progress=(1, 9))
    publisher = HealthPublisher(SimpleNamespace(engine=engine, observe=reports.append))
    facts = Cell(NODE_FACTS, "node", "healthy")
    publisher.follow_snapshot()
    publisher.publish([facts])
    publisher.follow_snapshot()
    engine.snapshot_progress = (0, 0)
    publisher.follow_snapshot()
    assert [(polled, read_activity(added)) for polled, added in reports] == [(facts, "receiving-snapshot"), (facts, "running")]


@pytest.mark.parametrize("activity", Activity)
def test_the_golden_cells_are_read(activity):
    stored = (Path(__file__).parents[3] / f"data/golden/activity-1/{activity}.cell").read_bytes()
    cell = msgspec.msgpack.decode(stored, type=Cell)
    assert (cell.key, read_activity(cell)) == (ACTIVITY_CELL, activity)
