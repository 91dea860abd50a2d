"""The steps of the guard around `reconfigure`, on a fake daemon."""

from dataclasses import replace

import pytest

from apply.multipathd.map_states import PathState
from apply.reconcile.maps.reconfigure_guard import RECONFIGURE_KIND, RESUME_SECONDS
from tests.apply.reconcile.maps.fake_daemon import QUEUES, SIZE, FakeDaemon, make_map, make_snapshot
from tests.apply.reconcile.planning import observed, planned
from tests.apply.reconcile.restartable_host import A, B, desired

pytestmark = pytest.mark.anyio

PLAN = planned(desired(polling_interval="5"), observed())
DISABLED = [("disable queueing", "db")]


def with_queueing(queueing, setting="queue"):
    mpath = make_map(queueing=queueing, features="0" if queueing == "off" else QUEUES)
    return make_snapshot(mpath, config=f"defaults {{\nno_path_retry {setting}\n}}\n")


async def begin(daemon, plan=PLAN):
    await daemon.guard.before(plan, await daemon.guard.prepare(plan))


async def finish(daemon):
    return [note.code for note in await daemon.guard.finish(PLAN)]


async def test_side_effects_are_reported_once_and_only_after_the_daemon_is_idle():
    daemon = FakeDaemon(with_queueing("on"))
    await begin(daemon)
    daemon.live = with_queueing("5 chk", "5")
    assert await finish(daemon) == []
    await daemon.guard.after()
    assert await finish(daemon) == ["map-harmed"]
    assert await finish(daemon) == []


async def test_an_old_unfinished_reconfigure_does_not_hide_the_side_effects_of_the_next():
    daemon = FakeDaemon(with_queueing("on"))
    await begin(daemon)
    daemon.now += RESUME_SECONDS + 1
    await begin(daemon)
    daemon.live = with_queueing("5 chk", "5")
    await daemon.guard.after()
    assert await finish(daemon) == ["map-harmed"]


@pytest.mark.parametrize(("downtime", "commands"), [(RESUME_SECONDS, DISABLED), (RESUME_SECONDS + 1, [])])
async def test_a_restarted_agent_disables_queueing_again_while_its_record_is_recent(downtime, commands):
    daemon = FakeDaemon(with_queueing("off"))
    await begin(daemon)
    daemon.live = with_queueing("on")
    daemon.now += downtime
    await daemon.new_guard().resume()
    assert (daemon.commands, await daemon.records.load(RECONFIGURE_KIND)) == (commands, {})


@pytest.mark.parametrize(("dead", "commands"), [({A}, DISABLED), (set(), [])])
async def test_only_a_dead_lun_stays_without_queueing_when_its_setting_changes(dead, commands):
    daemon = FakeDaemon(with_queueing("off", "fail"))
    await begin(daemon, planned(replace(PLAN.target, dead=frozenset(dead)), observed()))
    daemon.live = with_queueing("on")
    await daemon.guard.after()
    assert daemon.commands == commands


@pytest.mark.parametrize("dead", [[A], []])
async def test_a_map_whose_paths_all_work_is_checked_for_stale_paths_only_if_its_lun_is_dead(dead):
    daemon = FakeDaemon(make_snapshot(make_map()))
    daemon.stale.add(A)
    assert list(await daemon.guard.maps_with_stale_paths(await daemon.guard.snapshot(), dead)) == dead


async def test_a_map_with_a_failed_path_is_checked_for_stale_paths():
    daemon = FakeDaemon(make_snapshot(make_map(failed="a")))
    daemon.stale.add(A)
    assert list(await daemon.guard.maps_with_stale_paths(await daemon.guard.snapshot())) == [A]


async def test_the_snapshot_includes_the_paths_of_a_map_that_multipathd_has_refused():
    daemon = FakeDaemon(make_snapshot(make_map()))
    daemon.refused = {"sdy": B, "sdz": A}
    listed = PathState(SIZE)
    assert (await daemon.guard.snapshot()).paths == {A: {"sda": listed, "sdb": listed, "sdz": PathState(SIZE, listed=False)}}
