"""The history of the paths that an agent stores for its next run."""

from pathlib import Path

import msgspec
import pytest

from apply.health.holddown import HoldDownState, update_holddown, with_holddown
from apply.health.path_history import FLAP_SECONDS, PathHistory
from apply.health.saved_history import SavedHistory, histories_to_save, resumed_holds, verdicts_to_save
from apply.health.sick.detector import Errors, ErrorWindow, Latency, PathRecord
from scripts.golden.host.link_ages import OTHER_DISKS, PATH_HISTORY
from store.health.cells import MULTIPATH_MAP, Cell

FLAPPED = PathHistory(frozenset("ab"), failures={"a": (80.0, 90.0, 100.0)}, flapping_until={"a": 100 + FLAP_SECONDS})


def first_poll(history, now, **classes):
    """Return the cell and the history after the first poll of a new agent."""
    saved = histories_to_save({"lun": HoldDownState("degraded", ("path-failed",), history=history)})
    cell = Cell(MULTIPATH_MAP, "lun", "healthy", (), {"path_list": [{"id": path, "class": cls} for path, cls in classes.items()]})
    hold = update_holddown(resumed_holds(saved)["lun"], cell, now)
    return with_holddown(cell, hold, 0), hold.history


@pytest.mark.parametrize(("now", "reasons"), [(200, ("flapping",)), (101 + FLAP_SECONDS, ())])
def test_a_path_is_flapping_for_as_long_as_without_the_restart(now, reasons):
    cell, _ = first_poll(FLAPPED, now, a="active", b="active")
    assert cell.reasons == reasons


def test_a_path_that_is_down_at_the_start_has_not_failed_just_then():
    _, history = first_poll(FLAPPED, 200, a="active", b="failed")
    assert history.failures == FLAPPED.failures


def test_equal_histories_are_stored_once_and_empty_ones_never():
    holds = {name: HoldDownState("healthy", (), history=FLAPPED) for name in "xy"} | {"z": HoldDownState("healthy", ())}
    assert [shared.ids for shared in histories_to_save(holds)] == [("x", "y")]


@pytest.mark.parametrize(("saved", "now", "is_kept"), [("one", "one", True), ("one", "two", False), ("", "", False)])
def test_a_history_is_valid_only_in_its_boot(saved, now, is_kept):
    assert bool(SavedHistory(saved, PATH_HISTORY.maps).in_boot(now).maps) == is_kept


def test_only_verdicts_are_stored_and_further_evidence_rarely_changes_them():
    def saved(at):
        slow = PathRecord(Latency(True, at % 7, at))
        erring = PathRecord(errors=Errors(True, (ErrorWindow(at, 9, 0),), at))
        return verdicts_to_save({"lun": {"a": slow, "b": erring, "c": PathRecord(Latency(False, 20, at))}})

    assert saved(121) == saved(179) == {"lun": {"a": PathRecord(Latency(True, 0, 120)), "b": PathRecord(errors=Errors(True, (), 120))}}


@pytest.mark.parametrize(("name", "history"), [("path_history-1", PATH_HISTORY), ("other_disks-1", OTHER_DISKS)])
def test_the_golden_record_is_read(name, history):
    golden = Path(__file__).parents[2] / "data/golden" / name / "paths.json"
    assert msgspec.json.decode(golden.read_bytes(), type=SavedHistory) == history
