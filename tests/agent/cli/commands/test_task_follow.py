"""When a command stops waiting for a task, and how it shows the progress."""

from collections.abc import Callable
from typing import Any

import pytest

from agent.cli.commands.tasks.follow import GRACE_SECONDS, RECONNECT_SECONDS, display_for, follow, succeeded
from agent.cli.commands.tasks.screens import show_task
from agent.cli.errors import AgentUnreachable
from agent.cli.terminal.console import Console
from agent.responses.tasks import TaskJson
from tests.support.responses import complete

LIMIT = 600.0


def task(*states: str, state: str = "waiting", message: str = "") -> dict[str, Any]:
    """Return a report with one node per state. A state that ends with `*` belongs to an ignored node."""
    nodes = [
        {"node": f"n{number}", "state": text.rstrip("*"), "ignored": text.endswith("*"), "step": "", "code": "", "message": message}
        for number, text in enumerate(states, 1)
    ]
    return complete(TaskJson, {"id": "0123abcd", "state": state, "nodes": nodes})


def wait(report_at: Callable[[float], dict[str, Any]]) -> tuple[float, bool]:
    """Follow a task in virtual time. Return how long that took, and whether the command succeeds."""
    steps: list[float] = []
    last = follow(report_at(0), lambda: report_at(sum(steps)), display_for(Console()), LIMIT, lambda: sum(steps), steps.append)
    return sum(steps), succeeded(last)


@pytest.mark.parametrize(
    ("report", "seconds", "success"),
    [
        (task("done", "done", state="done"), 0, True),
        (task("done", "unknown*"), 0, True),
        (task("done", "failed*", state="failed"), 0, False),
        (task("done", "manual"), 0, False),
        (task("done", "failed", state="failed"), 0, False),
        (task("done", "waiting", state="cancelled"), 0, False),
        (task("done", "unknown"), GRACE_SECONDS, False),
        (task("waiting", "unknown"), GRACE_SECONDS, False),
        (task("waiting", "manual"), GRACE_SECONDS, False),
        (task("waiting", "unknown*"), LIMIT, False),
        (task("running", "unknown"), LIMIT, False),
    ],
)
def test_the_wait_is_always_bounded(report: dict[str, Any], seconds: float, success: bool) -> None:
    assert wait(lambda _: report) == (seconds, success)


def test_a_short_absence_of_a_node_or_of_the_agent_is_tolerated() -> None:
    def report_at(now: float) -> dict[str, Any]:
        if 20 < now < 40:
            raise AgentUnreachable("no agent")
        return task("done", "unknown") if now < 5 else task("done", "running") if now < 50 else task("done", "done", state="done")

    assert wait(report_at) == (50, True)


def test_a_stopped_agent_ends_the_wait_with_the_id_of_the_task() -> None:
    def report_at(now: float) -> dict[str, Any]:
        assert now <= RECONNECT_SECONDS
        if now:
            raise AgentUnreachable("no agent")
        return task("running")

    with pytest.raises(AgentUnreachable) as error:
        wait(report_at)
    assert "`pathmesh task show 0123abcd`" in error.value.hint


def test_a_pipe_gets_one_escaped_line_per_change(capsys: pytest.CaptureFixture[str]) -> None:
    display = display_for(Console())
    for report in (task("pending"), task("waiting", message="sdc\x1b[2J"), task("waiting", message="sdc\x1b[2J"), task("done")):
        display.update(report)
    assert capsys.readouterr().err.splitlines() == ["n1: waiting: sdc\\x1b[2J", "n1: done"]


def test_a_terminal_gets_a_table_that_fits_and_is_erased(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in {"TERM": "xterm", "NO_COLOR": "1", "COLUMNS": "40", "LINES": "6"}.items():
        monkeypatch.setenv(name, value)
    for stream in ("stdout", "stderr"):
        monkeypatch.setattr(f"sys.{stream}.isatty", lambda: True)
    display = display_for(Console())
    display.update(task("done", "done", "done", "waiting", message="x" * 100))
    lines = capsys.readouterr().err.splitlines()
    assert len(lines) == 5 and max(map(len, lines)) < 40 and lines[1].startswith("n4") and lines[3] == "and 2 more nodes"
    display.close()
    assert capsys.readouterr().err == "\r\x1b[5A\x1b[0J"


@pytest.mark.parametrize(("summary", "count"), [("Not done on n1, n2: run it by hand.", 1), ("The LUN was added again.", 2)])
def test_the_reason_for_manual_work_is_neither_repeated_nor_lost(summary: str, count: int, capsys: pytest.CaptureFixture[str]) -> None:
    report = task("manual", "manual", message="run it by hand") | {"message": summary, "hint": "", "luns": []}
    for node in report["nodes"]:
        node.update(notes=[], hint="", commands=["echo scan"])
    display_for(Console()).update(report)
    report["explained_nodes"] = ["n1", "n2"] if count == 1 else []
    show_task(Console(), report, heading=False)
    assert "".join(capsys.readouterr()).count("run it by hand") == count
