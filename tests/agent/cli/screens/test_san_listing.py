"""The output of `pathmesh san ls`."""

from typing import Any

import pytest

from agent.cluster.san.faults.search import find_causes
from agent.cluster.san.listing import san_json
from agent.cluster.san.paths import PathState
from tests.agent.cluster.san.scenarios import Scenario, scenario


@pytest.fixture
def listing(run: Any, fake_agent: Any, monkeypatch: pytest.MonkeyPatch) -> Any:
    monkeypatch.setenv("COLUMNS", "80")

    def show(world: Scenario, *options: str, **more: Any) -> list[str]:
        san = world.san()
        fake_agent.answers["/v1/san"] = {**san_json(san, find_causes(san)), **more}
        result = run("san", "ls", *options)
        assert result.exit_code == 0, result.stderr
        return list(result.stdout.splitlines())

    return show


def test_the_cause_comes_first_and_each_controller_has_its_source(listing: Any) -> None:
    lines = listing(scenario().set(PathState.FAILED, target="a0").report("n1", "h1", adapter="0000:03:00"))
    assert lines[0].startswith("All 60 paths to array port a0 are down") and max(map(len, lines)) <= 80
    rows = {line.split()[0]: " ".join(line.split()[1:]) for line in lines if line}
    assert rows["a0"].startswith("down 0/60 20 3 C0 (label) A") and rows["C0"] == "degraded 60/120 20 3 label"
    assert rows["n1/0000:03:00"] == "degraded 20/40 20" and rows["n2/h2"] == "up 40 20 B fc:10000000c9000202"


@pytest.mark.parametrize("transport", ["fc", "iscsi"])
def test_a_large_san_without_labels_fits_80_columns(listing: Any, transport: str) -> None:
    world = scenario(16, 100, transport=transport).set(PathState.LOST, host="h1", node="n2")
    world.labels.clear()
    lines = listing(world)
    assert max(map(len, lines)) <= 80 and lines[-1] == "  pathmesh san label PORT... --controller NAME"
    assert "FABRIC" in next(line for line in listing(world, "-v") if line.startswith("ARRAY PORT"))


def test_a_proposal_has_its_command_and_a_peers_text_is_escaped(listing: Any) -> None:
    proposal = {"controller": "group-1", "basis": "a\x1b[2J", "command": "pathmesh san label p --controller group-1"}
    lines = listing(scenario(controllers=False), proposals=[proposal])
    assert lines[-1].strip() == proposal["command"] and "\x1b" not in lines[-2]


def test_tsv_has_one_record_for_each_part(listing: Any) -> None:
    header, *rows = (line.split("\t") for line in listing(scenario(), "-o", "tsv"))
    controller = next(dict(zip(header, row, strict=True)) for row in rows if row[0] == "controller:C0")
    assert len(rows) == 15 and (controller["paths"], controller["paths_down"], controller["node"]) == ("120", "0", "")
