"""Guards of an apply whose moments a simulated multipathd cannot produce reliably. Each part runs alone, with a scripted daemon."""

import dataclasses
from types import SimpleNamespace

import pytest

from apply.cells.apply_outcome import ApplyError, ApplyOutcome, ApplyState
from apply.cells.local_values import LocalValue
from apply.cells.map_names import KeptName
from apply.config.model import Lun
from apply.files.host_paths import HostPaths
from apply.files.render import MAIN_DROP_IN
from apply.multipathd.client import DaemonDown, DaemonTimeout
from apply.multipathd.control import DaemonControl, DaemonTiming, ReconfigureFailed, ReconfigurePending
from apply.multipathd.map_states import MapState, MapStates, PathState
from apply.multipathd.topology import DaemonSnapshot, LunPaths, Map, Topology
from apply.reconcile import probes
from apply.reconcile.attempt import Attempt
from apply.reconcile.journal import Journal, JournalState
from apply.reconcile.journal_store import JournalStore
from apply.reconcile.maps.missing import MissingMaps
from apply.reconcile.maps.reconfigure_guard import MapGuard
from apply.reconcile.maps.retiring import with_retiring_luns
from apply.reconcile.maps.side_effects import side_effects
from apply.reconcile.names.keeper import next_names
from apply.reconcile.names.rename_log import RenameLog
from apply.reconcile.plan import Pruning
from apply.reconcile.preflight import is_refused_since_first_release, preflight_errors
from apply.reconcile.prober import bound_names
from apply.reconcile.reconciler import Reconciler
from apply.reconcile.steps import MapsAtRisk, PlanOutdated, ReconcileSteps
from apply.reconcile.transaction import ApplyTransaction
from apply.syntax.reader import read_conf
from apply.volumes.names.model import Rename
from store.codes.finding import Finding
from store.codes.host import FOREIGN_MAP_AFFECTED, MAP_AT_RISK, UDEV_NOT_TOLD, WAITING_IO, WRITE_FAILED
from store.errors import MonitorModeError, UnavailableError
from store.kv import MemoryRecords
from tests.apply.reconcile.planning import answered, observed, planned
from tests.apply.reconcile.restartable_host import A, B, desired
from tests.support.stand_ins import make_reconcile_host

pytestmark = pytest.mark.anyio

DATA = Lun(A, "data")
QUEUEING_MAP = MapState("data", "dm-0", 1 << 20, "on", queues=True, active_paths=1, queued_seconds=0, read_only=False)
PATHS = {A: {"sda": PathState(1 << 20)}}


class ScriptedDaemon:
    """A daemon that shows `live` and `states`, or raises `error`, and records the maps that it is to add."""

    def __init__(self, live=None, states=None, error=None):
        self.last = live
        self.states = states
        self.error = error
        self.added = []

    async def read(self):
        if self.error:
            raise self.error
        return self.last

    async def read_map_states(self):
        await self.read()
        return self.states

    async def ask(self, command):
        pytest.fail(f"unexpected command: {command}")

    async def poll_until(self, check, _acceptable):
        return check(await self.read())

    async def add_map(self, wwid):
        self.added.append(wwid)


class ScriptedUdev:
    """A udev whose triggers fail with `error`. `calls` has the devices of each trigger, and "settle" for each wait."""

    def __init__(self, error=""):
        self.error = error
        self.calls = []

    async def trigger_change(self, devices):
        self.calls.append(list(devices))
        return self.error

    async def settle(self):
        self.calls.append("settle")


def snapshot(names, defaults=""):
    """Return a snapshot with these maps, in which the LUN `A` has a path."""
    maps = tuple(Map(uuid=wwid, name=name) for wwid, name in names.items())
    paths = {A: LunPaths(A, {"sda": "0:0:0:1"}, A in names, "", "", None)}
    return DaemonSnapshot(7, read_conf(f"defaults {{\n{defaults}\n}}\n"), Topology(maps), paths)


