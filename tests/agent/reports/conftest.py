"""A fixture with three nodes on a healthy SAN."""

from typing import Any

import pytest

from tests.agent.reports.reported_san import NODES, San, ports


@pytest.fixture
async def san(memory_cluster: Any) -> San:
    san = San(memory_cluster(*NODES))
    await san.report(ports())
    return san
