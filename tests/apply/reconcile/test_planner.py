"""The tables of cases of the planner's guards."""

from dataclasses import replace

import msgspec
import pytest

from apply.cells.apply_outcome import ApplyError, ApplyOutcome, ApplyState
from apply.config.model import Lun
from apply.files.find_multipaths import FindMultipaths
from apply.files.friendly_names import friendly_names_file, names_in_drop_in
from apply.files.render import MAIN_DROP_IN, NAMES_DROP_IN, RenderedFile, hashes_of
from apply.multipathd.client import DaemonDown, NotInstalled
from apply.multipathd.topology import DaemonPath, Map, PathGroup, Topology
from apply.reconcile import probes
from apply.reconcile.journal import CheckerSettings, CheckerTrial, Journal, JournalState, OwnedLine, RejectedChecker
from apply.reconcile.maps.retiring import check_pruning
from apply.reconcile.names.keeper import last_refusals
from apply.reconcile.plan import Action, Mode, Naming
from apply.reconcile.preflight import lost_names, name_conflicts, preflight_errors, with_unverified_aliases
from apply.reconcile.unmanaged_maps import names_of_absent_luns, with_preserved_names
from apply.syntax.reader import read_conf
from apply.volumes.names.model import Rename, RenameVerdict
from store.codes.finding import Finding
from store.codes.host import ALIAS_CONFLICT, FOREIGN_MAP_AFFECTED, MAP_AT_RISK, WWID_CREATE_FAILED
from tests.apply.reconcile.planning import MOUNTED, OPEN, OWN_FILE, ModelHost, allow_list, answered, friendly_host, observed, planned
from tests.apply.reconcile.restartable_host import A, B, C, desired

DATA = desired(Lun(A, "data"))
BARE = ModelHost(visible=(A, B))
APPLIED = BARE.after(BARE.plan(DATA))
SETTINGS = CheckerSettings("", "")
REJECTED = JournalState(rejected_checkers=(RejectedChecker(CheckerTrial(("LAB", "SAN"), "tur", SETTINGS, None), "rdac", A, "data"),))
FIRST_RELEASE = JournalState(outcome=ApplyOutcome(ApplyState.FAILED, DATA.digest, errors=(ApplyError(FOREIGN_MAP_AFFECTED, "refused"),)))
LATER_RELEASE = JournalState(outcome=msgspec.structs.replace(FIRST_RELEASE.outcome, keeps_names=True))
INTERRUPTED = replace(APPLIED.files.records, journal=Journal("d0", {}, saved=APPLIED.files.records.committed.hashes))
RISK = {probes.STALE_PATHS: lambda _: {B: Finding(MAP_AT_RISK, "a path leads to another disk")}}
OCCUPIED = {probes.OTHER_DEVICES: lambda names: dict.fromkeys(names, Finding(ALIAS_CONFLICT, "occupied"))}


def host_with(**fields):
    return replace(BARE, files=observed(**fields))


def applied_with(**fields):
    return replace(APPLIED, files=replace(APPLIED.files, **fields))


def waiting(wanted):
    return replace(wanted, may_remove=False, waits=True)


def failing(error):
    return {probes.SNAPSHOT: lambda _: error}


