"""A path checker that the array rejects, and the queued I/O of any rollback. Every apply runs in a newly started agent."""

from pathlib import Path

import msgspec
import pytest

from apply.cells.apply_outcome import ApplyState
from apply.config.model import Lun
from apply.files.main_file import MainFile
from apply.multipathd.topology import DaemonPath, DaemonSnapshot, LunPaths, Map, PathGroup, Topology
from apply.reconcile.harms.comparison import RECOVERY_SECONDS
from apply.reconcile.journal import CheckerSettings, CheckerTrial, Journal, RejectedChecker
from apply.reconcile.verify import verify_maps
from apply.reconcile.wanted_state import WantedState
from apply.syntax.reader import EMPTY_CONF
from tests.apply.reconcile.restartable_host import IMPATIENT, A, B, Crash, RestartableHost, desired, dying_at

pytestmark = pytest.mark.anyio

DATA = Lun(A, "data")
BAD = desired(DATA, digest="bad", path_checker="readsector0")


class Host(RestartableHost):
    """A host whose array rejects one checker."""

    def show(self, rejects="readsector0", state="ready"):
        self.visible(A, B)
        text = self.luns.read_text().replace("open =", f'rejected_checkers = "{rejects}"\nopen =')
        self.luns.write_text(text.replace("hcil =", f'state = "{state}"\nhcil ='))

    async def paths_of_data(self):
        rows = (await self.client.ask('show paths raw format "%m %c %T"')).splitlines()
        return {row.removeprefix("data ") for row in rows if row.startswith("data ")}

    async def queueing(self):
        return dict(map(lambda row: row.split("|"), (await self.client.ask('show maps raw format "%w|%Q"')).splitlines()))

    async def converge_in_outage(self, wanted):
        """Apply while the paths really fail."""
        return await self.agent(lambda point: self.show(state="faulty") if point == "apply.installed" else None).converge(wanted)


@pytest.fixture
async def host(tmp_path):
    host = Host(tmp_path / "h")
    host.show()
    host.timing = IMPATIENT
    async with host.running():
        assert (await host.converge(desired(DATA))).state is ApplyState.IN_SYNC
        yield host


def codes(outcome):
    return [error.code for error in outcome.errors]


async def test_a_checker_that_fails_all_paths_is_rolled_back(host):
    files = host.files()
    outcome = await host.converge(BAD)
    assert (outcome.state, outcome.applied, codes(outcome)) == (ApplyState.FAILED, "d1", ["checker-rejected"])
    assert (host.files(), await host.paths_of_data()) == (files, {"tur ready"})
    [error] = outcome.errors
    assert "data" in error.message and "readsector0" in error.message and "later changes wait" in error.message
    assert "Revert" in error.hint and "pathmesh apply --now" in error.hint
    assert "apply --now" not in error.advice.first_steps().text, "it repeats the outage"


async def test_the_maps_that_a_checker_has_failed_are_not_reported_beside_it(host, monkeypatch):
    monkeypatch.setattr("apply.reconcile.verify._describe_loss", lambda *_, **__: "lost every path that multipathd can check")
    assert codes(await host.converge(BAD)) == ["checker-rejected"]


@pytest.mark.parametrize(
    "wanted",
    [
        BAD,
        desired(DATA, Lun(B, "more"), digest="more", path_checker="readsector0"),
        desired(DATA, digest="undetected", path_checker="readsector0", detect_checker="no"),
        desired(DATA, digest="moved", overrides='devices {\ndevice {\nvendor "LAB"\nproduct ".*"\nchecker readsector0\n}\n}\n'),
    ],
    ids=lambda wanted: wanted.digest,
)
async def test_neither_a_restart_nor_another_edit_tries_it_again(host, wanted):
    await host.converge(BAD)
    assert (await host.converge(desired(DATA))).state is ApplyState.IN_SYNC
    assert (codes(await host.converge(wanted)), host.reconfigures) == (["checker-rejected"], 0)
    assert [error.code for error in (await host.agent().preview(wanted)).refused] == ["checker-rejected"]


async def test_another_checker_ends_the_wait(host):
    await host.converge(BAD)
    assert (await host.converge(desired(DATA, digest="d3", path_checker="directio"))).state is ApplyState.IN_SYNC
    assert await host.paths_of_data() == {"directio ready"}


