"""The tables of cases of the planner's guards."""

from dataclasses import replace

import pytest

from apply.cells.apply_outcome import ApplyError, ApplyOutcome, ApplyState
from apply.config.model import Lun
from apply.files.friendly_names import friendly_names_file, names_in_drop_in
from apply.files.render import MAIN_DROP_IN, NAMES_DROP_IN, RenderedFile, hashes_of
from apply.multipathd.client import DaemonDown, NotInstalled
from apply.reconcile import probes
from apply.reconcile.journal import CheckerSettings, CheckerTrial, Journal, JournalState, OwnedLine, RejectedChecker
from apply.reconcile.maps.retiring import check_pruning
from apply.reconcile.names.keeper import last_refusals
from apply.reconcile.plan import Action, Mode, Naming
from apply.reconcile.preflight import lost_names, name_conflicts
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
RISK = {probes.STALE_PATHS: lambda _: {B: Finding(MAP_AT_RISK, "a path leads to another disk")}}
OCCUPIED = {probes.OTHER_DEVICES: lambda names: dict.fromkeys(names, Finding(ALIAS_CONFLICT, "occupied"))}


def host_with(**fields):
    return replace(BARE, files=observed(**fields))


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
    "tools needed": (BARE, DATA, Mode.NORMAL, NO_TOOLS, Action.FAIL),
    "tools not needed": (BARE, replace(DATA, needed=False), Mode.NORMAL, NO_TOOLS, Action.WITHOUT_DAEMON),
    "teardown without tools": (APPLIED, desired(), Mode.NORMAL, NO_TOOLS, Action.WITHOUT_DAEMON),
    "teardown while the daemon is down": (APPLIED, desired(), Mode.NORMAL, failing(DaemonDown("down")), Action.FAIL),
    "rejected checker": (host_with(records=REJECTED), DATA, Mode.NORMAL, {}, Action.ROLL_BACK),
    "rejected checker, forced": (host_with(records=REJECTED), DATA, Mode.FORCED, {}, Action.WRITE),
    "preflight before risks": (BARE, DATA, Mode.NORMAL, OCCUPIED | RISK, Action.REFUSE),
    "user of a path": (BARE, DATA, Mode.NORMAL, {probes.PATH_USERS: lambda _: {A: "a unit is bound to it"}}, Action.REFUSE),
    "written": (APPLIED, DATA, Mode.NORMAL, OCCUPIED | RISK, Action.VERIFY),
    "first release": (host_with(records=FIRST_RELEASE), DATA, Mode.NORMAL, {}, Action.REPEAT_REFUSAL),
    "first release, forced": (host_with(records=FIRST_RELEASE), DATA, Mode.FORCED, {}, Action.WRITE),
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
