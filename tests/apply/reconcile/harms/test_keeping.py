"""The queueing that a map in use keeps during an outage, and on a node that waits."""

import math
from dataclasses import replace

import pytest

from apply.cells.apply_outcome import ApplyState, outcome_detail
from apply.config.model import Lun
from apply.files.render import MAIN_DROP_IN, QUEUEING_DROP_IN
from apply.multipathd.client import DaemonDown
from apply.reconcile.harms.comparison import RECOVERY_SECONDS
from store.codes.advice import Role
from tests.apply.reconcile.harms.outage_host import DOWN, UP, block, config, device, notes, own_section
from tests.apply.reconcile.restartable_host import A, B, C, Crash, desired

pytestmark = pytest.mark.anyio

QUEUE = config(no_path_retry="queue")
FAIL = config(no_path_retry="fail")


async def in_outage(host, first=QUEUE, wwid=A):
    await host.apply(first)
    host.set_paths(wwid, DOWN)


async def recover(host, wanted, wwid=A):
    host.set_paths(wwid, UP)
    await host.apply(wanted)
    return await host.apply(wanted, later=RECOVERY_SECONDS)


def crash():
    raise Crash


@pytest.mark.parametrize(
    ("first", "second", "kept", "released"),
    [
        (QUEUE, FAIL, "queue", 0),
        (QUEUE, config({"no_path_retry": "2"}, no_path_retry="queue"), "queue", 10),
        (config({"no_path_retry": "60"}, no_path_retry="3"), config(no_path_retry="3"), 300, 15),
        (config(no_path_retry="30", polling_interval="10"), config(no_path_retry="30", polling_interval="7"), 301, 210),
        (config(overrides=device("no_path_retry queue")), config(overrides=device("no_path_retry 2")), "queue", 10),
        (config({"features": "1 queue_if_no_path"}), config(no_path_retry="2"), "queue", 10),
    ],
)
async def test_a_map_without_a_path_keeps_its_time_until_a_path_has_worked_for_a_minute(host, first, second, kept, released):
    await in_outage(host, first)
    preview = await host.reconciler.preview(second)
    outcome = await host.apply(second)
    [note] = notes(outcome)
    assert (outcome.state, outcome.applied, note.wwid, await host.seconds(A)) == (ApplyState.IN_SYNC, second.digest, A, kept)
    assert ([item.message for item in preview.deferred], preview.queueing.content) == ([note.message], host.files()[QUEUEING_DROP_IN])
    assert [step.role for step in note.advice.steps if "multipathd disablequeueing map db" in step.text] == [Role.LOSES_DATA]
    await host.apply(second, later=3600)
    assert host.reconfigures == 0
    host.set_paths(A, ("ready", "faulty"))
    await host.apply(second)
    await host.apply(second, later=RECOVERY_SECONDS - 1)
    assert (await host.seconds(A), host.reconciler.seconds_until_queueing_check) == (kept, 1)
    outcome = await host.apply(second, later=1)
    assert (await host.seconds(A), host.keeps, outcome.notes, outcome.kept_queueing) == (released, False, (), {})


@pytest.mark.parametrize("event", ["the path fails again", "the agent restarts"])
async def test_the_minute_begins_again(host, event):
    await in_outage(host)
    await host.apply(FAIL)
    host.set_paths(A, UP)
    await host.apply(FAIL)
    if event == "the agent restarts":
        host.restart()
    else:
        host.set_paths(A, DOWN)
        await host.apply(FAIL, later=30)
        host.set_paths(A, UP)
    await host.apply(FAIL, later=RECOVERY_SECONDS)
    assert await host.seconds(A) == "queue"


@pytest.mark.parametrize(("states", "blocked"), [(("ghost", "faulty"), ()), (UP, ("sdaa", "sdab"))], ids=["standby", "blocked"])
async def test_a_path_that_carries_no_io_does_not_work(host, states, blocked):
    await host.apply(QUEUE)
    host.set_paths(A, states)
    host.blocked.update(blocked)
    assert (await host.apply(FAIL)).kept_queueing[A].retries == "queue"


async def test_a_map_whose_io_hangs_has_no_working_path(host):
    await host.apply(QUEUE)
    host.is_stalled = True
    await host.apply(FAIL)
    assert await host.seconds(A) == "queue"