async def test_a_revert_ends_the_wait_although_the_files_still_name_the_checker(host):
    host.luns.write_text(host.luns.read_text().replace("open =", 'hwhandler = "1 alua"\nopen ='))
    assert (await host.converge(BAD)).state is ApplyState.IN_SYNC, "tur is detected"
    assert codes(await host.converge(desired(DATA, digest="d3", path_checker="readsector0", detect_checker="no"))) == ["checker-rejected"]
    assert (await host.converge(BAD)).state is ApplyState.IN_SYNC


async def test_a_detected_checker_is_not_tried_again_either(host):
    await host.converge(desired(DATA, digest="d2", path_checker="directio", detect_checker="no"))
    host.show(rejects="tur")
    host.luns.write_text(host.luns.read_text().replace("open =", 'hwhandler = "1 alua"\nopen ='))
    detecting = desired(DATA, digest="d3", path_checker="directio")
    assert (codes(await host.converge(detecting)), host.reconfigures) == (["checker-rejected"], 2)
    assert (codes(await host.converge(detecting)), host.reconfigures) == (["checker-rejected"], 0)


async def test_apply_now_tries_it_once(host):
    await host.converge(BAD)
    assert (codes(await host.converge(BAD, force=True)), host.reconfigures) == (["checker-rejected"], 2)
    host.show(rejects="")
    assert (codes(await host.converge(BAD)), host.reconfigures) == (["checker-rejected"], 0)
    assert (await host.converge(BAD, force=True)).state is ApplyState.IN_SYNC
    assert (await host.converge(BAD)).state is ApplyState.IN_SYNC


async def test_an_apply_now_that_writes_nothing_allows_no_later_try(host):
    await host.converge(BAD)
    host.paths.mapper.mkdir()
    (host.paths.mapper / "taken").touch()
    assert codes(await host.converge(desired(Lun(A, "taken"), digest="d3", path_checker="readsector0"), force=True)) == ["alias-conflict"]
    assert (codes(await host.converge(BAD)), host.reconfigures) == (["checker-rejected"], 0)


@pytest.mark.parametrize("point", ["apply.reconfigured", "apply.rollback.restored"])
async def test_the_next_start_completes_the_rollback(host, point):
    files = host.files()
    with pytest.raises(Crash):
        await host.agent(dying_at(point)).converge(BAD)
    assert await host.paths_of_data() == {"readsector0 faulty"}
    assert (codes(await host.converge(BAD)), host.reconfigures) == (["checker-rejected"], 1)
    assert (host.files(), await host.paths_of_data()) == (files, {"tur ready"})


async def test_a_real_outage_with_an_unchanged_checker_rolls_nothing_back(host):
    outcome = await host.converge_in_outage(desired(DATA, digest="d2", polling_interval="7"))
    assert (outcome.state, await host.paths_of_data()) == (ApplyState.IN_SYNC, {"tur faulty"})


async def test_a_setting_that_leaves_the_checker_as_it_is_is_not_blamed_for_an_outage(host):
    assert (await host.converge_in_outage(desired(DATA, digest="d2", detect_checker="no"))).state is ApplyState.IN_SYNC


@pytest.mark.parametrize(("before", "after"), [("fail", "queue"), ("2", "queue"), ("2", "60"), (None, "60"), ("queue", "60")])
async def test_the_rollback_keeps_the_queueing_of_a_map_without_a_working_path(host, before, after):
    def wanted(retry, **defaults):
        return desired(Lun(A, "data", options={"no_path_retry": retry} if retry else {}), digest=str(retry), **defaults)

    await host.converge(wanted(before))
    assert codes(await host.converge_in_outage(wanted(after, path_checker="directio"))) == ["checker-rejected"]
    queueing = (await host.queueing())[A]
    assert queueing == "on" if "queue" in (before, after) else int(queueing.split()[0]) >= 60
    assert await host.paths_of_data() == {"tur faulty"}
    host.show()
    agent = host.agent()
    for _ in range(2):
        assert (await agent.converge(wanted(before))).state is ApplyState.IN_SYNC
        host.now += RECOVERY_SECONDS
    assert list(host.files()) == ["90-pathmesh.conf"]


