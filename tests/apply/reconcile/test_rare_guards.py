"""Guards of an apply whose moments a simulated multipathd cannot produce reliably. Each part runs alone, with a scripted daemon."""

import dataclasses
from types import SimpleNamespace

import pytest

from apply.cells.apply_outcome import ApplyError, ApplyOutcome, ApplyState
from apply.config.model import Lun
from apply.files.host_paths import HostPaths
from apply.multipathd.client import DaemonDown, DaemonTimeout
from apply.multipathd.control import DaemonControl, DaemonTiming, ReconfigureFailed, ReconfigurePending
from apply.multipathd.map_states import MapState, MapStates, PathState
from apply.multipathd.topology import DaemonSnapshot, LunPaths, Map, Topology
from apply.reconcile import probes
from apply.reconcile.attempt import Attempt
from apply.reconcile.journal import Journal, JournalState
from apply.reconcile.maps.missing import MissingMaps
from apply.reconcile.maps.reconfigure_guard import MapGuard
from apply.reconcile.maps.retiring import with_retiring_luns
from apply.reconcile.maps.side_effects import side_effects
from apply.reconcile.names.keeper import next_names
from apply.reconcile.preflight import is_refused_since_first_release, preflight_errors
from apply.reconcile.prober import bound_names
from apply.reconcile.reconciler import Reconciler
from apply.reconcile.steps import ReconcileSteps
from apply.syntax.reader import read_conf
from store.codes.finding import Finding
from store.codes.host import FOREIGN_MAP_AFFECTED, MAP_AT_RISK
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

    async def poll_until(self, check, _acceptable):
        return check(await self.read())

    async def add_map(self, wwid):
        self.added.append(wwid)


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
