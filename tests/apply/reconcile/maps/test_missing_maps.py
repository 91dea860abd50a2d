"""The last checks before `add map`, on a fake daemon."""

import pytest

from apply.reconcile.maps.missing import MissingMaps
from apply.volumes.names.model import Blocker
from tests.apply.reconcile.maps.fake_daemon import FakeDaemon, make_map, make_snapshot
from tests.apply.reconcile.restartable_host import A

pytestmark = pytest.mark.anyio


@pytest.fixture
def daemon():
    return FakeDaemon(make_snapshot())


async def create(daemon, use="", obstacles=()):
    """Return the commands that are sent, and the WWIDs of the skipped LUNs."""

    async def direct_use(devices):
        return use

    async def check(disks):
        return dict(obstacles)

    requested, skipped = await MissingMaps(daemon, daemon.guard, direct_use, [check], "n1").create([A])
    assert requested == bool(daemon.commands)
    return daemon.commands, list(skipped)


async def test_a_lun_with_free_paths_gets_its_map(daemon):
    assert await create(daemon) == ([("add", A)], [])


@pytest.mark.parametrize("live", [make_snapshot(make_map()), make_snapshot(wwids=())], ids=["has a map", "has no path"])
async def test_a_lun_that_has_changed_since_the_last_snapshot_is_left_alone(daemon, live):
    daemon.live = live
    assert await create(daemon) == ([], [])


async def test_a_deferred_lun_is_skipped(daemon):
    assert await create(daemon, obstacles={A: Blocker("it would do harm", "Remove the cause")}) == ([], [A])


async def test_a_lun_whose_path_is_used_directly_is_skipped(daemon):
    assert await create(daemon, use="sdb is mounted on /srv") == ([], [A])


async def test_a_lun_with_a_stale_path_is_skipped(daemon):
    daemon.stale.add(A)
    assert await create(daemon) == ([], [A])
