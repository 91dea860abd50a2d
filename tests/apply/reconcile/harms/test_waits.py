"""The waits for a path that a map in use would lose, and for a map that would appear beside another node's thin pool."""

from dataclasses import replace

import pytest

from apply.cells.apply_outcome import ApplyState
from apply.config.model import Lun
from apply.volumes.activation.guard import ActivationGuard
from apply.volumes.names.guests import GuestDisk
from apply.volumes.names.model import Blocker
from tests.apply.reconcile.harms.outage_host import DOWN, UP, block, config, notes
from tests.apply.reconcile.restartable_host import A, B, C, D
from tests.support.stand_ins import NullUsageCheck

pytestmark = pytest.mark.anyio

FIRST = config(no_path_retry="12")
CHANGE = config({"failback": "manual"}, no_path_retry="12")
ONE_PATH = block("blacklist", 'devnode "^sdba$"')


def is_waiting(host, outcome, wwid):
    return (outcome.state, [(error.code, error.wwid) for error in outcome.errors], host.reconfigures) == (
        ApplyState.PENDING,
        [("map-at-risk", wwid)],
        0,
    )


async def with_removals(host):
    return replace(CHANGE, allows_removals=True)


async def with_force(host):
    return replace(CHANGE, may_harm=True)


async def with_longer_time(host):
    host.set_paths(A, DOWN)
    return config(no_path_retry="queue")


async def with_lun_of_fstab(host):
    host.set_paths(D, UP)
    host.used[D] = "listed in fstab"
    return config(no_path_retry="12", others=(Lun(D, "new"),))


async def with_lun_of_guest(host):
    host.set_paths(D, UP)
    host.guests.append(GuestDisk("VM 100", f"/dev/disk/by-id/dm-uuid-mpath-{D}"))
    return config(no_path_retry="12", others=(Lun(D, "new"),))


async def with_unneeded_lun(host):
    host.set_paths(D, UP)
    return config(no_path_retry="12", others=(Lun(D, "new"),))


async def with_longer_time_for_fstab(host):
    host.restart(in_use_now=NullUsageCheck(), **host.checks)
    return await with_longer_time(host)


async def with_rounded_kept_count(host):
    host.set_paths(A, DOWN)
    return config(no_path_retry="2", polling_interval="7")


async def with_longer_time_and_paths(host):
    return config(no_path_retry="queue")


WAYS_ON = [with_removals, with_force, with_longer_time, with_lun_of_fstab, with_lun_of_guest]
NO_WAYS_ON = [with_unneeded_lun, with_rounded_kept_count, with_longer_time_for_fstab, with_longer_time_and_paths]


async def test_the_apply_waits_for_a_working_path_and_names_the_line(host):
    await host.apply(FIRST)
    before = host.files()
    host.write(ONE_PATH)
    outcome = await host.apply(CHANGE)
    assert is_waiting(host, outcome, B) and outcome.errors[0].message.endswith("local.conf, line 2")
    assert [error.message for error in (await host.reconciler.preview(CHANGE)).refused] == [outcome.errors[0].message]
    assert host.files() == before | {"local.conf": ONE_PATH.encode()}
    host.write("")
    assert (await host.apply(CHANGE)).state is ApplyState.IN_SYNC


@pytest.mark.parametrize("way", WAYS_ON + NO_WAYS_ON)
async def test_only_some_applies_take_a_path(host, way):
    await host.apply(FIRST)
    host.write(ONE_PATH)
    await host.apply(await way(host))
    assert await host.devices(B) == (["sdbb"] if way in WAYS_ON else ["sdba", "sdbb"])


@pytest.mark.parametrize("way", WAYS_ON)
@pytest.mark.parametrize("other", ["faulty", "ghost", "blocked", "silent"])
async def test_no_apply_takes_the_last_working_path(host, way, other):
    await host.apply(FIRST)
    host.write(ONE_PATH)
    host.set_paths(B, UP if other in ("blocked", "silent") else ("ready", other))
    host.blocked = {"sdbb"} if other == "blocked" else set()
    host.silent = {"sdbb"} if other == "silent" else set()
    assert is_waiting(host, await host.apply(await way(host), force=True), B)


@pytest.mark.parametrize("case", ["unused", "failed"])
async def test_an_unused_map_or_a_failed_path_delays_nothing(host, case):
    await host.apply(FIRST)
    host.write(ONE_PATH)
    if case == "unused":
        del host.used[B]
    else:
        host.set_paths(B, ("faulty", "ready"))
    assert (await host.apply(CHANGE)).state is ApplyState.IN_SYNC


async def test_a_rule_that_appears_after_the_plan_is_seen_by_the_last_look(host):
    await host.apply(FIRST)
    before = host.files()
    host.hooks["apply.installed"] = lambda: host.write(ONE_PATH)
    assert is_waiting(host, await host.apply(CHANGE), B)
    assert host.files() == before | {"local.conf": ONE_PATH.encode()}


async def test_a_rollback_does_not_wait_for_a_redundant_path(host):
    host.set_paths(C, UP)
    await host.apply(config(others=(Lun(C, "other"),)))
    host.hooks["apply.reconfigured"] = lambda: host.write(ONE_PATH)
    await host.apply(config(others=(Lun(C, "other", options={"path_selector": "unknown 0"}),)))
    assert C in await host.names()


async def test_a_forced_apply_gives_a_map_without_a_working_path_the_paths_of_a_removed_rule(host):
    host.write(ONE_PATH)
    await host.apply(replace(FIRST, allows_removals=True))
    host.write("")
    await host.apply(FIRST, force=True)
    assert await host.devices(B) == ["sdbb"]
    host.set_paths(B, ("ready", "faulty"))
    for force, devices in ((False, ["sdbb"]), (True, ["sdba", "sdbb"])):
        await host.apply(FIRST, force=force)
        assert await host.devices(B) == devices