async def test_an_interrupted_rollback_keeps_the_queueing_too(host):
    wanted = desired(Lun(A, "data", options={"no_path_retry": "queue"}), digest="d2", path_checker="directio")

    def reach(point):
        host.show(state="faulty" if point != "apply.reconcile.journal.written" else "ready")
        dying_at("apply.rollback.restored")(point)

    with pytest.raises(Crash):
        await host.agent(reach).converge(wanted)
    assert (codes(await host.converge(wanted)), host.reconfigures) == (["checker-rejected"], 1)
    assert (await host.queueing(), await host.paths_of_data()) == ({A: "on"}, {"tur faulty"})


async def test_the_rollback_keeps_the_queueing_of_a_map_that_others_manage(host):
    host.paths.wwids.write_text(host.paths.wwids.read_text() + f"/{B}/\n")
    await host.read_files()
    wanted = desired(DATA, digest="d2", overrides="overrides {\nno_path_retry queue\npath_checker directio\n}\n")
    assert codes(await host.converge_in_outage(wanted)) == ["checker-rejected"]
    assert await host.queueing() == {A: "on", B: "on"}


async def test_an_unread_checker_of_the_hosts_own_file_is_named(host):
    host.paths.main_conf.write_text("defaults {\npath_checker readsector0\n}\n")
    wanted = desired(DATA, digest="d2", polling_interval="7")
    await host.converge(wanted)
    [error] = (await host.converge(wanted)).errors
    assert (error.code, host.reconfigures) == ("checker-rejected", 0)
    assert "multipath.conf" in error.hint
    host.paths.main_conf.unlink()
    assert ((await host.converge(wanted)).state, await host.paths_of_data()) == (ApplyState.IN_SYNC, {"tur ready"})


async def test_a_daemon_that_is_late_to_read_the_checker_is_awaited(host):
    ask, delayed = host.ask, []

    async def ask_late_daemon(command):
        if command == "reconfigure" and not delayed:
            delayed.append(command)
            return "ok\n"
        if command == "show maps json" and len(delayed) == 1:
            delayed.append(reply := await ask(command))
            await host.read_files()
            return reply
        return await ask(command)

    host.ask = ask_late_daemon
    outcome = await host.converge(desired(DATA, digest="d2", overrides="overrides {\npath_checker readsector0\n}\n"))
    assert codes(outcome) == ["checker-rejected"]


def verified(*states, checker="directio", trial=True, former_settings=CheckerSettings("", "")):  # noqa: B008
    paths = tuple(DaemonPath(f"sd{n}", "8:0", "active", "running", state, checker) for n, state in enumerate(states))
    live = DaemonSnapshot(
        7, EMPTY_CONF, Topology((Map(A, "data", path_groups=(PathGroup(paths=paths),)),)), {A: LunPaths(A, {}, True, "", "", None)}
    )
    trials = {A: CheckerTrial(("LAB", "SAN"), "tur", CheckerSettings("directio", ""), former_settings)} if trial else {}
    return verify_maps(WantedState(MainFile(), {}, working={A: "data"}, checkers=trials), live)


def test_a_checker_that_multipathd_could_not_detect_on_dead_paths_is_no_change():
    assert verified("faulty", "faulty").failed_checkers == {A: "directio"}
    assert not verified("faulty", "faulty", trial=False).failed_checkers


def test_an_unknown_checker_counts_as_changed_only_if_pathmesh_has_changed_its_settings():
    assert verified("faulty", checker="(null)").failed_checkers == {A: ""}
    assert not verified("faulty", checker="(null)", former_settings=None).failed_checkers


def test_the_verdict_waits_for_a_path_that_is_still_being_checked():
    assert verified("faulty", "faulty").is_final
    assert not verified("faulty", "i/o pending").is_final


def test_the_stored_records_stay_readable():
    golden = Path(__file__).parents[3] / "data" / "golden" / "checkers-1"
    journal = msgspec.msgpack.decode((golden / "journal.record").read_bytes(), type=Journal)
    [rejected] = msgspec.msgpack.decode((golden / "rejected.record").read_bytes(), type=list[RejectedChecker])
    trial = CheckerTrial(("LAB", "SAN"), "tur", CheckerSettings("readsector0", "no"), CheckerSettings("", ""))
    assert (journal.checkers, rejected) == ({A: trial}, RejectedChecker(trial, "readsector0", A, "data"))
