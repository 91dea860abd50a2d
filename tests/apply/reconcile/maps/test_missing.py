"""Applies on a simulated multipathd, while a LUN must not get its map."""

import pytest

from apply.cells.apply_outcome import ApplyState
from apply.config.model import Lun
from apply.volumes.names.model import Obstacle

pytestmark = pytest.mark.anyio

A = "360014050000000000000000000000001"
B = A[:-1] + "2"
UNSEEN = A[:-1] + "3"
LUNS = (Lun(A, alias="a"), Lun(B, alias="b"), Lun(UNSEEN, alias="c"))
OBSTACLE = Obstacle("it would do harm", "Remove the cause")


@pytest.fixture
async def host(old_host):
    """Yield a running host that sees two LUNs, and has no map."""
    old_host.write("10-local.conf", 'defaults {\n\tfind_multipaths "strict"\n}\n')
    old_host.visible(A, B)
    async with old_host.running():
        yield old_host


async def test_only_the_map_with_an_obstacle_waits(host):
    host.map_obstacles = {A: OBSTACLE, UNSEEN: OBSTACLE}
    preview = await host.preview(*LUNS)
    assert (preview.made, preview.append, [error.wwid for error in preview.deferred]) == ((B,), (B, UNSEEN), [A])
    for force, reconfigures in ((False, 1), (False, 0), (True, 0)):
        outcome = await host.converge(*LUNS, force=force)
        [error] = outcome.errors
        assert (outcome.state, error.code, error.wwid) == (ApplyState.FAILED, "wwid-create-failed", A)
        assert OBSTACLE.reason in error.message and error.hint.startswith(OBSTACLE.step)
        assert (await host.names(), host.active, host.reconfigures) == ({B: "b"}, [B, UNSEEN], reconfigures)
    host.map_obstacles = {}
    assert (await host.converge(*LUNS)).state is ApplyState.IN_SYNC
    assert await host.names() == {A: "a", B: "b"}


async def test_an_existing_map_is_not_deferred_and_a_removed_one_is_not_added(host):
    await host.converge(*LUNS)
    host.map_obstacles = {A: OBSTACLE}
    assert (await host.converge(*LUNS, force=True)).state is ApplyState.IN_SYNC
    await host.client.ask("del map a")
    [error] = (await host.converge(*LUNS, force=True)).errors
    assert OBSTACLE.reason in error.message and await host.names() == {B: "b"}
