"""A fixture with two nodes and two LUNs, for the plans of tasks."""

from typing import Any

import pytest

from store.replica.feature_level import LEVEL_KEY, TASKS_LEVEL, level_value
from tests.agent.features.tasks.planning import A, B, Site


@pytest.fixture
async def site(memory_cluster: Any) -> Site:
    site = Site(memory_cluster("n1", "n2"))
    await site.writer.record({LEVEL_KEY: level_value(TASKS_LEVEL)})
    await site.configure({f"wwid/{A}": {"alias": "pool"}, f"wwid/{B}": {}})
    return site
