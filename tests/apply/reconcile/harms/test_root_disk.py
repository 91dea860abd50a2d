"""The queueing of the map below the root file system."""

import pytest

from apply.cells.apply_outcome import ApplyState
from apply.config.model import Lun
from tests.apply.reconcile.harms.outage_host import DOWN, UP, block, config, device, notes
from tests.apply.reconcile.restartable_host import A, B, C, desired

pytestmark = pytest.mark.anyio

VENDOR = config(overrides=device("no_path_retry fail"))


@pytest.fixture
async def host(stopped_host):
    stopped_host.mounts[B] = "/"
    stopped_host.visible()
    stopped_host.paths.main_conf.write_text(block("defaults", "no_path_retry 60"))
    async with stopped_host.running():
        yield stopped_host


@pytest.mark.parametrize(
    ("wanted", "other"),
    [(VENDOR, 0), (config(polling_interval="2"), 120), (config(no_path_retry="3", others=(Lun(B),)), 15)],
    ids=["a device section", "the interval", "the defaults of a configured LUN"],
)
async def test_it_keeps_what_the_hosts_own_files_give_it(host, wanted, other):
    for _ in range(2):
        outcome = await host.apply(wanted, later=3600)
        assert (outcome.state, await host.seconds(B), await host.seconds(A)) == (ApplyState.IN_SYNC, 300, other)
        assert ([note.wwid for note in notes(outcome)], outcome.root_queueing) == ([B], {B: 300})
    assert host.reconfigures == 0


async def test_a_longer_time_applies_and_can_be_taken_back(host):
    for retries, seconds in (("100", 500), ("80", 400), ("10", 300)):
        await host.apply(config(no_path_retry=retries, others=(Lun(B),)))
        assert await host.seconds(B) == seconds


async def test_the_luns_own_section_can_shorten_it(host):
    await host.apply(config(others=(Lun(B, options={"no_path_retry": "fail"}),), overrides=device("no_path_retry 2")))
    assert (await host.seconds(B), host.keeps) == (0, False)
    await host.apply(config(others=(Lun(B),), overrides=device("no_path_retry 2")))
    assert await host.seconds(B) == 300


async def test_an_outage_keeps_the_longer_present_time(host):
    await host.apply(config(overrides=device("no_path_retry queue")))
    host.set_paths(B, DOWN)
    assert ((await host.apply(VENDOR)).kept_queueing[B].cause, await host.seconds(B)) == ("outage", "queue")


async def test_it_follows_the_hosts_own_file(host):
    await host.apply(VENDOR)
    host.paths.main_conf.write_text(block("defaults", "no_path_retry queue"))
    await host.apply(VENDOR)
    assert await host.seconds(B) == "queue"


async def test_a_flush_is_kept_off(host):
    assert (await host.apply(config(overrides=device("flush_on_last_del yes")))).kept_queueing[B].flush == "no"
    assert not (await host.apply(config(others=(Lun(B, options={"flush_on_last_del": "always"}),)))).kept_queueing


async def test_a_rollback_of_the_luns_own_value_gives_it_the_hosts_time_again(host):
    host.set_paths(C, UP)
    vendor = device("no_path_retry fail")
    await host.apply(config(others=(Lun(B), Lun(C)), overrides=vendor))
    bad = (Lun(B, options={"no_path_retry": "2"}), Lun(C, options={"path_selector": "unknown 0"}))
    assert ((await host.apply(config(others=bad, overrides=vendor))).state, await host.seconds(B)) == (ApplyState.FAILED, 300)


async def test_an_emptied_configuration_leaves_no_file(host):
    await host.apply(VENDOR)
    host.stop_using(A)
    await host.apply(desired())
    assert ([*host.files()], await host.seconds(B)) == ([], 300)


async def test_a_feature_that_queues_longer_applies(stopped_host):
    host = stopped_host
    host.model = ("PURE", "FlashArray")
    host.mounts[B] = "/"
    host.visible()
    host.paths.main_conf.write_text(block("defaults", "no_path_retry 60"))
    async with host.running():
        await host.apply(config())
        await host.apply(config(overrides=device('features "1 queue_if_no_path"', vendor="PURE", product="FlashArray")))
        assert (await host.seconds(B), host.keeps) == ("queue", False)


@pytest.mark.parametrize("was_seen", [True, False])
async def test_a_built_in_value_counts_even_while_a_section_hides_it(stopped_host, was_seen):
    host = stopped_host
    host.model = ("3PARdata", "VV")
    host.mounts[B] = "/"
    host.visible()
    async with host.running():
        if was_seen:
            await host.apply(config())
        for retries in ("fail", "2"):
            await host.apply(config(overrides=device(f"no_path_retry {retries}", vendor="3PARdata", product="VV")))
            assert await host.seconds(B) == 90
        host.stop_using(A)
        await host.apply(desired())
        assert (host.files(), await host.seconds(B)) == ({}, 90)