def new_plan(*luns, host=None, live=None):
    return planned(desired(*luns), host or observed(), live=live)


def steps_with(**parts):
    unused = {field.name: None for field in dataclasses.fields(ReconcileSteps) if field.init}
    return ReconcileSteps(**unused | parts)


def map_guard(daemon, stale_paths=None):
    host = make_reconcile_host()
    return MapGuard(daemon, MemoryRecords(), host.sizes, lambda: 0.0, stale_paths or host.stale_paths, host.activation)


def reconciler_with(paths, daemon, records=None, **host):
    return Reconciler(paths, daemon, records or MemoryRecords(), lambda: 0.0, host=make_reconcile_host(**host))


@pytest.fixture
def paths(tmp_path):
    return HostPaths(tmp_path / "multipath", tmp_path / "state", tmp_path / "mapper", tmp_path / "sys", tmp_path)


# -- before the first write ---------------------------------------------------------------------------------------------


async def test_the_reconciler_of_a_read_only_host_does_not_begin(paths, tmp_path):
    host = make_reconcile_host(in_use=None, read_only=True)
    reconciler = Reconciler(paths, DaemonControl(None, DaemonTiming()), MemoryRecords(), host=host)
    for write in (reconciler.recover, lambda: reconciler.converge(desired(DATA))):
        with pytest.raises(MonitorModeError):
            await write()
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(
    ("defaults", "fates"),
    [
        ("find_multipaths strict", []),
        ("find_multipaths strict\nuser_friendly_names yes", ["renamed"]),
        ("find_multipaths greedy", ["removed"]),
    ],
)
def test_an_unmanaged_map_that_the_files_do_not_preserve_forbids_the_write(defaults, fates):
    live = snapshot({A: "data", B: "mpathb"}, defaults)
    errors = answered(preflight_errors(new_plan(DATA, live=live)))
    assert len(errors) == len(fates)
    for error, fate in zip(errors, fates, strict=True):
        assert error.code == "foreign-map-affected" and fate in error.message and "mpathb" in error.message


def test_no_name_is_predicted_from_a_bindings_file_that_cannot_be_read(paths):
    answers = {probes.BINDINGS: lambda live: bound_names(paths, live)}
    paths.conf_dir.mkdir(parents=True)
    (paths.conf_dir / "local.conf").write_text("defaults {\nuser_friendly_names yes\n}\n")
    live = snapshot({A: "mpatha"})
    assert answered(next_names(live, paths.foreign_files(), live.names), answers) == {A: ""}, "without the file, the next name is unknown"
    paths.bindings.mkdir()
    with pytest.raises(UnavailableError) as refused:
        answered(next_names(live, paths.foreign_files(), live.names), answers)
    assert refused.value.code == "foreign-map-affected"


def test_a_retiring_lun_that_the_verified_files_lack_changes_nothing():
    wanted = dataclasses.replace(desired(DATA), retiring=frozenset({B}))
    for verified in ({}, desired(DATA).rendered.files):
        assert with_retiring_luns(wanted, verified) is wanted


@pytest.mark.parametrize(("code", "still_applies"), [(FOREIGN_MAP_AFFECTED, True), (MAP_AT_RISK, False)])
def test_only_a_refusal_for_names_outlasts_the_upgrade_from_the_first_release(code, still_applies):
    failed = ApplyOutcome(ApplyState.FAILED, desired(DATA).digest, errors=(ApplyError(code, "refused"),), keeps_names=False)
    assert is_refused_since_first_release(new_plan(DATA, host=observed(records=JournalState(outcome=failed)))) == still_applies


async def test_a_preview_fails_with_any_error_but_that_of_an_unreachable_daemon(paths):
    reconciler = reconciler_with(paths, ScriptedDaemon(error=DaemonDown("gone")))
    assert not (await reconciler.preview(desired(DATA))).daemon
    with pytest.raises(UnavailableError, match="unreadable"):
        await reconciler.preview(dataclasses.replace(desired(DATA), error=UnavailableError("unreadable", code=WRITE_FAILED)))


