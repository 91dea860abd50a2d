"""Applies on a simulated multipathd, while maps must keep their names."""

from dataclasses import replace

import pytest

from apply.cells.apply_outcome import ApplyState
from apply.config.model import Lun
from apply.files.render import MAIN_DROP_IN
from apply.multipathd.control import ReconfigureFailed
from apply.reconcile.steps import ReconcileSteps
from apply.volumes.names.model import RenameVerdict

pytestmark = pytest.mark.anyio

A = "360014050000000000000000000000001"
B = A[:-1] + "2"
MOUNTED = RenameVerdict("it is mounted on /srv", may_stop_user=True)
IN_FSTAB = RenameVerdict("/etc/fstab uses /dev/mapper/old")
FILTERED = RenameVerdict("LVM's filter would then hide it", step="Change the filter")
CHECKED = RenameVerdict(opener="e2fsck has old open")


def lun(wwid, alias=None, **options):
    return Lun(wwid, alias=alias, options=options)


def local_alias(wwid, alias):
    return f"multipaths {{\n multipath {{\n wwid {wwid}\n alias {alias}\n }}\n}}\n"


def codes(outcome):
    return [error.code for error in outcome.errors]


@pytest.fixture
async def host(old_host):
    """Yield a running host with the unmanaged maps mpatha and mpathb."""
    old_host.visible(A, B)
    async with old_host.running():
        yield old_host


@pytest.fixture
async def keeping(host):
    """Return an agent that keeps the name `old`, and the state in which that map is `new`."""
    await host.converge(lun(A, "old"))
    host.obstacles[A] = MOUNTED
    agent = host.agent()
    desired = host.desired(lun(A, "new"))
    assert (await agent.converge(desired)).kept
    return agent, desired


async def name_after_reconfigure(host, wwid=A):
    await host.client.ask("reconfigure")
    return (await host.names())[wwid]