async def test_an_exception_that_has_left_the_files_counts_as_a_new_rule(host):
    host.write(ONE_PATH + block("blacklist_exceptions", 'devnode "^sdb"'))
    await host.apply(FIRST)
    host.write(ONE_PATH)
    assert is_waiting(host, await host.apply(CHANGE), B)


async def test_the_overrides_cannot_take_a_path_either(host):
    await host.apply(FIRST)
    outcome = await host.apply(config(no_path_retry="12", overrides=block("blacklist", 'devnode "^sdaa$"')))
    assert is_waiting(host, outcome, A) and "pathmesh overrides" in outcome.errors[0].hint


@pytest.mark.parametrize(("properties", "waits"), [({"ID_ATA": "1", "ID_WWN": "0x1"}, True), ({"ID_WWN": "0x1"}, False), ({}, False)])
async def test_a_property_rule_is_matched_against_udev(host, properties, waits):
    await host.apply(FIRST)
    host.write(block("blacklist", 'property "ID_ATA"'))
    host.properties["sdba"] = properties
    assert bool((await host.reconciler.preview(CHANGE)).refused) == waits


async def test_a_loaded_rule_that_multipathd_does_not_apply_delays_nothing(host):
    rule = block("blacklist", 'property "ID_ATA"')  # the simulated daemon has no properties
    host.write(rule)
    await host.apply(FIRST)
    host.properties["sdba"] = {"ID_ATA": "1"}
    host.write(rule + block("blacklist", 'devnode "^vd"'))
    assert (await host.apply(CHANGE)).state is ApplyState.IN_SYNC


@pytest.mark.parametrize(
    ("line", "value", "is_refused"),
    [
        ("uid_attribute ID_WWN", "0x1", True),
        ("uid_attribute ID_WWN", None, False),
        ('uid_attrs "sd:ID_WWN"', "0x1", True),
        ('uid_attrs "sd:ID_SERIAL nvme:ID_WWN"', "0x1", False),
    ],
)
async def test_another_source_of_the_wwid_takes_all_paths(host, line, value, is_refused):
    await host.apply(FIRST)
    host.write(block("defaults", line))
    host.properties = {f"sd{wwid[-1]}{index}": {"ID_WWN": value or wwid} for wwid in (A, B) for index in "ab"}
    refused = (await host.reconciler.preview(CHANGE)).refused
    assert [error.message.endswith("local.conf, line 2") for error in refused] == [True, True] * is_refused


class PoolOnC(ActivationGuard):
    async def proven(self, wwids):
        return {C: Blocker("LVM would activate vg/pool", "Correct the list")} if C in wwids else {}


@pytest.fixture
async def flushed(host):
    """The host, on which the LUN C has a line of the host's own, another node's thin pool, and no map."""
    host.set_paths(C, UP)
    await host.apply(FIRST)
    host.paths.wwids.write_text(f"{host.paths.wwids.read_text()}/{C}/\n")
    host.restart(activation=PoolOnC())
    return host


@pytest.mark.parametrize("is_configured", [False, True])
async def test_the_apply_waits_instead_of_creating_a_map_beside_a_pool(flushed, is_configured):
    outcome = await flushed.apply(config({"failback": "manual"}, others=(Lun(C, "pool"),) * is_configured))
    assert is_waiting(flushed, outcome, C) and C in flushed.active


@pytest.mark.parametrize("way", WAYS_ON + NO_WAYS_ON)
async def test_the_same_applies_go_on_beside_a_pool_and_warn(flushed, way):
    outcome = await flushed.apply(await way(flushed))
    goes_on = way in WAYS_ON
    assert (C in await flushed.names(), [note.wwid for note in notes(outcome, "map-harmed")]) == (goes_on, [C] * goes_on)


async def test_a_lun_that_the_boot_needs_gets_its_map_but_not_one_that_only_a_guest_names(flushed):
    flushed.guests.append(GuestDisk("VM 100", f"/dev/mapper/{C}"))
    assert is_waiting(flushed, await flushed.apply(CHANGE), C)
    flushed.used[C] = "listed in fstab"
    await flushed.apply(CHANGE)
    assert C in await flushed.names()


async def test_a_lun_that_the_host_blacklists_delays_nothing(flushed):
    flushed.write(block("blacklist", f'wwid "{C}"'))
    assert (await flushed.apply(CHANGE)).state is ApplyState.IN_SYNC


async def test_a_new_exception_does_not_admit_a_lun_with_a_pool(flushed):
    flushed.write(block("blacklist", f'wwid "{C}"'))
    await flushed.apply(CHANGE)
    assert is_waiting(flushed, await flushed.apply(config(others=(Lun(C, "pool"),))), C)
    flushed.paths.wwids.write_text(f"/{A}/\n/{B}/\n")
    await flushed.apply(config(others=(Lun(C, "pool"),)))
    assert (flushed.reconfigures, flushed.active) == (1, [A, B]), "a line of its own is deferred, and the rest applies"


async def test_a_map_beside_an_open_path_is_a_note(flushed):
    async def open_paths(disks):
        return dict.fromkeys(disks, Blocker("sdca is opened by kvm", "Stop it"))

    flushed.restart(open_paths=open_paths)
    outcome = await flushed.apply(CHANGE)
    assert outcome.state is ApplyState.IN_SYNC and any("opened by kvm" in note.message for note in notes(outcome, "map-changed"))