async def staged_files(plan):
    staged = []
    async with steps_with(dropins=SimpleNamespace(prepare=staged.extend, clear_temporaries=lambda: None)).stage_files(plan):
        return staged


async def test_the_files_of_a_rollback_are_staged_unless_the_apply_is_a_teardown():
    saved = desired(Lun(A, "former")).rendered.files
    assert (MAIN_DROP_IN, saved[MAIN_DROP_IN]) in await staged_files(new_plan(DATA, host=observed(installed=saved)))
    assert await staged_files(new_plan(host=observed(installed=saved))) == []


async def test_the_file_that_frees_the_names_of_a_swap_is_staged():
    plan = new_plan(DATA, Lun(B, "other"), live=snapshot({A: "other", B: "data"}))
    assert (MAIN_DROP_IN, plan.freeing_main(plan.main)) in await staged_files(plan)


# -- the files and the reconfigure ----------------------------------------------------------------------------------------


async def test_a_daemon_that_is_too_slow_for_the_last_check_postpones_the_reconfigure():
    with pytest.raises(ReconfigurePending):
        await steps_with(map_guard=map_guard(ScriptedDaemon(error=DaemonTimeout("no reply")))).reload(Attempt.of(new_plan(DATA)))


async def test_an_alias_moves_to_another_lun_only_after_its_map_has_released_it():
    plan = new_plan(DATA, Lun(B, "other"), live=snapshot({A: "other", B: "data"}))
    await steps_with(daemon=ScriptedDaemon(snapshot({A: A, B: B})))._wait_for_freed_names(plan)
    with pytest.raises(ReconfigureFailed):
        await steps_with(daemon=ScriptedDaemon(plan.live))._wait_for_freed_names(plan)


async def test_a_rollback_restores_the_files_although_the_daemon_has_ended():
    restored = []
    steps = steps_with(daemon=ScriptedDaemon(error=DaemonDown("gone")), dropins=SimpleNamespace(restore=restored.append))
    saved = desired(Lun(A, "former")).rendered.files
    attempt = Attempt.of(new_plan(DATA, host=observed(installed=saved)))
    attempt.has_reconfigured = True

    async def reload(_, is_rollback):
        raise DaemonDown("gone")

    steps.failpoint = lambda _: None
    steps.reload = reload
    with pytest.raises(DaemonDown):
        await steps.restore(attempt)
    assert restored == [saved]


@pytest.mark.parametrize(
    ("has_reconfigured", "journal", "is_restored"),
    [(False, None, True), (True, None, False), (False, Journal("interrupted", {}), False)],
)
async def test_new_names_are_withdrawn_only_if_the_daemon_cannot_have_read_them(has_reconfigured, journal, is_restored):
    attempt = Attempt.of(new_plan(DATA, host=observed(records=JournalState(journal))))
    attempt.has_reconfigured = has_reconfigured
    restored = []
    await steps_with(dropins=SimpleNamespace(restore=restored.append)).withdraw_files(attempt)
    assert bool(restored) == is_restored


@pytest.mark.parametrize(("risk", "attempts"), [(MapsAtRisk, 1), (PlanOutdated, 2)])
async def test_a_refusal_by_the_last_look_postpones_the_apply_and_only_an_outdated_plan_is_repeated(paths, monkeypatch, risk, attempts):
    written = []

    async def write(_, attempt):
        written.append(attempt)
        assert len(written) <= attempts
        raise risk([Finding(MAP_AT_RISK, "the map would shrink")])

    monkeypatch.setattr(ApplyTransaction, "write", write)
    outcome = await reconciler_with(paths, ScriptedDaemon(snapshot({}), MapStates({}, PATHS))).converge(desired(DATA))
    assert (outcome.state, [error.code for error in outcome.errors], len(written)) == (ApplyState.PENDING, [MAP_AT_RISK], attempts)


