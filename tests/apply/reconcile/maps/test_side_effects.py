"""Changes of multipathd's queueing value while the kernel keeps queueing."""

from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from apply.cells.apply_outcome import ApplyOutcome, merge_error_history
from apply.config.model import build_model
from apply.files.render import render_drop_ins
from apply.multipathd.map_states import PathState, parse_map_line
from apply.reconcile.desired import DesiredState
from apply.reconcile.maps.side_effects import _path_changes, _queueing_changes, is_undone, side_effects
from scripts.golden.host.side_effects import OUTCOME
from tests.apply.reconcile.planning import observed, planned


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
