"""The repairs that follow from the maps before and after a `reconfigure`, on a fake daemon."""

from dataclasses import replace

import pytest

from apply.config.model import Lun
from apply.host.path_facts import NoFacts
from apply.reconcile.maps.repair import MapRepairer
from apply.reconcile.plan import Mode
from store.errors import UnavailableError
from tests.apply.reconcile.maps.fake_daemon import QUEUES, FakeDaemon, make_map, make_snapshot
from tests.apply.reconcile.planning import observed, planned
from tests.apply.reconcile.restartable_host import A, desired

pytestmark = pytest.mark.anyio

ROUND_ROBIN = 'defaults {\npath_selector "round-robin 0"\n}\n'
ENDED = [("end queueing", "db")]


def repairer_of(daemon):
    return MapRepairer(daemon, daemon.records, NoFacts(), daemon.guard)


def plan_for(daemon, **settings):
    return planned(desired(Lun(A, "db"), **settings), observed(), live=daemon.live)


async def reconfigure(daemon, result, **settings):
    """Return the repairer after an apply whose `reconfigure` has this result."""
    repairer = repairer_of(daemon)
    plan = plan_for(daemon, **settings)
    await repairer.record_tables(plan)
    daemon.live = result
    daemon.reconfigure_sent = True
    await repairer.repair(plan)
    return repairer


@pytest.mark.parametrize(("mode", "commands"), [(Mode.FORCED, ENDED), (Mode.NORMAL, [])])
async def test_without_a_reconfigure_only_a_forced_apply_ends_stale_queueing(mode, commands):
    daemon = FakeDaemon(make_snapshot(make_map(features=QUEUES)))
    await repairer_of(daemon).repair(replace(plan_for(daemon), mode=mode))
    assert daemon.commands == commands


async def test_a_snapshot_from_before_the_last_reconfigure_does_not_show_that_a_map_is_unharmed():
    daemon = FakeDaemon(make_snapshot(make_map()))
    daemon.last = make_snapshot(make_map(), config="defaults {\npolling_interval 7\n}\n")
    await reconfigure(daemon, make_snapshot(make_map(features=QUEUES)))
    assert daemon.commands == ENDED


async def test_a_table_that_was_recorded_before_a_crash_is_restored():
    daemon = FakeDaemon(make_snapshot(make_map("ab", failed="b")))
    await repairer_of(daemon).record_tables(plan_for(daemon))
    daemon.live = make_snapshot(make_map("a", "b"))
    await repairer_of(daemon).repair(plan_for(daemon))
    assert daemon.commands == [("reload", "db")]


@pytest.mark.parametrize(("overrides", "is_reported"), [("overrides {\npath_grouping_policy failover\n}\n", False), ("", True)])
async def test_groups_that_a_reload_does_not_restore_are_accepted_after_a_change_of_the_overrides(overrides, is_reported):
    daemon = FakeDaemon(make_snapshot(make_map("ab", failed="b")))
    repairer = await reconfigure(daemon, make_snapshot(make_map("a", "b")), overrides=overrides)
    _, differing = await repairer.repair(plan_for(daemon, overrides=overrides))
    assert (daemon.commands, A in differing) == ([("reload", "db")], is_reported)


@pytest.mark.parametrize(("release", "commands"), [((0, 9, 4), [("reload", "db")]), ((0, 9, 5), [])])
async def test_a_renamed_map_is_reloaded_only_on_an_old_release(release, commands):
    daemon = FakeDaemon(make_snapshot(make_map(name="old")))
    daemon.release = release
    await reconfigure(daemon, make_snapshot(make_map()))
    assert daemon.commands == commands


async def test_a_selector_that_the_kernel_rejects_is_an_error_while_the_map_is_known_to_exist():
    daemon = FakeDaemon(make_snapshot(make_map(name="old")))
    daemon.accepts_reloads = False
    repairer = await reconfigure(daemon, make_snapshot(make_map(), config=ROUND_ROBIN))
    assert [(error.code, error.wwid) for error in repairer.rejected_selectors()] == [("reconfigure-failed", A)]
    for last in (make_snapshot(config=ROUND_ROBIN), None):
        daemon.last = last
        assert repairer.rejected_selectors() == []


async def test_a_selector_is_not_rejected_while_the_reload_waits_for_a_path():
    daemon = FakeDaemon(make_snapshot(make_map(name="old")))
    repairer = await reconfigure(daemon, make_snapshot(make_map(failed="ab"), config=ROUND_ROBIN))
    assert (repairer.awaiting_paths, repairer.rejected_selectors()) == ({A}, [])


async def test_healthy_maps_need_no_write_to_the_database(monkeypatch):
    async def fail(*_):
        raise UnavailableError("the disk is full", code="write-failed")

    daemon = FakeDaemon(make_snapshot(make_map()))
    monkeypatch.setattr(daemon.records, "change", fail)
    await repairer_of(daemon).record_tables(plan_for(daemon))