async def test_the_rename_of_a_reconfigure_is_reported_when_the_attempt_ends(paths):
    async def run(planning):
        return answered(planning)

    renames = []
    installed = desired(DATA).rendered.files
    daemon = ScriptedDaemon(snapshot({A: "former"}), MapStates({}, {}))
    steps = steps_with(
        paths=paths,
        dropins=SimpleNamespace(installed=lambda: installed),
        daemon=daemon,
        map_guard=map_guard(daemon),
        prober=SimpleNamespace(run=run),
        rename_log=RenameLog(renames.append),
        host=make_reconcile_host(),
    )
    await steps._take_last_look(Attempt.of(new_plan(DATA, live=daemon.last)), is_rollback=False)
    daemon.states = MapStates({A: QUEUEING_MAP}, PATHS)
    await steps.rename_log.finish(daemon)
    assert renames == [Rename(A, "former", "data")]


# -- afterwards -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("states", "is_stale", "added"),
    [
        (MapStates({}, PATHS), False, [A]),
        (MapStates({}, PATHS), True, []),
        (MapStates({A: QUEUEING_MAP}, PATHS), False, []),
        (MapStates({}, {}), False, []),
    ],
    ids=["missing", "stale paths", "created meanwhile", "paths gone meanwhile"],
)
async def test_a_missing_map_is_created_only_on_paths_that_still_lead_to_its_lun(states, is_stale, added):
    stale = {A: Finding(MAP_AT_RISK, "another disk answers")} if is_stale else {}

    async def stale_paths(*_):
        return stale

    daemon = ScriptedDaemon(snapshot({}), states)
    result = await MissingMaps(daemon, map_guard(daemon, stale_paths), make_reconcile_host().direct_use, (), "n1").create([A])
    assert (daemon.added, result) == (added, (bool(added), stale))


@pytest.mark.parametrize(
    ("before", "after", "codes"),
    [
        ({}, {"read_only": True}, ["map-harmed"]),
        ({"read_only": True}, {}, ["map-changed"]),
        ({"queueing": "5 chk"}, {"queueing": "off", "queues": False}, ["map-harmed"]),
        ({"queueing": "5 chk"}, {"queueing": "off", "queues": False, "active_paths": 0}, []),
        ({"queueing": "off", "queues": False, "active_paths": 0}, {"queueing": "9 sec", "active_paths": 0}, ["map-changed"]),
        ({"queueing": "off", "queues": False, "active_paths": 0}, {"queueing": "5 chk"}, []),
    ],
    ids=["read-only", "writable", "queueing lost", "retries ran out", "retries restarted", "a path returned"],
)
def test_a_change_of_access_or_queueing_is_reported_unless_the_paths_explain_it(before, after, codes):
    snapshots = [MapStates({A: QUEUEING_MAP._replace(**fields)}, PATHS) for fields in (before, after)]
    assert [note.code for note in side_effects(new_plan(DATA), *snapshots)] == codes


async def test_an_unchanged_host_is_verified_without_another_query(paths):
    steps = steps_with(paths=paths, daemon=ScriptedDaemon(error=DaemonDown("gone")), host=make_reconcile_host())
    assert not (await steps.read_back(Attempt.of(new_plan()), untouched=snapshot({}))).errors


@pytest.mark.parametrize(("ready", "calls"), [((B,), ["settle"]), ((), [])])
async def test_an_apply_that_names_no_map_waits_for_udev_only_before_it_removes_a_line(ready, calls):
    udev = ScriptedUdev()
    plan = dataclasses.replace(new_plan(DATA, live=snapshot({A: "data"})), pruning=Pruning(ready))
    await steps_with(host=make_reconcile_host(udev=udev)).wait_for_udev(plan)
    assert udev.calls == calls


