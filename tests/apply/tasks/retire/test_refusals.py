"""The reasons not to retire a LUN, given one node's inspection."""

from dataclasses import replace

import pytest

from apply.cells.tasks import LunInspection
from apply.tasks.retire.refusals import refusals
from apply.tasks.task import Operation, Task

RETIRE = Task(id="0000000a", operation=Operation.RETIRE, nodes=("n1",), wwid="3600a")
DEAD = replace(RETIRE, operation=Operation.RETIRE_DEAD)


@pytest.mark.parametrize("map_name", ["old", ""])
def test_silent_devices_count_as_dead_only_with_the_override(map_name: str) -> None:
    inspection = LunInspection(complete=True, map_name=map_name, devices=["sda"], silent_paths=["sda"])
    assert [reason.code for reason in refusals(DEAD, inspection)] == ["retire-maybe-outage"]
    assert refusals(replace(DEAD, lose_queued_writes=True), inspection) == []


@pytest.mark.parametrize(("silent", "verdict"), [(["sda", "sdb"], "may not be dead"), (["sda"], "is not dead")])
def test_paths_that_have_not_failed_are_said_to_work_only_if_one_answers(silent: list[str], verdict: str) -> None:
    [reason] = refusals(DEAD, LunInspection(complete=True, map_name="old", usable_paths=["sda", "sdb"], silent_paths=silent))
    assert reason.code == "retire-not-dead" and verdict in reason.message


@pytest.mark.parametrize("map_name", ["old", ""])
def test_only_a_node_with_a_map_advises_ending_its_queueing(map_name: str) -> None:
    inspection = LunInspection(complete=True, lvm_known=True, map_name=map_name, usable_paths=["sda"], map_restored_by=["san"])
    [reason] = refusals(RETIRE, inspection)
    assert (reason.code, "`multipathd disablequeueing map" in reason.hint) == ("retire-map-restored", bool(map_name))
