"""The closing sentences claim only what has happened."""

from dataclasses import replace

import pytest

from agent.cli.commands.tasks.follow import succeeded
from agent.cli.commands.tasks.screens import show_task
from agent.cli.terminal.console import Console
from agent.features.tasks.report import NodeReport
from apply.cells.tasks import TaskProgress
from apply.tasks.task import Operation
from tests.agent.features.tasks.reports import DONE, RETIRE, WWID, report

RESIZE, RESCAN = replace(RETIRE, operation=Operation.RESIZE), replace(RETIRE, operation=Operation.RESCAN)
NOTHING = "No map has grown. The maps already had the LUN's size of 1 GiB."


def part(state="done", **progress):
    return NodeReport(True, state, TaskProgress(size_bytes=1 << 30, **progress))


@pytest.mark.parametrize(
    ("second", "message"),
    [
        (part(grown=False), NOTHING),
        (part(grown=True, message="the map already has grown"), "Resized on n2. No map had to grow on n1."),
        (part(grown=True), "Resized on n2. No map had to grow on n1."),
        (part("running"), "No map had to grow on n1. Not done on n2: still running."),
    ],
)
def test_only_nodes_with_growth_count_as_resized(second, message):
    result = report({"n1": part(grown=False), "n2": second}, RESIZE)
    assert (result["message"], succeeded(result)) == (message, second.state == "done")


@pytest.mark.parametrize(
    ("runner", "hint"),
    [
        (part("manual", code="pvresize-manual"), "Run the command on n2"),
        (part("failed", code="pvresize-too-late"), f"have the new size, run `pathmesh lun resize {WWID} --pvresize` again"),
        (part("failed", code="pvresize-failed"), "Follow the step for n2"),
        (part("waiting", code="resize-path-down"), "ten minutes"),
    ],
)
def test_a_physical_volume_that_has_not_grown_fails_the_command(runner, hint):
    result = report({"n1": part(grown=True), "n2": runner}, replace(RESIZE, pvresize_node="n2"))
    assert not succeeded(result) and hint in result["hint"] and "monitor" not in result["hint"]


@pytest.mark.parametrize("others", [{}, {"joined-later": NodeReport(True)}])
def test_nobody_is_told_to_unmap_a_dead_lun(others):
    result = report({"n1": DONE, "n2": DONE, **others}, replace(RETIRE, operation=Operation.RETIRE_DEAD))
    assert "unmap" not in result["message"] + result["hint"] and succeeded(result) == (not others)


def test_nobody_is_told_to_unmap_a_number_that_belongs_to_another_disk():
    result = report({"n1": DONE, "n2": part(code="retire-number-reused")}, RETIRE)
    assert result["message"] == "Retired on all nodes. Do not unmap the LUN by its number, which already belongs to another disk on n2."
    assert succeeded(result)


def test_kept_devices_need_a_second_retirement_after_the_unmapping():
    result = report({"n1": DONE, "n2": part(code="retire-devices-kept")}, RETIRE)
    assert result["message"].endswith(f"on the array. Then run `pathmesh lun retire {WWID}` once more, to delete its path devices on n2.")
    assert succeeded(result)


def test_a_scan_says_what_remains():
    assert "`pathmesh task cancel 0123abcd`" in report({"n1": DONE, "n2": part("manual")}, RESCAN)["hint"]
    result = report({"n1": DONE, "n2": part(code="scan-incomplete")}, RESCAN)
    assert succeeded(result) and result["message"] == "Scanned on n1, n2. Some ports or sessions were not scanned on n2."


def test_restored_nodes_withhold_the_advice_to_unmap_whatever_its_wording(monkeypatch):
    monkeypatch.setattr("agent.features.tasks.summary.RETIRED_EVERYWHERE", "Unmap it.")
    restored = NodeReport(True, "done", TaskProgress(code="task-done-before-restore"))
    assert report({"n1": DONE, "n2": DONE}, RETIRE)["message"] == "Unmap it."
    assert "Do not unmap" in report({"n1": restored, "n2": restored}, RETIRE)["hint"]


def test_a_sentence_about_every_node_says_so():
    task = replace(RESCAN, nodes=tuple(f"n{number}" for number in range(6)))
    assert report(dict.fromkeys(task.nodes, part("running")), task)["message"] == "Not done on any of the 6 nodes: still running."
    incomplete = dict.fromkeys(task.nodes, part(code="scan-incomplete"))
    assert report(incomplete, task)["message"].startswith("Scanned on all 6 nodes.")
    assert "all" not in report({**incomplete, "new": NodeReport(True)}, task)["message"]


def test_a_reason_for_manual_work_is_shown_once(capsys):
    result = report({"n1": part(), "n2": part("manual", message="it is in monitor mode")}, RESIZE)
    show_task(Console(), result, heading=False)
    screen = capsys.readouterr().out
    assert result["explained_nodes"] == ["n2"] and "see below" in screen and screen.count("it is in monitor mode") == 1