EDITED = host_with(installed={MAIN_DROP_IN: RenderedFile(b"# by hand\n", 0o644)})
NO_TOOLS = failing(NotInstalled("no multipathd"))
NO_QUESTION = {probes.SNAPSHOT: lambda _: pytest.fail("multipathd was asked")}
CASES = {
    "unknown version": (BARE, replace(DATA, error=DaemonDown("down")), Mode.NORMAL, NO_QUESTION, Action.FAIL),
    "unknown version in a teardown": (APPLIED, replace(desired(), error=DaemonDown("down")), Mode.NORMAL, {}, Action.WRITE),
    "edited file": (EDITED, DATA, Mode.FORCED, NO_QUESTION, Action.HOLD),
    "removal that must wait": (APPLIED, desired(may_remove=False), Mode.NORMAL, {}, Action.HOLD),
    "rename that needs consent": (APPLIED, waiting(desired(Lun(A, "other"))), Mode.NORMAL, {}, Action.HOLD),
    "tools needed": (BARE, DATA, Mode.NORMAL, NO_TOOLS, Action.FAIL),
    "tools not needed": (BARE, replace(DATA, needed=False), Mode.NORMAL, NO_TOOLS, Action.WITHOUT_DAEMON),
    "teardown without tools": (APPLIED, desired(), Mode.NORMAL, NO_TOOLS, Action.WITHOUT_DAEMON),
    "teardown while the daemon is down": (APPLIED, desired(), Mode.NORMAL, failing(DaemonDown("down")), Action.FAIL),
    "rejected checker": (host_with(records=REJECTED), DATA, Mode.NORMAL, {}, Action.ROLL_BACK),
    "rejected checker, forced": (host_with(records=REJECTED), DATA, Mode.FORCED, {}, Action.WRITE),
    "preflight before risks": (BARE, DATA, Mode.NORMAL, OCCUPIED | RISK, Action.REFUSE),
    "user of a path": (BARE, DATA, Mode.NORMAL, {probes.PATH_USERS: lambda _: {A: "a unit is bound to it"}}, Action.REFUSE),
    "written": (APPLIED, DATA, Mode.NORMAL, OCCUPIED | RISK, Action.VERIFY),
    "written by an interrupted apply": (applied_with(records=INTERRUPTED), DATA, Mode.NORMAL, {}, Action.WRITE),
    "first release": (host_with(records=FIRST_RELEASE), DATA, Mode.NORMAL, {}, Action.REPEAT_REFUSAL),
    "first release, forced": (host_with(records=FIRST_RELEASE), DATA, Mode.FORCED, {}, Action.WRITE),
    "refused by a later release": (host_with(records=LATER_RELEASE), DATA, Mode.NORMAL, {}, Action.WRITE),
    "map at risk, but only the backups are missing": (applied_with(backups={}), DATA, Mode.NORMAL, RISK, Action.WRITE),
    "map at risk": (BARE, DATA, Mode.NORMAL, RISK, Action.POSTPONE),
    "new LUN": (BARE, DATA, Mode.NORMAL, {}, Action.WRITE),
}


@pytest.mark.parametrize(("host", "wanted", "mode", "answers", "action"), CASES.values(), ids=CASES)
def test_the_action(host, wanted, mode, answers, action):
    assert host.plan(wanted, mode, answers).decision.action is action


@pytest.mark.parametrize(
    ("is_allowed", "is_needed_at_boot", "is_deferred", "withdrawn"),
    [(False, False, True, ()), (True, False, True, (A,)), (True, True, False, ())],
)
def test_a_lun_that_must_not_get_a_map_has_no_line_unless_the_boot_needs_it(is_allowed, is_needed_at_boot, is_deferred, withdrawn):
    host = replace(APPLIED if is_allowed else BARE, maps={}, users={A: "listed in fstab"} if is_needed_at_boot else {})
    plan = host.plan(DATA, answers={probes.NEW_MAP_ERRORS: lambda disks: dict.fromkeys(disks, Finding(WWID_CREATE_FAILED, "in use"))})
    assert (A in plan.target.deferred_maps, plan.changes.append, plan.lines_to_withdraw) == (is_deferred, (), withdrawn)


@pytest.mark.parametrize(
    ("case", "by_default", "accepted", "accepted_for_boot"),
    [
        ("rename unmanaged", True, False, True),
        ("drop unmanaged", True, False, False),
        ("take over used", True, False, True),
        ("take over unused", False, False, True),
    ],
)
def test_the_lost_names(case, by_default, accepted, accepted_for_boot):
    def is_refused(*, accept_renames, boot):
        host = friendly_host((A, B), {B} if "unmanaged" in case else {A}, accept_renames=accept_renames)
        if case == "drop unmanaged":
            host = replace(host, files=observed(foreign={OWN_FILE: "defaults {\nfind_multipaths yes\n}\n"}, accept_renames=accept_renames))
        answers = {
            probes.MAP_USERS: lambda names: {A: (names[A], OPEN)} if case == "take over used" else {},
            probes.BOOT_NAMES: lambda names: dict.fromkeys(names, Finding(FOREIGN_MAP_AFFECTED, "in fstab")) if boot else {},
        }
        return bool(answered(lost_names(planned(DATA, host.files, live=host.snapshot())), answers))

    assert is_refused(accept_renames=False, boot=True) == by_default
    assert is_refused(accept_renames=True, boot=False) == accepted
    assert is_refused(accept_renames=True, boot=True) == accepted_for_boot


