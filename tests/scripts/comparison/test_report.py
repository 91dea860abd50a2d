"""What counts as a difference between two recordings, what counts as evidence, and how both are shown."""

from itertools import product
from pathlib import Path
from subprocess import CompletedProcess

import pytest

from scripts.comparison.differences import Kind, differences
from scripts.comparison.recording import JSON, STATUS, STDERR, TEXT, Recorder, Recording, mask
from scripts.comparison.report import SHOWN_DIFFERENCES, Comparison

PROBLEM = {"id": "5f0c2a91", "code": "path-failed", "hint": "Check the cable of sda", "acceptable": True}
VALUES = [None, True, 1, 1.0, "", "a", "a ", "a\n", "a\nb", "b\na", [], [[]], {}, {"id": 1}, {"id": 2}, {"code": 1}, {"code": None}]


def recording(steps=1, **parts):
    answer = {STATUS: 0, JSON: {"problems": [PROBLEM]}, TEXT: "", STDERR: ""} | parts
    return Recording({f"step {number}": {"status": answer} for number in range(steps)})


def compared(old, new):
    comparison = Comparison("old", "new")
    comparison.add("ports", old, new)
    return comparison


@pytest.mark.parametrize(
    ("parts", "kind", "path"),
    [
        ({STATUS: 1}, Kind.STATUS, ""),
        ({JSON: {"problems": [PROBLEM | {"id": "5f0c2a92"}]}}, Kind.VALUE, ".problems[].id"),
        ({JSON: {"problems": [PROBLEM | {"acceptable": 1}]}}, Kind.VALUE, ".problems[].acceptable"),
        ({JSON: {"problems": [PROBLEM | {"more": None}]}}, Kind.KEY, ".problems[].more"),
        ({JSON: {}}, Kind.KEY, ".problems"),
        ({JSON: {"problems": [{"code": "another"}, PROBLEM]}}, Kind.ITEM, ".problems[]"),
        ({TEXT: " "}, Kind.VALUE, TEXT),
        ({STDERR: "\nwarning"}, Kind.LINE, STDERR),
    ],
)
def test_one_change_is_one_difference(parts, kind, path):
    for old, new in ((recording(), recording(**parts)), (recording(**parts), recording())):
        [difference] = differences("ports", old, new)
        assert (difference.change.kind, difference.change.path) == (kind, path)
        assert not compared(old, new).is_equal


def test_only_the_same_documents_are_equal():
    for first, second in product(VALUES, repeat=2):
        for old, new in ((first, second), ([first, second], [second, first]), ({"a": [first]}, {"a": [second]})):
            assert compared(recording(json=old), recording(json=new)).is_equal == (first is second), (old, new)
        assert not compared(recording(json=[first]), recording(json=[first, second])).is_equal


def test_an_answer_of_only_one_tree_is_a_difference():
    for old, new in ((recording(1), recording(2)), (recording(2), recording(1))):
        assert [difference.change.kind for difference in differences("ports", old, new)] == [Kind.ANSWER]


@pytest.mark.parametrize(
    ("faulty", "reason"),
    [
        (Recording(), "it has recorded nothing"),
        (Recording(recording().answers | {"last": {}}), "step 'last' has recorded nothing"),
        (Recording(recording().answers, ["it crashed"]), "it crashed"),
    ],
)
def test_a_scenario_without_evidence_is_never_equal(faulty, reason):
    for old, new, tree in ((faulty, faulty, "old"), (faulty, recording(), "old"), (recording(), faulty, "new")):
        comparison = compared(old, new)
        comparison.add("other", recording(), recording())
        assert not comparison.is_equal and f"  {tree}: {reason}" in comparison.lines()


def test_no_scenario_is_no_evidence():
    assert not Comparison("old", "new").is_equal


@pytest.mark.parametrize(
    ("status", "output", "reason"),
    [(2, "No such option", "exit status 2"), (0, "", "no output"), (1, "not checked: internal error: KeyError", "internal error")],
)
def test_a_command_that_gives_no_answer_is_a_failure(status, output, reason):
    recorder = Recorder(Path("/tmp/x"))
    recorder.begin("healthy")
    recorder.command(lambda *words: CompletedProcess(words, status, output, ""), "audit")
    [failure] = recorder.recording.failures
    assert reason in failure


def test_ids_durations_and_other_versions_are_not_masked():
    kept = "5f0c2a91 18000001 20270115 60 s multipath-tools 0.9.4 10.0.1.10:3260"
    assert mask(kept, Path("/tmp/x")) == kept
    varying = "2027-01-16T11:46:40Z 0.1.1+source /tmp/x/san-a_1b2c3d/n1 tcp://127.0.0.1:10400"
    assert mask(varying, Path("/tmp/x")) == "<time> <version> <tmp>/n1 tcp://127.0.0.1:<port>"


def test_a_repeated_difference_is_shown_once():
    def answers(noun):
        problems = [PROBLEM | {"hint": f"Check the {noun} of sd{letter}"} for letter in "abc"]
        return recording(50, json={"problems": problems}, output=f"vm-01 degraded. Check the {noun} of sda")

    lines = list(compared(answers("cable"), answers("fibre")).lines())
    assert len(lines) <= 10 and "1 distinct difference " in lines[0]
    assert {"  - Check the cable of sda", "  + Check the fibre of sda", "  200 times, in `status` (ports)"} <= set(lines)


def test_a_long_list_of_differences_is_cut_after_the_exit_statuses():
    comparison = compared(recording(json={f"key{number}": 1 for number in range(50)}), recording(json={}, **{STATUS: 1}))
    headings = [line for line in comparison.lines() if "`status`" in line]
    assert len(headings) == SHOWN_DIFFERENCES and headings[0].startswith("Exit status changed")
    assert list(comparison.lines())[-1].startswith(f"{51 - SHOWN_DIFFERENCES} more")
    assert sum("`status`" in line for line in comparison.lines(show_all=True)) == 51
