"""The `--state` and `--node` filters of `status`, `lun ls` and `node ls`."""

import json
from typing import Any

import pytest

from agent.cli.screens.filters import LUN_STATES, NODE_STATES
from apply.cells.apply_outcome import ApplyState
from store.health.matrix import CellState, RollUp


@pytest.mark.parametrize(
    ("words", "luns", "nodes"),
    [
        ("--state degraded", ["degraded"], ["n2"]),
        ("--state healthy", ["healthy"], ["n1"]),
        ("--state failed", [], ["n2"]),
        ("--node n1", ["healthy", "healthy"], ["n1"]),
        ("--node n1 --state degraded", [], []),
        ("--node n2 --state degraded", ["degraded"], ["n2"]),
    ],
)
def test_all_three_commands_filter_alike(run: Any, fake_agent: Any, words: str, luns: list[str], nodes: list[str]) -> None:
    fake_agent.document = {f"wwid/{lun['wwid']}": {} for lun in fake_agent.status["luns"]}
    listed = [line.split("\t") for line in run("lun", "ls", "-o", "tsv", *words.split()).stdout.splitlines()[1:]]
    status = json.loads(run("status", "--json", *words.split()).stdout)
    assert [row[2] for row in listed] == luns and [row[0] for row in listed] == [lun["wwid"] for lun in status["luns"]]
    assert [node["node"] for node in status["nodes"]] == nodes
    assert json.loads(run("node", "ls", "--json", *words.split()).stdout)["nodes"] == status["nodes"]
    assert run("status", *words.split()).stdout.startswith("cluster san  degraded\n2 of 2 nodes online")


def test_the_status_of_a_node_shows_its_own_and_cluster_wide_problems(run: Any, fake_agent: Any) -> None:
    sample = fake_agent.status["problems"][0]
    fake_agent.status["problems"] = [
        sample | {"id": name, "nodes": nodes} for name, nodes in (("mine", ["n1"]), ("its", ["n2"]), ("ours", []))
    ]
    text = run("status", "--node", "n1").stdout
    assert "n1: healthy, 2/2 paths" in text and " mine " in text and " ours " in text
    assert "n2" not in text and " its " not in text


@pytest.mark.parametrize("command", ["status", "lun ls", "node ls"])
def test_a_typo_does_not_give_an_empty_list(run: Any, command: str) -> None:
    node, state = run(*command.split(), "--node", "n9"), run(*command.split(), "--state", "degarded")
    assert (node.exit_code, node.stdout, state.exit_code) == (1, "", 2)
    assert "no node named 'n9'" in node.stderr and "'degraded'" in state.stderr


def test_every_state_is_a_valid_filter() -> None:
    assert {state.value for state in (*CellState, *RollUp)} == set(LUN_STATES)
    assert {state.value for state in ApplyState} <= set(NODE_STATES)
