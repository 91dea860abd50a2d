"""A fixture that starts in-memory nodes with their task loops."""

from collections.abc import AsyncIterator
from typing import Any

import pytest

from agent.host.tasks import loop
from store.replica.feature_level import LEVEL_KEY, TASKS_LEVEL, level_value
from tests.agent.host.tasks.harness import StartCluster, TaskAgent
from tests.support.waiting import until


@pytest.fixture
async def cluster(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[StartCluster]:
    monkeypatch.setattr(loop, "MIN_RETRY_SECONDS", 0.01)
    monkeypatch.setattr(loop, "PENDING_SECONDS", 0.01)
    agents: list[TaskAgent] = []

    async def start(*names: str, level: int = TASKS_LEVEL) -> list[TaskAgent]:
        nodes = memory_cluster(*names)
        await nodes.converged()
        await nodes[names[0]].writer.record({LEVEL_KEY: level_value(level)})
        await nodes.converged()
        agents.extend(TaskAgent(nodes[name]) for name in names)
        for agent in agents:
            await agent.start()
        await until("all reports are fresh", lambda: all(agent.node.view.fresh_nodes() == list(names) for agent in agents), 30)
        return agents

    yield start
    for agent in agents:
        await agent.stop()
