"""The short form of the status neither hides a problem nor shows a wrong state."""

import re

import pytest

from agent.cli.screens.filters import NO_FILTER, StatusFilter
from agent.cli.screens.status import status_screen
from agent.cli.terminal.console import Console
from tests.agent.cli.screens.statuses import failed_port, lun, sample_status, status

NOW = "2027-01-01T00:00:00Z"
GUEST = {"type": "vm", "id": 101, "name": "", "node": "n5", "harm": "no-disk"}
PROBLEM = {"id": "1", "severity": "error", "code": "a", "message": "down", "hint": "Check", "since": NOW, "since_before": False}
PROBLEM |= {"guests": [GUEST], "guests_without_disk": 1, "more_guests": 0, "guests_unknown": [], "storages": [], "nodes": ["n5"], "ids": []}
MANY = [PROBLEM | {"code": str(number)} for number in range(8)]


def screen(document, selection=NO_FILTER, *, verbose=False, max_lines=None):
    console = Console()
    console.verbose = verbose
    return list(status_screen(console, selection, sample_status(**document | {"generated": NOW}), max_lines))


def nodes_in(lines):
    return {line.split()[0] for line in lines if re.match(r"n\d ", line)}


def test_luns_share_a_row_only_if_their_states_and_their_paths_are_equal():
    luns = [lun("a", "degraded", 3), lun("b", "degraded", 3), lun("c", "degraded", 2)]
    assert [" ".join(line.split()) for line in status(luns)[-2:]] == ["degraded c n2: 2/4 paths", "degraded a, b n2: 3/4 paths"]
    without_cells = [{"wwid": "a", "state": "failed"}, {"wwid": "b", "state": "healthy"}]
    assert [line.split() for line in status(without_cells)[-2:]] == [["failed", "a"], ["healthy", "b"]]


def test_a_healthy_lun_that_is_not_configured_is_not_called_unexpected():
    cell = {"state": "unexpected", "paths": {"usable": 2, "visible": 2}}
    luns = [{"wwid": "a", "state": "healthy", "nodes": {"n1": cell, "n2": cell | {"reasons": ["detaching"]}}}]
    assert " ".join(status(luns)[-1].split()) == "healthy a n1: not configured, 2 paths; n2: being detached, 2 paths"


def test_the_omitted_luns_with_problems_are_counted():
    luns = [lun(f"x{number}{copy}", "degraded", number + 2, 20) for number in range(11) for copy in "ab"]
    assert status([*luns, lun("y", "healthy", 2, 2)])[-1].startswith("  and 3 more (2 with problems)")


def test_the_first_line_has_the_harm_unless_only_the_guests_of_one_node_are_known():
    document = failed_port() | {"problems": [PROBLEM], "config": {"conflicts": 1}}
    assert screen(document)[0] == "cluster san  1 guest has no disk"
    assert screen(document, StatusFilter(node="n5"))[0] == "cluster san  degraded"


@pytest.mark.parametrize(
    "fields", [{"state": "suspect"}, {"apply": {"state": "failed"}}, {"daemon": "stopped"}, {"maintenance": {"reason": "work"}}]
)
def test_a_full_screen_keeps_an_unusual_node(fields):
    document = failed_port() | {"problems": MANY}
    document["nodes"][3] |= fields
    assert nodes_in(screen(document)) == {"n4"}


def test_the_nodes_stay_if_they_were_asked_for():
    document = failed_port() | {"problems": MANY}
    assert nodes_in(screen(document)) == set()
    assert len(nodes_in(screen(document, verbose=True))) == 6
    assert nodes_in(screen(document, StatusFilter(node="n5"))) == {"n5"}
    assert "n5" in nodes_in(screen(document, max_lines=60))
