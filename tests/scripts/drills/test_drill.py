"""Failure detection in the drill runner."""

from pathlib import Path

import pytest

from scripts.drills import cli
from scripts.drills.drill import Drill
from scripts.drills.files import copy_state_dir, restore_state_dir
from scripts.drills.harness import DrillHarness


def lose_an_edit(rig: DrillHarness) -> str:
    [node] = rig.start()
    copy = copy_state_dir(node, "before")
    rig.edits.write(node)
    restore_state_dir(node, copy)  # no peer has the edit
    node.start_agent()
    return "all seems well"


def fail_a_check(_: DrillHarness) -> str:
    raise AssertionError("it did\nnot hold")


@pytest.mark.slow
@pytest.mark.parametrize(("act", "expected"), [(lose_an_edit, "LOST    lost 1 of 2"), (fail_a_check, "BROKEN")])
def test_a_lost_edit_or_a_failed_check_fails_the_run(act, expected, tmp_path: Path, monkeypatch, capsys) -> None:
    rig = DrillHarness(tmp_path, seed=1, timeout=0)
    monkeypatch.setattr(cli, "run_drill", lambda drill, *_: drill.run(rig))
    try:
        assert cli.run_drills([Drill(1, "nothing is lost", act)], tmp_path, seed=1, jobs=1) == 1
    finally:
        rig.cluster.stop()
    line, _ = capsys.readouterr().out.splitlines()
    assert expected in line
