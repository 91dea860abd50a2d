"""The steps that a benchmark requests from its agent."""

import asyncio
from unittest.mock import Mock

import pytest

from scripts.benchmarks.support.stepped_agent import Steps


@pytest.mark.anyio
async def test_a_step_during_the_first_poll_leaves_no_loop_waiting():
    node = Mock()
    node.runner.engine.health.streams = {node.identity.name: Mock()}
    state = node.host._state
    state.poll, state.polled = asyncio.Event(), asyncio.Event()
    apply_loop = asyncio.create_task(state.polled.wait())

    step = asyncio.create_task(Steps(node).poll(None))
    await state.poll.wait()
    state.polled.set()
    await step

    assert apply_loop.done()
