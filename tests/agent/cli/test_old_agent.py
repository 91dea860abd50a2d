"""The one message for an agent that is older than the command line."""

import json

import pytest

from agent import __version__
from agent.cli.errors import ApiError
from agent.cli.screens import status_groups

MESSAGE = "too old for this command: restart or upgrade it"


@pytest.mark.parametrize(
    ("version", "is_older"), [("0.1.20270105181538", True), ("0.1.1+source", True), (__version__, False), ("0.10.1", False)]
)
def test_an_unknown_route_is_blamed_only_on_an_older_agent(run, fake_agent, version, is_older):
    fake_agent.answers["/v1/whoami"] = {"version": version}
    for command in (["guest", "ls"], ["incidents"], ["events", "--follow", "--since", "0"]):
        result = run(*command)
        assert (result.exit_code, MESSAGE in result.stderr) == (1, is_older)
    result = run("check", "--checkmk", "--by-cause")
    assert (result.exit_code, MESSAGE in result.stdout) == (3, is_older)


def test_other_refusals_of_an_older_agent_are_shown(run, fake_agent):
    fake_agent.answers["/v1/whoami"] = {"version": "0.1.1+source"}
    assert "nobody sees it" in run("lun", "show", "vm-99").stderr


def test_a_missing_field_is_blamed_only_on_an_older_agent(run, fake_agent, monkeypatch):
    monkeypatch.setattr(status_groups, "with_cells", lambda grouped: grouped["a field of a later version"])
    with pytest.raises(KeyError):
        run("status")
    fake_agent.answers["/v1/whoami"] = {"version": "0.1.1+source"}
    result = run("status")
    assert result.exit_code == 1 and MESSAGE in result.stderr


@pytest.mark.parametrize(
    ("status", "code", "message", "expected"),
    [
        (404, "not-found", "Nothing matches the given URI", True),
        (405, "method-not-allowed", "Specified method is invalid for this resource", True),
        (400, "malformed", "query parameter 'strict': expected refresh or resume", True),
        (400, "malformed", "query parameter 'priorities': this operation has no query parameters", True),
        (400, "malformed", "even_if_unsafe: unknown field (available: part, on, reason, expires_seconds)", True),
        (400, "malformed", "Object contains unknown field `merge`", True),
        (400, "malformed", "query parameter 'reason': '\\xf6' is not UTF-8", False),
        (404, "not-found", "no node named 'n9'", False),
        (422, "invalid", "unknown field", False),
    ],
)
def test_the_words_of_released_agents_for_an_unknown_request(status, code, message, expected):
    assert ApiError(status, message, code=code, problems=[]).is_unknown_request == expected


def test_a_later_agent_marks_an_unknown_request_in_any_words():
    document = {"code": "malformed", "detail": "other words"}
    for parameters, expected in (({"unknown": "query"}, True), ({}, False), (["unknown"], False)):
        body = json.dumps(document | {"parameters": parameters}).encode()
        assert ApiError.from_response(400, "application/problem+json", body).is_unknown_request == expected
