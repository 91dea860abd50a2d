"""The one message for an agent that is older than the command line."""

import json

import pytest

from agent import __version__
from agent.cli.errors import ApiError
from agent.cli.screens import status_groups

MESSAGE = "too old for this command: restart or upgrade it"


@pytest.mark.parametrize(
    ("version", "is_older"), [("0.2.20270110012529", True), ("0.2.0+source", True), (__version__, False), ("0.10.1", False)]
)
def test_an_unknown_route_is_blamed_only_on_an_older_agent(run, fake_agent, version, is_older):
    fake_agent.answers["/v1/whoami"] = {"version": version}
    for command in (["guest", "ls"], ["incidents"], ["events", "--follow", "--since", "0"]):
        result = run(*command)
        assert (result.exit_code, MESSAGE in result.stderr) == (1, is_older)
    result = run("check", "--checkmk", "--by-cause")
    assert (result.exit_code, MESSAGE in result.stdout) == (3, is_older)


def test_other_refusals_of_an_older_agent_are_shown(run, fake_agent):
    fake_agent.answers["/v1/whoami"] = {"version": "0.2.0+source"}
    assert "nobody sees it" in run("lun", "show", "vm-99").stderr


def test_a_missing_field_is_blamed_only_on_an_older_agent(run, fake_agent, monkeypatch):
    monkeypatch.setattr(status_groups, "with_cells", lambda grouped: grouped["a field of a later version"])
    with pytest.raises(KeyError):
        run("status")
    fake_agent.answers["/v1/whoami"] = {"version": "0.2.0+source"}
    result = run("status")
    assert result.exit_code == 1 and MESSAGE in result.stderr


def test_an_agent_marks_an_unknown_request_in_any_words():
    document = {"code": "malformed", "detail": "other words"}
    for parameters, expected in (({"unknown": "query"}, True), ({}, False), (["unknown"], False)):
        body = json.dumps(document | {"parameters": parameters}).encode()
        assert ApiError.from_response(400, "application/problem+json", body).is_unknown_request == expected


def test_an_unknown_method_needs_no_mark():
    assert ApiError(405, "any words", code="method-not-allowed", problems=[]).is_unknown_request
