"""The state and the closing sentences of a task, for every combination of the nodes' reports."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.cli.commands.tasks.follow import succeeded
from agent.cli.commands.tasks.screens import show_task
from agent.cli.terminal.console import Console
from agent.features.tasks.report import NodeReport, build_report
from agent.features.tasks.summary import RETIRED_EVERYWHERE
from apply.cells.tasks import FoundLun, StepState, TaskProgress
from apply.tasks.entry import TaskEntry
from apply.tasks.task import Operation, Task
from store.replica.clocks import Dot
from tests.agent.features.tasks.reports import AWAY, DONE, RETIRE, WWID, report


@given(
    st.dictionaries(
        st.sampled_from(["n1", "n2", "n3"]), st.builds(NodeReport, st.booleans(), st.sampled_from([None, "later", *StepState]))
    ),
    st.sampled_from([(), ("n2",)]),
    st.booleans(),
)
def test_unmapping_is_advised_only_if_every_node_is_done(reports: dict[str, NodeReport], ignored: tuple[str, ...], added: bool) -> None:
    result = report(reports, replace(RETIRE, ignored_nodes=ignored), lun_added_again=added)
    safe = {name: node.state for name, node in reports.items()} == {"n1": "done", "n2": "done"} and not added
    assert ("can now unmap" in result["message"]) == safe == (result["message"] == RETIRED_EVERYWHERE)


@pytest.mark.parametrize(
    ("second", "node_state", "state"),
    [
        (NodeReport(True), "pending", "running"),
        (NodeReport(True, "pending", TaskProgress(code="task-age-unknown")), "pending", "waiting"),
        (NodeReport(False, "running"), "unknown", "waiting"),
        (NodeReport(False, "done"), "done", "done"),
        (NodeReport(True, "from-a-newer-version"), "unknown", "waiting"),
        (NodeReport(True, "manual"), "manual", "waiting"),
        (NodeReport(True, "failed"), "failed", "failed"),
        (NodeReport(True, "skipped"), "skipped", "failed"),
        (NodeReport(True, "skipped", TaskProgress(age_seconds=8 * 86400)), "skipped", "expired"),
    ],
)
def test_one_node_decides_the_state_when_the_other_is_done(second: NodeReport, node_state: str, state: str) -> None:
    result = report({"n1": DONE, "n2": second})
    assert (result["nodes"][1]["state"], result["state"]) == (node_state, state)


def test_the_message_names_the_node_that_is_not_done_and_why() -> None:
    assert (
        report({"n1": DONE, "n2": AWAY})["message"] == "Retired on n1. Not done on n2: the node is unreachable. Do not unmap the LUN yet."
    )
    failed = report({"n1": DONE, "n2": NodeReport(True, "failed", TaskProgress(message="pool is in use"))})
    assert "n2: pool is in use." in failed["message"] and f"`pathmesh lun retire {WWID}`" in failed["hint"]


def test_an_unknown_age_is_shown_only_while_no_reachable_node_knows_it() -> None:
    asking = NodeReport(True, "pending", TaskProgress(code="task-age-unknown"))
    for reachable, code in ((True, ""), (False, "task-age-unknown")):
        knowing = NodeReport(reachable, "done", TaskProgress(age_seconds=3600))
        assert report({"n1": knowing, "n2": asking})["nodes"][1]["code"] == code


def test_a_cancelled_retirement_says_that_the_lun_stays_removed() -> None:
    result = report({"n1": DONE, "n2": AWAY}, replace(RETIRE, cancelled=True))
    assert result["state"] == "cancelled" and f"`pathmesh lun add {WWID}`" in result["hint"]


def test_an_invalid_task_shows_its_error() -> None:
    entry = TaskEntry(id="0123abcd", key="task/0123abcd", task=None, dot=Dot(b"a" * 16, 1), error="the task names no node")
    result = build_report(entry, {"n1": DONE})
    assert (result["state"], result["nodes"]) == ("invalid", []) and "names no node" in result["message"]


def test_a_rescan_names_the_nodes_with_fewer_paths_but_not_those_that_have_not_scanned() -> None:
    def found(*luns: FoundLun) -> NodeReport:
        return NodeReport(True, "done", TaskProgress(found=luns))

    task = Task(id="0123abcd", operation=Operation.RESCAN, nodes=("n1", "n2", "n3", "n4"))
    reports = {
        "n1": found(FoundLun(WWID, 4, new=True), FoundLun("configured", 4)),
        "n2": found(FoundLun(WWID, 2)),
        "n3": found(),
        "n4": AWAY,
    }
    (lun,) = report(reports, task)["luns"]
    assert (lun["paths"], lun["fewer_paths"], lun["new"]) == ({"n1": 4, "n2": 2, "n3": 0}, ["n2", "n3"], True)


def test_a_rescan_accounts_for_the_luns_that_were_added_since() -> None:
    task = Task(id="0123abcd", operation=Operation.RESCAN, nodes=("n1", "n2"))
    entry = TaskEntry(id=task.id, key=f"task/{task.id}", task=task, dot=Dot(b"a" * 16, 1))
    done = NodeReport(True, "done", TaskProgress(found=[FoundLun(wwid, 4, new=True) for wwid in "ab"]))
    for configured, listed, sentence in (("", "ab", ""), ("a", "b", "1 found LUN has"), ("abc", "", "2 found LUNs have")):
        result = build_report(entry, {"n1": done, "n2": done}, set(configured))
        assert [lun["wwid"] for lun in result["luns"]] == list(listed)
        assert result["message"] == "Scanned on all nodes." + (sentence and f" {sentence} since been added to the configuration.")


def test_a_peers_texts_are_bounded_and_commands_are_never_cut() -> None:
    progress = TaskProgress(message="x" * 10_000, notes=["note"] * 1000, commands=["true", "echo " + "x" * 10_000])
    node = report({"n1": NodeReport(True, "manual", progress), "n2": DONE})["nodes"][0]
    assert (len(node["message"]), len(node["notes"]), node["commands"]) == (2048, 128, [])


def test_a_command_fails_if_the_lun_must_not_be_unmapped_although_its_nodes_are_done() -> None:
    assert succeeded(report({"n1": DONE, "n2": DONE}))
    assert not succeeded(report({"n1": DONE, "n2": DONE}, lun_added_again=True))
    assert not succeeded(report({"n1": DONE, "n2": DONE, "joined-later": NodeReport(True)}))


@pytest.mark.parametrize(("second", "success"), [(128 << 20, True), (None, True), (64 << 20, False)])
def test_a_resize_succeeds_only_if_the_maps_have_one_size(second: int | None, success: bool) -> None:
    reports = {name: NodeReport(True, "done", TaskProgress(size_bytes=size)) for name, size in (("n1", 128 << 20), ("n2", second))}
    result = report(reports, replace(RETIRE, operation=Operation.RESIZE))
    assert (succeeded(result), result["message"] == "Resized on all nodes.") == (success, success)
    assert (f"`pathmesh lun resize {WWID}`" in result["hint"]) != success


def test_the_hint_of_a_node_that_is_done_is_shown(capsys: pytest.CaptureFixture[str]) -> None:
    left_out = NodeReport(True, "done", TaskProgress(size_bytes=1 << 30, hint="Run `multipathd add path sdc`"))
    show_task(Console(), report({"n1": DONE, "n2": left_out}, replace(RETIRE, operation=Operation.RESIZE)), heading=False)
    assert "n2: step: Run `multipathd add path sdc`" in capsys.readouterr().out


def test_a_result_that_a_restore_has_erased_is_not_guessed() -> None:
    first = NodeReport(True, "done", TaskProgress(size_bytes=2**30, grown=False, found=[FoundLun(WWID, 2)]))
    reports = {"n1": first, "n2": NodeReport(True, "done", TaskProgress(code="task-done-before-restore"))}
    resize, rescan = (report(reports, replace(RETIRE, operation=operation)) for operation in (Operation.RESIZE, Operation.RESCAN))
    assert resize["message"] == "No map had to grow on n1. Finished before a restore on n2."
    assert rescan["luns"][0]["paths"] == {"n1": 2}
