"""The host of these tests."""

import pytest

from tests.apply.reconcile.harms.outage_host import OutageHost


@pytest.fixture
def stopped_host(tmp_path):
    return OutageHost(tmp_path / "h")


@pytest.fixture
async def host(stopped_host):
    async with stopped_host.running():
        yield stopped_host
