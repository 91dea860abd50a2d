"""A drill notices what goes wrong."""

from pathlib import Path

import pytest

from scripts.drills import cli
from scripts.drills.drill import Drill
from scripts.drills.files import copy_state_dir, restore_state_dir
from scripts.drills.harness import DrillHarness


def forgetting(rig: DrillHarness) -> str:
    [node] = rig.start()
    copy = copy_state_dir(node, "before")
    rig.edits.write(node)
    restore_state_dir(node, copy)  # there is no peer to get it back from
    node.start_agent()
    return "all seems well"


def breaking(_: DrillHarness) -> str:
    raise AssertionError("it did\nnot hold")


@pytest.mark.slow
@pytest.mark.parametrize(("act", "told"), [(forgetting, "LOST    lost 1 of 2"), (breaking, "BROKEN")])
def test_a_lost_edit_or_a_broken_promise_fails_the_run(act, told, tmp_path: Path, monkeypatch, capsys) -> None:
    rig = DrillHarness(tmp_path, seed=1, timeout=0)
    monkeypatch.setattr(cli, "run_drill", lambda drill, *_: drill.run(rig))
    try:
        assert cli.run_drills([Drill(1, "nothing is lost", act)], tmp_path, seed=1, jobs=1) == 1
    finally:
        rig.cluster.stop()
    line, _ = capsys.readouterr().out.splitlines()
    assert told in line
