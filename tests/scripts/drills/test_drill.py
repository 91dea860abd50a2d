"""A drill notices what goes wrong."""

from pathlib import Path

import pytest

from scripts.drills import cli
from scripts.drills.drill import Drill
from scripts.drills.files import back_up, put_back
from scripts.drills.harness import Rig


def forgetting(rig: Rig) -> str:
    [node] = rig.start()
    copy = back_up(node, "before")
    rig.ledger.write(node)
    put_back(node, copy)  # there is no peer to get it back from
    node.start_agent()
    return "all seems well"


def breaking(_: Rig) -> str:
    raise AssertionError("it did\nnot hold")


@pytest.mark.slow
@pytest.mark.parametrize(("act", "told"), [(forgetting, "LOST    lost 1 of 2"), (breaking, "BROKEN")])
def test_a_lost_edit_or_a_broken_promise_fails_the_run(act, told, tmp_path: Path, monkeypatch, capsys) -> None:
    rig = Rig(tmp_path, seed=1, patience=0)
    monkeypatch.setattr(cli, "run", lambda drill, *_: drill.play(rig))
    try:
        assert cli.report([Drill(1, "nothing is lost", act)], tmp_path, seed=1, jobs=1) == 1
    finally:
        rig.cluster.stop()
    line, _ = capsys.readouterr().out.splitlines()
    assert told in line