@pytest.mark.parametrize("shorter", ["2", "fail"])
async def test_an_outage_that_only_the_reconfigure_shows_brings_the_time_back(host, shorter):
    await host.apply(config(no_path_retry="60"))
    host.hooks["apply.reconfigured"] = lambda: host.set_paths(A, DOWN)
    await host.apply(config(no_path_retry=shorter))
    assert host.reconciler.seconds_until_queueing_check == 0
    for _ in range(2):
        outcome = await host.apply(config(no_path_retry=shorter))
        assert (await host.seconds(A), [note.wwid for note in outcome.notes]) == (300, [A])
    assert host.reconciler.seconds_until_queueing_check == math.inf


async def test_an_outage_after_the_apply_gets_the_new_time(host):
    await host.apply(QUEUE)
    await host.apply(FAIL)
    host.set_paths(A, DOWN)
    assert not (await host.apply(FAIL)).kept_queueing


async def test_a_release_that_must_wait_does_not_begin_the_minute_again(host):
    await in_outage(host)
    await host.apply(FAIL)
    host.write(block("blacklist", 'devnode "^sdba$"'))
    assert (await recover(host, FAIL)).state is ApplyState.PENDING
    host.write("")
    await host.apply(FAIL)
    assert await host.seconds(A) == 0


async def test_only_the_used_map_without_a_path_keeps_a_value(host):
    host.set_paths(C, UP)
    others = (Lun(B), Lun(C, "unused"))
    await in_outage(host, config(no_path_retry="queue", others=others))
    host.set_paths(C, DOWN)
    await host.apply(config(no_path_retry="fail", others=others))
    assert [await host.seconds(wwid) for wwid in (A, B, C)] == ["queue", 0, 0]


@pytest.mark.parametrize("longer", [QUEUE, config(overrides=device('features "1 queue_if_no_path"'))])
async def test_a_longer_time_takes_effect_at_once(host, longer):
    await in_outage(host, config(no_path_retry="12"))
    await host.apply(FAIL)
    outcome = await host.apply(longer)
    assert (await host.seconds(A), host.keeps, notes(outcome)) == ("queue", False, [])


async def test_queueing_that_an_admin_has_disabled_stays_off(host):
    await in_outage(host)
    await host.client.ask("disablequeueing map db")
    await host.apply(config(no_path_retry="12"))
    assert (await host.seconds(A), host.keeps) == (0, False)


async def test_a_map_whose_kept_queueing_was_disabled_is_left_alone_until_its_path_returns(host):
    await in_outage(host)
    await host.apply(config(no_path_retry="12"))
    await host.client.ask("disablequeueing map db")
    await host.apply(config(no_path_retry="12"))
    assert (host.reconfigures, await host.seconds(A)) == (0, 0)


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (block("defaults", "no_path_retry queue"), block("defaults", "no_path_retry 1")),
        (device("no_path_retry queue"), ""),
        (own_section(B, "no_path_retry queue"), own_section(B, "no_path_retry fail")),
        (block("defaults", "no_path_retry queue"), block("defaults", "no_path_retry forever")),
    ],
    ids=["defaults", "a removed device entry", "the LUN's section", "an invalid value"],
)
async def test_an_unmanaged_map_is_protected_from_an_unread_edit_of_the_hosts_own_file(host, first, second):
    host.write(first)
    await in_outage(host, config(), B)
    host.write(second)
    await host.apply(config())
    assert (host.reconfigures, host.keeps) == (0, False), "without a reconfigure, nothing is at risk"
    outcome = await host.apply(config({"failback": "manual"}))
    assert (outcome.state, await host.seconds(B), host.active) == (ApplyState.IN_SYNC, "queue", [A, B])
    await recover(host, config({"failback": "manual"}), B)
    assert not host.keeps


async def test_a_released_map_stops_queueing_if_nothing_sets_a_value(host):
    await in_outage(host, config(overrides=device("no_path_retry 30")), B)
    await host.apply(config())
    assert await host.seconds(B) == 150
    await recover(host, config(), B)
    assert await host.seconds(B) == 0


async def test_a_built_in_value_needs_no_keeping_but_a_line_that_looks_like_one_does(stopped_host):
    host = stopped_host
    host.model = ("3PARdata", "VV")
    host.visible()
    async with host.running():
        await in_outage(host, config())
        await host.apply(config({"failback": "manual"}))
        assert (await host.seconds(A), host.keeps) == (90, False)
        host.write(device("no_path_retry 100", vendor="3PARdata", product="VV"))
        await host.read_files()
        host.write("")
        await host.apply(config())
        assert await host.seconds(A) == 500


