"""`pathmesh san maintenance PART on` shows the check, and asks only on a terminal."""

import json
from typing import Any

import pytest

from agent.cli.commands.san import maintenance
from agent.cluster.san.checks.dependence import WAIT
from agent.cluster.san.gaps import REMEDIES, Gap

ROUTE, CHECK = "/v1/san/maintenance", "/v1/san/ok-to-stop?parts=C0&confirm=true"
STARTED = {"part": "C0", "maintenance": {"expires": None}, "edit": "a:1", "dry_run": False}
LOSS = {"name": "vm-01", "node": "n2", "guests": {"running": [{"type": "vm", "id": 104, "name": None}], "omitted": 0, "complete": True}}
NO = {"answer": "no", "message": "1 LUN would lose its last path", "reasons": [], "warnings": [], "would_lose": [LOSS]}


@pytest.fixture(autouse=True)
def older_agent(fake_agent: Any) -> None:
    fake_agent.answers |= {ROUTE: STARTED, f"{ROUTE}?dry_run=true": STARTED | {"edit": None, "dry_run": True}}


@pytest.mark.parametrize(("answers", "text"), [({CHECK: NO}, "vm-01 on n2 (guests: VM 104)"), ({}, "cannot tell: the check failed")])
def test_a_script_starts_the_maintenance_whatever_the_answer(run: Any, fake_agent: Any, answers: dict[str, Any], text: str) -> None:
    fake_agent.answers |= answers
    result = run("san", "maintenance", "C0", "on", "--json")
    assert result.exit_code == 0 and text in result.stderr and json.loads(result.stdout).items() >= STARTED.items()


def test_the_advice_to_wait_names_the_command_that_can_wait(run: Any, fake_agent: Any) -> None:
    fake_agent.answers[CHECK] = NO | {"message": WAIT, "reasons": [REMEDIES[Gap.UNKNOWN_USERS]]}
    assert run("san", "maintenance", "C0", "on").stderr.count("`pathmesh san ok-to-stop C0 --wait`") == 2


@pytest.mark.parametrize(("answer", "typed", "starts"), [("no", "\n", False), ("unknown", "y\n", True), ("yes", "", True)])
def test_a_terminal_is_asked_unless_the_answer_is_yes(
    run: Any, fake_agent: Any, monkeypatch: pytest.MonkeyPatch, answer: str, typed: str, starts: bool
) -> None:
    monkeypatch.setattr(maintenance, "is_interactive", lambda: True)
    fake_agent.answers[CHECK] = NO | {"answer": answer}
    result = run("san", "maintenance", "C0", "on", input=typed)
    assert ("maintenance of C0 is on" in result.stderr, "anyway?" in result.stderr) == (starts, answer != "yes")
