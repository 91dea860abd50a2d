"""`pathmesh san maintenance PART on` shows the agent's check, and sends only the options that were given."""

import json
from typing import Any

import pytest

from agent.responses.san import PartMaintenanceJson
from tests.support.responses import complete

ROUTE = "/v1/san/maintenance"
STARTED = {"part": "C0", "maintenance": {"expires": None}, "edit": "a:1", "dry_run": False}
LOSS = {"name": "vm-01", "node": "n2", "guests": {"running": [{"type": "vm", "id": 104, "name": None}], "omitted": 0, "complete": True}}
NO = {"answer": "no", "message": "1 LUN would lose its last path", "reasons": [], "warnings": [], "would_lose": [LOSS]}


def test_an_overridden_answer_is_shown(run: Any, fake_agent: Any) -> None:
    fake_agent.answers[ROUTE] = STARTED | {"check": NO}
    result = run("san", "maintenance", "C0", "on", "--even-if-unsafe", "--json")
    assert result.exit_code == 0 and "vm-01 on n2 (guests: VM 104)" in result.stderr
    assert json.loads(result.stdout) == complete(PartMaintenanceJson, STARTED | {"check": NO})


def test_the_advice_to_wait_names_the_command_that_can_wait(run: Any, fake_agent: Any) -> None:
    check = NO | {"reasons": ["a path is new. Add `--wait`"]}
    cause = {"message": "a path is new", "steps": [{"text": "Run `pathmesh san ok-to-stop C0 --wait`"}]}
    fake_agent.answers[ROUTE] = STARTED | {"check": check | {"causes": [cause]}}
    assert "  a path is new. Run `pathmesh san ok-to-stop C0 --wait`\n" in run("san", "maintenance", "C0", "on").stderr


@pytest.mark.parametrize(
    ("options", "fields"),
    [((), {}), (("--expires", "never"), {"expires_seconds": None}), (("--expires", "2h"), {"expires_seconds": 7200})],
)
def test_only_the_given_options_are_sent(run: Any, fake_agent: Any, options: tuple[str, ...], fields: dict[str, Any]) -> None:
    fake_agent.answers[ROUTE] = STARTED
    assert run("san", "maintenance", "C0", "on", *options).exit_code == 0
    assert fake_agent.bodies == [{"part": "C0", "on": True, **fields}]


def test_ending_needs_no_override(run: Any) -> None:
    assert run("san", "maintenance", "C0", "off", "--even-if-unsafe").exit_code == 2