async def let_pass(host, agent, desired, seconds):
    await agent.converge(desired)
    for _ in range(seconds // 30):
        host.now += 30
        await agent.converge(desired)
    return (await host.names())[A]


@pytest.mark.parametrize(("old", "new"), [("old", "new"), ("old", None), (None, "new")])
async def test_a_mounted_map_keeps_its_name_and_the_rest_applies(host, old, new):
    await host.converge(lun(A, old), lun(B, "b"))
    host.obstacles[A] = MOUNTED
    luns = (lun(A, new, no_path_retry="7"), lun(B, "c"))
    assert (await host.preview(*luns)).renamed == {B: ("b", "c")}
    outcome = await host.converge(*luns, force=True)
    assert outcome.state is ApplyState.IN_SYNC and not outcome.errors
    assert (outcome.kept[A].name, outcome.kept[A].wanted) == (old or A, new or A)
    assert "name-kept" in [note.code for note in outcome.notes]
    assert 'no_path_retry "7"' in host.files()[MAIN_DROP_IN]
    assert await name_after_reconfigure(host) == (old or A) and (await host.names())[B] == "c"
    assert (await host.converge(*luns)).kept and host.reconfigures == 0


async def test_a_kept_map_is_renamed_after_two_unbroken_free_minutes(host, keeping):
    del host.obstacles[A]
    assert await let_pass(host, *keeping, 90) == "old"
    host.obstacles[A] = MOUNTED
    await let_pass(host, *keeping, 0)
    del host.obstacles[A]
    assert await let_pass(host, *keeping, 90) == "old"
    assert await let_pass(host, *keeping, 30) == "new"


async def test_time_without_checks_and_time_before_a_restart_do_not_count(host, keeping):
    del host.obstacles[A]
    await let_pass(host, *keeping, 90)
    host.now += 3600
    assert await let_pass(host, *keeping, 90) == "old"
    assert await let_pass(host, host.agent(), keeping[1], 90) == "old"


@pytest.mark.parametrize("force", [True, False])
async def test_an_admin_or_a_waiting_boot_ends_the_two_minutes(host, keeping, force):
    host.obstacles[A] = RenameVerdict(is_awaited=not force)
    assert not (await host.converge(lun(A, "new"), force=force)).kept
    assert (await host.names())[A] == "new"


async def test_a_forced_apply_renames_no_mounted_map(host, keeping):
    agent, desired = keeping
    await agent.converge(replace(desired, may_harm=True), force=True)
    assert (await host.names())[A] == "old"


async def test_a_revert_ends_the_wait_without_a_reconfigure(host, keeping):
    assert not (await host.converge(lun(A, "old"))).kept
    assert host.reconfigures == 0


async def test_the_kept_name_is_still_reported_while_applies_fail(host, keeping):
    del host.obstacles[A]
    host.used[B] = "open 1 times"
    refused = await host.converge(lun(A, "new"), lun(B, "b"), force=True)
    assert codes(refused) == ["foreign-map-affected"] and A in refused.kept
    (host.root / "sock").rename(host.root / "away")
    down = await host.converge(lun(A, "new"))
    assert down.state is ApplyState.FAILED and A in down.kept


async def test_an_absent_map_returns_with_the_name_that_an_entry_has(host):
    absent = A[:-1] + "3"
    await host.converge(lun(absent, "old"))
    host.obstacles[absent] = IN_FSTAB
    await host.converge(lun(absent, "new"))
    host.visible(A, B, absent)
    assert await name_after_reconfigure(host, absent) == "old"


@pytest.mark.parametrize("verdict", [MOUNTED, RenameVerdict("the host is shutting down")])
async def test_an_obstacle_that_appears_just_before_the_reload(host, verdict):
    await host.converge(lun(A, "old"))
    files_at_start = []

    def reach(point):
        if point == "apply.installed":
            host.obstacles[A] = verdict
        if point == "apply.reconcile.journal.written":
            files_at_start.append(host.files()[MAIN_DROP_IN])

    outcome = await host.agent(reach).converge(host.desired(lun(A, "new"), lun(B, "b")))
    assert outcome.state is ApplyState.IN_SYNC and A in outcome.kept
    assert await host.names() == {A: "old", B: "b"}
    assert 'alias "old"' in files_at_start[1], "the new name is withdrawn before the next attempt"


@pytest.mark.parametrize(("point", "wanted", "name"), [("apply.installed", "new", "old"), ("apply.reconfigured", "old", "new")])
async def test_a_map_that_is_mounted_after_a_crash_keeps_the_name_that_it_has(host, point, wanted, name):
    await host.converge(lun(A, "old"))

    def crash(reached):
        if reached == point:
            raise InterruptedError

    with pytest.raises(InterruptedError):
        await host.agent(crash).converge(host.desired(lun(A, "new")))
    host.obstacles[A] = MOUNTED
    assert (await host.converge(lun(A, wanted))).state is ApplyState.IN_SYNC
    assert await name_after_reconfigure(host) == name


@pytest.mark.parametrize("mounted", [[A], [A, B]])
async def test_a_kept_name_is_not_given_to_another_lun(host, mounted):
    await host.converge(lun(A, "a"), lun(B, "b"))
    host.obstacles = dict.fromkeys(mounted, MOUNTED)
    assert set(codes(await host.converge(lun(A, "b"), lun(B, "a")))) == {"alias-conflict"}
    assert await name_after_reconfigure(host) == "a"
    host.obstacles = {}
    await host.converge(lun(A, "b"), lun(B, "a"), force=True)
    assert await host.names() == {A: "b", B: "a"}


@pytest.mark.parametrize("remaining", [[lun(B, "b")], []])
async def test_a_removed_lun_keeps_its_map_for_a_user_that_only_systemd_knows(host, remaining):
    new = A[:-1] + "3"
    await host.converge(lun(new, "old"), lun(B, "b"))
    host.visible(A, B, new)
    host.obstacles[new] = MOUNTED
    assert codes(await host.converge(*remaining)) == ["prune-deferred"]
    assert await name_after_reconfigure(host, new) == "old"


async def test_accept_renames_waits_for_mounted_maps_whether_or_not_they_are_configured(host):
    host.obstacles = {A: MOUNTED, B: MOUNTED}
    for _ in range(2):
        outcome = await host.converge(lun(A, "a"), accept_renames=True)
        assert outcome.state is ApplyState.IN_SYNC and outcome.kept.keys() == {A, B}
        assert await host.names() == {A: "mpatha", B: "mpathb"}
    host.obstacles = {}
    await host.converge(lun(A, "a"), accept_renames=True, force=True)
    assert await host.names() == {A: "a", B: B}


@pytest.mark.parametrize("accept_renames", [False, True])
async def test_a_take_over_is_still_refused(host, accept_renames):
    (host.paths.root / "etc").mkdir(parents=True)
    (host.paths.root / "etc/fstab").write_text("/dev/mapper/mpatha /srv ext4\n")
    host.obstacles[A] = IN_FSTAB
    outcome = await host.converge(lun(A, "a"), accept_renames=accept_renames)
    assert outcome.state is ApplyState.FAILED and codes(outcome) == ["foreign-map-affected"]
    assert not host.files()


async def test_no_reconfigure_completes_a_rename_from_the_hosts_own_file(host):
    await host.converge(lun(B, "b"))
    host.write("20-names.conf", local_alias(A, "by-hand"))
    host.obstacles[A] = MOUNTED
    outcome = await host.converge(lun(B, "c"))
    assert outcome.state is ApplyState.FAILED and codes(outcome) == ["foreign-map-affected"]
    assert host.reconfigures == 0


async def test_an_unset_alias_that_the_hosts_own_file_repeats_is_no_rename(host):
    host.write("20-names.conf", local_alias(A, "old"))
    await host.converge(lun(A, "old"))
    host.obstacles[A] = MOUNTED
    assert not (await host.preview(lun(A))).renamed
    outcome = await host.converge(lun(A))
    assert outcome.state is ApplyState.IN_SYNC and not outcome.kept


async def test_an_alias_that_somebody_writes_just_before_the_reload_renames_no_mounted_map(host):
    await host.converge(lun(B, "b"))
    host.obstacles[A] = MOUNTED
    agent = host.agent(lambda point: host.write("20-names.conf", local_alias(A, "by-hand")))
    assert codes(await agent.converge(host.desired(lun(B, "c")))) == ["foreign-map-affected"]
    assert (await host.names())[A] == "mpatha"


async def test_a_new_lun_gets_no_map_while_that_would_stop_a_user_of_its_paths(host):
    new = A[:-1] + "3"
    await host.converge(lun(B, "b"))
    host.visible(A, B, new)
    host.obstacles[new] = RenameVerdict("the unit db.service is bound to /dev/sdad")
    assert codes(await host.converge(lun(B, "b"), lun(new))) == ["foreign-map-affected"]
    assert new not in host.active


async def test_the_two_minutes_run_only_while_no_process_has_the_map_open(host, keeping):
    del host.obstacles[A]
    await let_pass(host, *keeping, 90)
    host.obstacles[A] = CHECKED
    assert await let_pass(host, *keeping, 300) == "old"
    assert "e2fsck" in (await keeping[0].converge(keeping[1])).kept[A].reason
    del host.obstacles[A]
    assert await let_pass(host, *keeping, 90) == "old"
    assert await let_pass(host, *keeping, 30) == "new"


async def test_a_process_that_opens_the_map_just_before_the_delayed_rename(host, keeping):
    del host.obstacles[A]
    agent = host.agent(lambda point: host.obstacles.update({A: CHECKED} if point == "apply.installed" else {}))
    assert await let_pass(host, agent, keeping[1], 150) == "old"
    assert host.obstacles and await name_after_reconfigure(host) == "old"


async def test_an_open_map_delays_neither_apply_now_nor_a_new_rename(host, keeping):
    host.obstacles[A] = CHECKED
    await host.converge(lun(A, "new"), force=True)
    await host.converge(lun(A, "third"))
    assert host.renamed[-2:] == [("old", "new"), ("new", "third")]


async def test_a_file_system_check_delays_a_new_rename_but_not_apply_now(host, keeping):
    host.obstacles[A] = CHECKED._replace(is_being_checked=True)
    await host.converge(lun(A, "new"), force=True)
    assert "e2fsck" in (await host.converge(lun(A, "third"))).kept[A].reason
    assert (await host.names())[A] == "new"


async def test_every_rename_is_reported_once(host, keeping):
    host.renamed.clear()
    del host.obstacles[A]
    await let_pass(host, *keeping, 90)
    assert not host.renamed
    await let_pass(host, *keeping, 30)
    assert host.renamed == [("old", "new")]
    host.write("99-names.conf", local_alias(B, "by-hand"))
    await host.client.ask("reconfigure")
    await let_pass(host, *keeping, 60)
    assert host.renamed == [("old", "new"), ("mpathb", "by-hand")]


async def test_a_filter_prevents_no_rollback_and_both_renames_are_reported(host, monkeypatch):
    await host.converge(lun(A, "old"))
    host.renamed.clear()

    async def fail(*_, **__):
        host.filtered[A] = FILTERED
        raise ReconfigureFailed("the daemon rejects the files")

    monkeypatch.setattr(ReconcileSteps, "read_back", fail)
    outcome = await host.converge(lun(A, "new"))
    assert outcome.state is ApplyState.FAILED and len(outcome.errors) == 1
    assert host.renamed == [("old", "new"), ("new", "old")]


async def test_the_step_of_a_filter_is_in_the_note_and_in_the_refusal_of_a_take_over(host):
    await host.converge(lun(A, "old"))
    host.filtered = {A: FILTERED, B: FILTERED}
    outcome = await host.converge(lun(A, "new"), force=True)
    assert [note.hint for note in outcome.notes if note.code == "name-kept"] == [FILTERED.step]
    assert [error.hint for error in (await host.converge(lun(A, "new"), lun(B, "b"))).errors] == [FILTERED.step]
    assert await host.names() == {A: "old", B: "mpathb"}


async def test_a_filter_does_not_delay_the_removal_of_a_map(host):
    new = A[:-1] + "3"
    await host.converge(lun(new, "old"), lun(B, "b"))
    host.visible(A, B, new)
    host.filtered[new] = FILTERED
    outcome = await host.converge(lun(B, "b"))
    assert outcome.removed == (new,) and not outcome.errors and not outcome.kept


async def test_a_map_that_outlasts_its_lun_keeps_the_name_that_a_filter_needs(host):
    await host.converge(lun(A, "old"), lun(B, "b"))
    host.filtered[A] = FILTERED
    for _ in range(2):
        assert (await host.converge(lun(B, "c"))).state is ApplyState.IN_SYNC
        assert await name_after_reconfigure(host) == "old"
    assert codes(await host.converge()) == ["foreign-map-affected"]
    assert await name_after_reconfigure(host) == "old"


FOR_GUEST = RenameVerdict("the configuration of VM 101 uses /dev/mapper/old", is_for_guests=True)


async def test_the_alias_of_a_removed_lun_does_not_give_a_guest_another_disk_while_the_map_is_absent(host):
    absent = A[:-1] + "3"
    await host.converge(lun(absent, "old"), lun(B, "b"))
    host.obstacles[absent] = FOR_GUEST
    assert codes(await host.converge(lun(B, "b"))) == ["prune-deferred"]
    assert codes(await host.converge(lun(B, "old"))) == ["alias-conflict"]
    assert (await host.names())[B] == "b"


@pytest.mark.parametrize("name", ["b", "old"])
async def test_a_guest_keeps_no_name_of_a_retired_lun(host, name):
    absent = A[:-1] + "3"
    await host.converge(lun(absent, "old"), lun(B, "b"))
    host.obstacles[absent] = FOR_GUEST
    assert not codes(await host.agent().converge(replace(host.desired(lun(B, name)), retired=frozenset({absent}))))
    assert (await host.names())[B] == name
