"""The order of events at shutdown: the stop event comes last."""

import asyncio
from pathlib import Path

import pytest

from agent.base.statedir.bootstrap import init_cluster
from agent.main import open_agent
from tests.support.nodes import make_settings
from tests.support.stand_ins import submit_edit


@pytest.mark.anyio
async def test_a_pending_edit_does_not_make_an_orderly_stop_look_like_a_crash(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)
    await asyncio.to_thread(init_cluster, settings, "n1", "san")
    async with open_agent(settings) as agent:
        writing = asyncio.create_task(submit_edit(agent.node.runner, {"defaults": {"polling-interval": "7"}}))
        await asyncio.sleep(0)
    await writing
    async with open_agent(settings) as agent:
        events = (await agent.node.events.read(0, 100)).events
    kinds = [event.kind for event in events]
    assert "edit" in kinds and kinds[-2:] == ["agent-stopped", "agent-started"]
    assert events[-1].cursor == len(events)
