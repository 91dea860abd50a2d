"""Applies on a simulated multipathd, while a LUN must not get its map."""

from dataclasses import replace

import pytest

from apply.cells.apply_outcome import ApplyState
from apply.config.model import Lun
from apply.files.find_multipaths import FindMultipaths
from apply.volumes.names.model import Blocker

pytestmark = pytest.mark.anyio

A = "360014050000000000000000000000001"
B = A[:-1] + "2"
UNSEEN = A[:-1] + "3"
LUNS = (Lun(A, alias="a"), Lun(B, alias="b"), Lun(UNSEEN, alias="c"))
OBSTACLE = Blocker("it would do harm", "Remove the cause")


@pytest.fixture
async def host(old_host):
    """Yield a running host that sees two LUNs, and has no map."""
    old_host.write("10-local.conf", 'defaults {\n\tfind_multipaths "strict"\n}\n')
    old_host.visible(A, B)
    async with old_host.running():
        yield old_host


async def test_only_the_map_with_an_obstacle_waits(host):
    host.opened = {A: OBSTACLE, UNSEEN: OBSTACLE}
    preview = await host.preview(*LUNS)
    assert (preview.made, preview.append, [error.wwid for error in preview.deferred]) == ((B,), (B, UNSEEN), [A])
    for force, reconfigures in ((False, 1), (False, 0), (True, 0)):
        outcome = await host.converge(*LUNS, force=force)
        [error] = outcome.errors
        assert (outcome.state, error.code, error.wwid) == (ApplyState.FAILED, "wwid-create-failed", A)
        assert OBSTACLE.reason in error.message and error.hint.startswith(OBSTACLE.step)
        assert (await host.names(), host.active, host.reconfigures) == ({B: "b"}, [B, UNSEEN], reconfigures)
    host.opened = {}
    assert (await host.converge(*LUNS)).state is ApplyState.IN_SYNC
    assert await host.names() == {A: "a", B: "b"}


async def test_an_existing_map_is_not_deferred_and_a_removed_one_is_not_added(host):
    await host.converge(*LUNS)
    host.opened = {A: OBSTACLE}
    assert (await host.converge(*LUNS, force=True)).state is ApplyState.IN_SYNC
    await host.client.ask("del map a")
    [error] = (await host.converge(*LUNS, force=True)).errors
    assert OBSTACLE.reason in error.message and await host.names() == {B: "b"}


async def test_a_reconfigure_creates_no_map_beside_an_open_path(host):
    host.opened = {A: OBSTACLE}
    await host.converge(*LUNS)
    assert await host.names() == {B: "b"}
    host.opened = {}
    await host.converge(*LUNS)

    await host.client.ask("del map a")
    host.opened = {A: OBSTACLE}
    await host.converge(*LUNS)
    assert A in host.active and host.reconfigures == 0
    changed = (LUNS[0], Lun(B, alias="new"), LUNS[2])
    assert (await host.preview(*changed)).made == ()
    for reconfigures in (1, 0):
        [error] = (await host.converge(*changed)).errors
        assert OBSTACLE.reason in error.message and (await host.names(), host.reconfigures) == ({B: "new"}, reconfigures)
    host.opened = {}
    assert (await host.converge(*changed)).state is ApplyState.IN_SYNC
    assert await host.names() == {A: "a", B: "new"}


@pytest.mark.parametrize("cause", ["unmanaged line", "boot entry", "host decides"])
async def test_an_open_path_removes_no_line_that_the_host_owns_or_needs(host, cause):
    if cause == "unmanaged line":
        host.paths.wwids.write_text(f"/{A}/\n")
    await host.converge(*LUNS)
    await host.client.ask("del map a")
    host.opened = {A: OBSTACLE}
    host.used[A] = "listed in fstab" if cause == "boot entry" else ""
    desired = replace(host.desired(*LUNS[:2]), find_multipaths=FindMultipaths(pinned=cause != "host decides"))
    assert (await host.agent().converge(desired)).state is ApplyState.IN_SYNC
    assert A in host.active