@pytest.mark.parametrize(
    ("names", "reassigned", "is_refused"),
    [
        ({A: "data"}, {}, True),
        ({A: "data"}, {B: MOUNTED}, True),
        ({A: "data"}, {B: ""}, False),
        ({A: "data", B: "other"}, {}, False),
    ],
    ids=["unmanaged holder", "removed holder in use", "removed holder", "renamed holder"],
)
def test_the_alias_of_another_map(names, reassigned, is_refused):
    live = replace(BARE, maps={B: "data"}).snapshot()
    assert bool(answered(name_conflicts(names, live, reassigned))) == is_refused


@pytest.mark.parametrize(
    ("verdict", "refuses_planned", "refuses_rollback"),
    [
        (RenameVerdict(MOUNTED, may_stop_user=True), True, True),
        (RenameVerdict("fstab has the name"), True, False),
        (RenameVerdict(opener="e2fsck has it open", is_being_checked=True), True, False),
        (RenameVerdict(opener="dd has it open"), False, False),
        (RenameVerdict(), False, False),
    ],
)
def test_the_last_look_at_a_rename(verdict, refuses_planned, refuses_rollback):
    rename = Rename(A, "old", "data")
    plan = planned(DATA, observed(), naming=Naming({A: rename}))
    assert bool(last_refusals(plan, [rename], {A: verdict})) == refuses_planned
    assert bool(last_refusals(plan, [Rename(A, "data", "old")], {A: verdict})) == refuses_rollback


@pytest.mark.parametrize(
    ("has_line", "is_used", "was_written_back", "mode", "is_ready"),
    [
        (False, True, True, Mode.NORMAL, True),
        (True, False, True, Mode.NORMAL, False),
        (True, False, True, Mode.FORCED, True),
        (True, True, False, Mode.FORCED, False),
        (True, False, False, Mode.NORMAL, True),
    ],
)
def test_the_removal_of_a_line(has_line, is_used, was_written_back, mode, is_ready):
    row = OwnedLine(0.0, "", confirmed=True, deferred_until=2.0 if was_written_back else 0.0)
    plan = replace(planned(DATA, observed(records=JournalState(owned={B: row}))), mode=mode)
    users = {probes.MAP_USERS: lambda _: {B: ("old", OPEN)} if is_used else {}}
    pruning = answered(check_pruning(plan, allow_list([B] if has_line else []), 1.0), users)
    assert (pruning.ready, [error.wwid for error in pruning.postponed]) == (((B,), []) if is_ready else ((), [B]))


def test_a_names_file_that_loses_one_name_and_gains_another_is_written_with_both_changes():
    host = friendly_host((A, B, C), {A, B, C})
    interrupted = {NAMES_DROP_IN: friendly_names_file({A: "mpatha", B: "mpathb"})}
    records = JournalState(Journal("d0", {NAMES_DROP_IN: tuple(hashes_of(interrupted).values())}))
    plan = replace(host, files=replace(host.files, installed=interrupted, records=records)).plan(DATA)
    assert names_in_drop_in(plan.changes.install) == {B: "mpathb", C: "mpathc"}
    assert list(plan.changes.install) == [NAMES_DROP_IN, MAIN_DROP_IN]


def test_only_a_host_on_which_everything_is_written_is_reloaded():
    changed = replace(applied_with(fingerprint="changed"), maps={A: "wrong"})
    assert changed.plan(DATA).reloads
    assert not replace(changed, files=replace(changed.files, backups={})).plan(DATA).reloads


def test_a_plan_without_the_daemon_frees_no_name():
    plan = planned(DATA, observed())
    assert (plan.to_free, plan.must_free_names) == (frozenset(), False)


def test_a_forced_apply_on_a_waiting_node_needs_the_maps_to_decide_what_it_withholds():
    replies = iter([DaemonDown("restarting"), APPLIED.snapshot()])
    with pytest.raises(DaemonDown):
        APPLIED.plan(waiting(desired(Lun(A, "data"), Lun(B, "new"))), Mode.FORCED, {probes.SNAPSHOT: lambda _: next(replies)})


def test_a_waiting_node_asks_for_no_consent_if_it_loses_nothing():
    plan = APPLIED.plan(waiting(desired(Lun(A, "data"), Lun(B, "new"))))
    assert (plan.decision.action, plan.withheld, plan.notes) == (Action.WRITE, (), ())


