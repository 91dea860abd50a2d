"""The changes of a map that count as side effects of an apply."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from apply.cells.apply_outcome import ApplyError, ApplyOutcome, merge_error_history
from apply.cells.kept_queueing import KeptQueueing
from apply.config.model import build_model
from apply.files.queueing_file import with_kept_values
from apply.files.render import hashes_of, render_drop_ins
from apply.multipathd.map_states import MapStates, PathState, parse_map_line
from apply.reconcile.desired import DesiredState
from apply.reconcile.journal import CommittedFiles, JournalState
from apply.reconcile.maps.side_effects import _path_changes, _queueing_changes, is_undone, side_effects
from apply.reconcile.plan import Keeping
from scripts.golden.host.side_effects import OUTCOME
from store.codes.host import MAP_HARMED
from tests.apply.reconcile.planning import observed, planned
from tests.apply.reconcile.restartable_host import desired


def queueing_map(queueing, active_paths):
    _, state = parse_map_line(f"wwid|dm-0|64M|{queueing}|{active_paths}|0|rw|1 queue_if_no_path|data")
    return state


def plan_without_changes():
    rendered = render_drop_ins(build_model({}, {}), digest="d1", tools_version=None)
    return planned(DesiredState("d1", rendered, frozenset()), observed())


@pytest.mark.parametrize(("queueing", "codes"), [("11 chk", []), ("on", ["map-harmed"])])
def test_off_during_the_first_path_checks_stands_for_a_number_of_retries(queueing, codes):
    checked, unchecked = queueing_map(queueing, 2), queueing_map("off", 0)
    assert [change.code for change in _queueing_changes(checked, unchecked)] == codes
    assert [change.code for change in _queueing_changes(unchecked, checked)] == codes


def test_a_path_that_arrives_during_an_apply_is_no_side_effect():
    path, refused = PathState(1), PathState(1, listed=False)
    changes = _path_changes({"sda": path, "sdb": refused}, {"sda": path, "sdb": path, "sdc": path})
    assert [change.text for change in changes] == ["multipathd now also uses sdb"]


def test_a_stored_note_keeps_the_former_queueing():
    record = Path(__file__).parents[3] / "data/golden/side_effects-1/outcome.record"
    assert msgspec.msgpack.decode(record.read_bytes(), type=ApplyOutcome) == OUTCOME


@pytest.mark.parametrize(("queueing", "expected"), [("5 chk", True), ("on", False), ("15 chk", False)])
def test_a_note_is_undone_when_the_former_queueing_returns(queueing, expected):
    def snapshot(value):
        return SimpleNamespace(maps={"wwid": queueing_map(value, 2)}, paths={})

    findings = side_effects(plan_without_changes(), snapshot("5 chk"), snapshot("on"))
    [note] = merge_error_history(findings, (), 0.0, counted=False)
    assert is_undone(msgspec.structs.replace(note, message="other words"), snapshot(queueing)) is expected


def test_a_note_stays_without_a_snapshot_or_a_former_queueing():
    note = ApplyError(code=MAP_HARMED, message="the map was shrunk", wwid="wwid")
    assert not is_undone(note, SimpleNamespace(maps={"wwid": queueing_map("", 2)}))
    assert not is_undone(msgspec.structs.replace(note, former_queueing="on"), None)


def codes_of(plan, old, new):
    return [note.code for note in side_effects(plan, MapStates({"wwid": old}, {}), MapStates({"wwid": new}, {}))]


@pytest.mark.parametrize(("names", "codes"), [({}, ["map-changed"]), ({"wwid": "new"}, [])])
def test_only_the_rename_of_an_unmanaged_map_is_a_side_effect(names, codes):
    old = queueing_map("on", 2)
    assert codes_of(replace(plan_without_changes(), names=names), old, old._replace(name="new")) == codes


def test_other_retries_are_a_side_effect_unless_the_plan_edits_the_queueing():
    plan = plan_without_changes()
    old, new = queueing_map("5 chk", 2), queueing_map("7 chk", 2)
    assert codes_of(plan, old, new) == ["map-harmed"]

    keeping = replace(plan, keeping=Keeping({"wwid": KeptQueueing()}))
    files = with_kept_values({}, {"wwid": {"no_path_retry": "5"}})
    releasing = replace(plan, host=observed(installed=files, records=JournalState(committed=CommittedFiles(hashes_of(files), "verified"))))
    overriding = planned(desired(overrides="overrides {\nno_path_retry 7\n}\n"), observed())
    assert [codes_of(editing, old, new) for editing in (keeping, releasing, overriding)] == [[], [], []]


@pytest.mark.parametrize(("active_paths", "queueing", "codes"), [(2, "5 chk", ["map-harmed"]), (0, "on", ["map-harmed"]), (0, "5 chk", [])])
def test_new_queueing_is_a_side_effect_unless_a_returning_path_has_restored_the_retries(active_paths, queueing, codes):
    old = queueing_map("off", active_paths)._replace(queues=False)
    assert codes_of(plan_without_changes(), old, queueing_map(queueing, 2)) == codes
