"""The order of the steps of a teardown."""

import pytest

from apply.config.model import Lun
from tests.apply.reconcile.restartable_host import A, RestartableHost, desired

pytestmark = pytest.mark.anyio


async def test_a_teardown_removes_lines_and_files_with_one_reconfigure(tmp_path):
    host = RestartableHost(tmp_path / "h")
    host.visible(A)
    async with host.running():
        await host.converge(desired(Lun(A, "data")))
        outcome = await host.converge(desired(digest="d2"))
    assert (outcome.removed, host.active, host.files(), host.reconfigures) == ((A,), [], {}, 1)