async def test_a_failed_trigger_is_retried_although_no_outcome_has_its_note():
    udev = ScriptedUdev("udevadm failed")
    steps = steps_with(host=make_reconcile_host(udev=udev))
    plan = new_plan(DATA, live=snapshot({}))
    await steps.trigger(Attempt.of(plan), [A])
    await steps.retry_triggers(Attempt.of(plan), plan.live)
    assert udev.calls == [["sda"], ["sda"]]


async def test_an_apply_that_writes_nothing_retries_the_trigger_and_stores_its_outcome(paths):
    records = MemoryRecords()
    await JournalStore(records).record(ApplyOutcome(ApplyState.IN_SYNC, "d0", notes=(ApplyError(UDEV_NOT_TOLD, "udevadm failed"),)))
    udev = ScriptedUdev()
    outcome = await reconciler_with(paths, ScriptedDaemon(snapshot({})), records, udev=udev).converge(desired())
    assert (udev.calls, outcome.notes) == ([["sda"]], ())
    assert (await JournalStore(records).load()).outcome == outcome


async def test_a_rename_between_two_applies_is_reported(paths):
    renames = []
    daemon = ScriptedDaemon()
    reconciler = reconciler_with(paths, daemon, on_rename=renames.append)
    for name in ("former", "data"):
        daemon.last = snapshot({A: name})
        await reconciler.converge(desired())
    assert renames == [Rename(A, "former", "data")]


@pytest.mark.parametrize(("has_reconfigured", "is_in_effect"), [(True, True), (True, False), (False, True)])
async def test_built_in_values_are_learned_only_from_files_that_the_daemon_has_just_read(paths, has_reconfigured, is_in_effect):
    live = dataclasses.replace(snapshot({}), config=read_conf("devices {\ndevice {\nvendor LAB\nproduct SAN\nno_path_retry 30\n}\n}\n"))
    attempt = Attempt.of(new_plan(DATA, live=live))
    attempt.has_reconfigured = has_reconfigured
    attempt.is_in_effect = is_in_effect
    committed = await reconciler_with(paths, ScriptedDaemon(live))._transaction._committed_files(attempt, {})
    assert (("LAB", "SAN", None, "no_path_retry", "30") in committed.built_in) == (has_reconfigured and is_in_effect)


@pytest.mark.parametrize(("code", "differing"), [(WAITING_IO, {A}), (WRITE_FAILED, set())])
def test_a_failed_apply_reports_drift_only_if_its_errors_concern_single_maps(paths, code, differing):
    failed = ApplyOutcome(ApplyState.FAILED, "d1", errors=(ApplyError(code, "failed"),))
    assert reconciler_with(paths, None)._with_drift(new_plan(DATA), failed, [], frozenset({A})).differing == differing


@pytest.mark.parametrize(("has_read_daemon", "applied", "is_kept"), [(True, "d1", False), (True, "d0", True), (False, "d1", True)])
async def test_the_local_values_are_updated_only_for_files_that_are_in_effect(paths, has_read_daemon, applied, is_kept):
    live = snapshot({A: "data"})
    outcome = ApplyOutcome(ApplyState.FAILED, "d1", applied, local_values=(LocalValue("/etc/multipath.conf", "failback", "manual"),))
    plan = new_plan(DATA, live=live if has_read_daemon else None)
    assert bool((await reconciler_with(paths, ScriptedDaemon(live))._with_local_values(plan, outcome)).local_values) == is_kept


@pytest.mark.parametrize(("live", "wwids"), [(snapshot({A: "former"}), [A]), (None, [])])
def test_a_kept_name_has_a_note_if_the_maps_were_read(paths, live, wwids):
    outcome = ApplyOutcome(ApplyState.IN_SYNC, "d1", kept={A: KeptName(A, "former", "data", "it is mounted")})
    notes = reconciler_with(paths, ScriptedDaemon(live))._with_last_notes(new_plan(DATA, live=live), outcome).notes
    assert [note.wwid for note in notes] == wwids