@pytest.mark.parametrize("waits", [False, True])
def test_shorter_queueing_needs_consent_only_on_a_waiting_node(waits):
    host = replace(BARE.after(BARE.plan(desired(Lun(A, "data"), no_path_retry="queue"))), users={A: MOUNTED})
    failed = PathGroup(paths=(DaemonPath(dev="sda", dev_t="8:0", dm_st="failed", dev_st="running", chk_st="faulty"),))
    queueing = Map(uuid=A, name="data", queueing="on", features="1 queue_if_no_path", path_groups=(failed,))
    live = replace(host.snapshot(), topology=Topology((queueing,)))
    wanted = desired(Lun(A, "data"), no_path_retry="fail")
    plan = host.plan(waiting(wanted) if waits else wanted, answers={probes.SNAPSHOT: lambda _: live})
    assert (list(plan.keeping.kept), bool(plan.withheld)) == ([A], waits)


def test_an_unmanaged_map_causes_no_write_on_a_host_in_the_desired_state():
    host = applied_with(foreign={"/etc/multipath/conf.d/99.conf": "defaults {\nuser_friendly_names yes\n}\n"})
    plan = replace(host, maps={A: "data", B: "mpathb"}).plan(DATA)
    assert (plan.decision.action, plan.changes.install) == (Action.VERIFY, {})


@pytest.mark.parametrize(("pinned", "lines"), [(True, (B,)), (False, ())])
def test_an_unmanaged_map_needs_no_line_while_the_host_maps_every_lun(pinned, lines):
    host = replace(host_with(foreign={OWN_FILE: "defaults {\nfind_multipaths greedy\n}\n"}), maps={B: B})
    plan = host.plan(replace(DATA, find_multipaths=FindMultipaths(pinned, host_value="greedy")))
    assert (plan.decision.action, plan.unmanaged_wwids) == (Action.WRITE, lines)


@pytest.mark.parametrize(
    ("defaults", "names"),
    [
        ("user_friendly_names yes", {B: "mpathb"}),
        ("user_friendly_names no", {}),
        ("user_friendly_names yes\nbindings_file /srv/bindings", {}),
    ],
)
def test_an_absent_lun_has_a_name_only_in_a_bindings_file_that_multipathd_uses(defaults, names):
    host = host_with(foreign={OWN_FILE: f"defaults {{\n{defaults}\n}}\n"}, bindings=f"mpathb {B}\n", allowed=allow_list([B]))
    assert names_of_absent_luns(planned(DATA, host.files, live=host.snapshot())) == names


@pytest.mark.parametrize(("hidden", "codes"), [(B, [FOREIGN_MAP_AFFECTED]), (C, [])])
def test_new_overrides_must_not_hide_an_unmanaged_map(hidden, codes):
    host = replace(host_with(allowed=allow_list([B])), maps={B: B})
    wanted = desired(Lun(A, "data"), overrides=f"blacklist {{\nwwid {hidden}\n}}\n")
    assert [error.code for error in answered(preflight_errors(planned(wanted, host.files, live=host.snapshot())))] == codes


@pytest.mark.parametrize(("journal", "reassigned"), [(Journal("d0", {}), {B: ""}), (None, {})])
def test_an_alias_that_no_file_sets_is_taken_from_its_map_only_after_an_interrupted_apply(journal, reassigned):
    loaded = read_conf(f"multipaths {{\nmultipath {{\nwwid {B}\nalias data\n}}\n}}\n")
    live = replace(replace(BARE, maps={B: "data"}).snapshot(), config=loaded)
    plan = planned(DATA, observed(records=JournalState(journal)), live=live)
    assert answered(with_unverified_aliases(plan)).reassigned == reassigned


@pytest.mark.parametrize(("withholds", "names"), [(True, {A: "former"}), (False, {})])
def test_a_configured_lun_keeps_its_preserved_name_while_changes_are_withheld(withholds, names):
    wanted = desired(Lun(A))
    host = observed(installed={**wanted.rendered.files, NAMES_DROP_IN: friendly_names_file({A: "former"})})
    target, _ = answered(with_preserved_names(wanted, host, withholds=withholds))
    assert names_in_drop_in(target.rendered.files) == names