async def test_a_feature_that_multipathd_has_turned_into_the_option_is_no_built_in_value(stopped_host):
    host = stopped_host
    host.model = ("PURE", "FlashArray")
    host.visible()
    features = [device(f'features "{words}"', vendor="PURE", product="FlashArray") for words in ("1 queue_if_no_path", "0")]
    async with host.running():
        await in_outage(host, config({"no_path_retry": "2"}))
        host.write("".join(features))
        await host.apply(config())
        assert (await host.seconds(A), host.keeps) == ("queue", False)
        host.write("")
        await host.apply(config(no_path_retry="2"))
        assert await host.seconds(A) == "queue"


async def test_the_apply_waits_if_a_later_file_overrides_the_kept_value(host):
    host.write(own_section(B, "no_path_retry queue"), "zzz.conf")
    await in_outage(host, config(), B)
    host.write(own_section(B, "no_path_retry fail"), "zzz.conf")
    [error] = (await host.apply(QUEUE)).errors
    assert (error.code, error.wwid, host.reconfigures) == ("waiting-io", B, 0) and "zzz.conf" in error.message


async def test_the_reconfigure_that_corrects_a_map_keeps_the_queueing_too(host):
    host.write(block("defaults", "no_path_retry queue"))
    wanted = config({"no_path_retry": "12"})
    await in_outage(host, wanted, B)
    host.write(own_section(A, "no_path_retry 3") + block("defaults", "no_path_retry queue"))
    await host.read_files()
    host.write(block("defaults", "no_path_retry fail"))
    outcome = await host.apply(wanted)
    assert (outcome.state, await host.seconds(A), await host.seconds(B)) == (ApplyState.IN_SYNC, 60, "queue")


async def test_an_outage_that_begins_after_the_plan_is_seen_by_the_last_look(host):
    await host.apply(QUEUE)
    host.hooks["apply.installed"] = lambda: host.set_paths(A, DOWN)
    outcome = await host.apply(FAIL)
    assert (outcome.state, host.reconfigures, await host.seconds(A)) == (ApplyState.IN_SYNC, 1, "queue")


@pytest.mark.parametrize("point", ["apply.install.renamed", "apply.installed", "apply.reconfigured"])
async def test_the_value_is_on_disk_first_and_outlasts_a_crash(host, point):
    await in_outage(host)
    host.hooks[point] = crash
    with pytest.raises(Crash):
        await host.apply(FAIL)
    await host.read_files()
    assert await host.seconds(A) == "queue"
    host.set_paths(A, UP)
    host.restart()
    assert ((await host.apply(FAIL)).state, await host.seconds(A)) == (ApplyState.IN_SYNC, "queue")


async def test_a_rollback_keeps_the_longer_time_of_the_failed_change(host):
    host.set_paths(C, UP)
    await host.apply(config(no_path_retry="2", others=(Lun(C, "other"),)))
    before = host.files()[MAIN_DROP_IN]
    host.hooks["apply.reconfigured"] = lambda: host.set_paths(A, DOWN)
    outcome = await host.apply(config(no_path_retry="queue", others=(Lun(C, "other", options={"path_selector": "unknown 0"}),)))
    assert (outcome.state, host.files()[MAIN_DROP_IN], await host.seconds(A)) == (ApplyState.FAILED, before, "queue")
    assert [note.wwid for note in notes(outcome)] == [A]


async def test_a_flush_on_the_deletion_of_the_last_path_is_kept_off(host):
    await in_outage(host)
    flushing = config(no_path_retry="queue", flush_on_last_del="always")
    kept = (await host.apply(flushing)).kept_queueing[A]
    assert (kept.retries, kept.flush, host.reconciler.last_snapshot.luns[A]["flush_on_last_del"]) == ("", "no", "no")
    await recover(host, flushing)
    assert host.reconciler.last_snapshot.loaded_settings(A)["flush_on_last_del"] == "yes"


async def test_a_flush_that_a_removed_line_may_have_hidden_is_kept_off(host):
    host.write(device("flush_on_last_del no"))
    await host.read_files()
    await in_outage(host)
    host.write("")
    assert (await host.apply(config({"failback": "manual"}, no_path_retry="queue"))).kept_queueing[A].flush == "no"


