"""Texts that released agents send or store, and that later versions must still recognize. Never change the samples."""

from types import SimpleNamespace

import pytest

from agent.cli.writes import locate_in_file
from agent.cluster.view.history.edit_json import MAINTENANCE_PREFIX, edit_line
from store.codes.finding import finding_at


@pytest.mark.parametrize(("message", "column", "location"), [("line 3: bad", 0, "f:3"), ("line 3, column 7: bad", 7, "f:3:7")])
def test_the_position_in_a_message_is_not_shown_twice(message, column, location):
    problem = finding_at("bad-value", "", "bad").at(3, column).problem_json()
    assert problem["message"] == message
    located = locate_in_file(problem, "f")
    assert (located["key"], located["message"]) == (location, "bad")
    assert locate_in_file({"message": message, "line": 3, "column": column}, "f")["message"] == message


@pytest.mark.parametrize(
    ("value", "reason", "verb"), [({}, "maintenance of n2 begins", "started"), (None, "maintenance of n2 ends", "ended")]
)
def test_the_default_reason_of_a_maintenance_is_not_repeated(value, reason, verb):
    edit = SimpleNamespace(changes={MAINTENANCE_PREFIX + "n2": value}, reason=reason)
    assert edit_line(edit, "n1") == f"n1 {verb} maintenance for n2"