@pytest.mark.parametrize(("states", "count"), [(DOWN, 1), (UP, 0)])
@pytest.mark.parametrize(("keyword", "first", "second"), [("dev_loss_tmo", "infinity", "30"), ("queue_without_daemon", "yes", "no")])
async def test_a_setting_that_no_lun_can_have_gets_a_note(host, states, count, keyword, first, second):
    await host.apply(config(no_path_retry="queue", **{keyword: first}))
    host.set_paths(A, states)
    outcome = await host.apply(config(no_path_retry="queue", **{keyword: second}))
    assert (outcome.state, host.keeps) == (ApplyState.IN_SYNC, False)
    assert [keyword in note.message for note in notes(outcome, "map-changed")] == [True] * count


async def test_a_teardown_is_unfinished_while_a_map_keeps_a_value(host):
    await in_outage(host, config(overrides=device("no_path_retry queue")), B)
    host.stop_using(A)
    assert ((await host.apply(desired())).state, [*host.files()], await host.seconds(B)) == (
        ApplyState.TEARDOWN,
        [QUEUEING_DROP_IN],
        "queue",
    )
    assert ((await recover(host, desired(), B)).state, host.files()) == (ApplyState.IN_SYNC, {})


async def test_a_file_of_that_name_from_another_hand_is_not_touched(host):
    host.write(own_section(A, "no_path_retry 5"), QUEUEING_DROP_IN)
    assert [error.code for error in (await host.apply(QUEUE)).errors] == ["foreign-or-edited-file"]


@pytest.mark.parametrize("way_on", ["a path returns", "the map is unused", "--allow-removals", "a longer time"])
async def test_the_apply_waits_for_a_map_that_queues_without_a_path_device(host, way_on):
    await host.apply(config({"no_path_retry": "60"}))
    host.set_paths(A, ())
    wanted = config({"no_path_retry": "60"}, polling_interval="2")
    outcome = await host.apply(wanted)
    assert ([(error.code, error.wwid) for error in outcome.errors], host.reconfigures) == ([("waiting-io", A)], 0)
    if way_on == "a path returns":
        host.set_paths(A, DOWN)
    elif way_on == "the map is unused":
        del host.used[A]
    else:
        wanted = config({"no_path_retry": "queue"}) if way_on == "a longer time" else replace(wanted, allows_removals=True)
    outcome = await host.apply(wanted)
    is_forgotten = way_on in ("--allow-removals", "a longer time")
    assert (outcome.applied, any("lacks its settings" in note.message for note in notes(outcome, "map-harmed"))) == (
        wanted.digest,
        is_forgotten,
    )
    assert (await host.apply(QUEUE)).applied == QUEUE.digest, "multipathd has nothing left to forget"


async def test_the_array_of_a_map_without_a_path_device_may_have_any_value(host):
    await host.apply(QUEUE)
    host.set_paths(A, ())
    assert A in (await host.apply(replace(config(no_path_retry="queue", polling_interval="2"), allows_removals=True))).kept_queueing


async def test_a_map_whose_paths_were_deleted_gets_its_settings_back_when_they_return(host):
    await host.apply(config())
    host.set_paths(A, ())
    await host.apply(config(polling_interval="7"))
    await host.apply(config(polling_interval="7"))
    assert host.reconfigures == 0 and A in host.reconciler.awaiting_paths
    host.set_paths(A, UP)
    await host.apply(config(polling_interval="7"))
    assert host.reconfigures == 1 and not host.reconciler.awaiting_paths


@pytest.mark.parametrize("force", [False, True])
async def test_a_used_map_keeps_its_time_on_a_waiting_node_until_an_admin_consents(host, force):
    await host.apply(QUEUE)
    outcome = await host.apply(replace(FAIL, may_remove=False, waits=True), force=force)
    assert (outcome.state, await host.seconds(A), outcome.kept_queueing[A].cause) == (ApplyState.PENDING, "queue", "waiting")
    assert (host.reconciler.withheld[0], host.reconciler.needs_no_consent) == ("shorten the queueing of db", False)
    assert ((await host.apply(FAIL)).state, await host.seconds(A)) == (ApplyState.IN_SYNC, 0)


async def test_a_waiting_node_needs_consent_as_long_as_its_maps_cannot_be_examined(host):
    await host.apply(QUEUE)
    await host.apply(replace(FAIL, may_remove=False, waits=True, error=DaemonDown("down")), force=True)
    assert not host.reconciler.needs_no_consent


async def test_the_report_has_the_kept_values(host):
    await in_outage(host)
    [kept] = outcome_detail(await host.apply(FAIL)).kept_queueing
    assert (kept.wwid, kept.name, kept.cause, kept.retries) == (A, "db", "outage", "queue")
