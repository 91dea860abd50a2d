"""Suggestions of the matching Pathmesh command for commands known from other programs."""

from typing import Any

import pytest

LUN = "3624a9370e92ace0b12e941bf000cb4d5"


@pytest.mark.parametrize(
    ("guess", "meant"),
    [
        ("history", "'pathmesh config history'"),
        ("diff", "'pathmesh config diff'"),
        ("undo", "'pathmesh config revert'"),
        ("remove x", "'pathmesh lun rm', 'pathmesh storage rm'"),
        ("get", "'pathmesh guest show', 'pathmesh incidents show', 'pathmesh lun show'"),
        ("restart", "'systemctl restart pathmesh'"),
        ("luns", "'lun'"),
        ("lun delete x", "'rm'"),
        ("lun grow x", "'resize'"),
        ("lun history", "'pathmesh config history'"),
        ("config get", "'show'"),
        ("defaults list", "'show'"),
        ("node delete n2", "'pathmesh node retire n2 --dry-run'"),
        ("node rm n2 --dry-run", "'pathmesh node retire n2 --dry-run'"),
        ("ok-to-stop CT0 --wait=2m", "'pathmesh san ok-to-stop CT0 --wait=2m'"),
        ("node ok-to-stop n2", "'pathmesh node maintenance n2 on --dry-run'"),
        ("node history n2", "'pathmesh config history'?"),
        ("maintenance", "'pathmesh node maintenance', 'pathmesh san maintenance'?"),
        ("node maintenace", "'maintenance'"),
        ("fallen", "'pathmesh node revoked'"),
        ("list luns", "'pathmesh lun ls'"),
        ("show luns", "'pathmesh lun ls'"),
        ("show lun x", "'pathmesh lun show x'"),
        ("delete lun x --dry-run", "'pathmesh lun rm x --dry-run'"),
        ("node reboot n2", "'pathmesh node maintenance n2 on'"),
        ("node paths n2", "'pathmesh node maps n2'"),
        ("lun rename a b --dry-run", "'pathmesh lun set a --alias b --dry-run'"),
        ("config set min-paths=2", "'pathmesh defaults set min-paths=2'"),
        ("config status", "'pathmesh config rollout'"),
        ("hba ls", "'pathmesh san ls'"),
        ("mute", "'pathmesh node maintenance'"),
        ("metrcs", "'metrics'"),
        ("cluster join", "'pathmesh join'"),
    ],
)
def test_the_command_is_named_and_not_run(run: Any, fake_agent: Any, guess: str, meant: str) -> None:
    result = run(*guess.split())
    assert (result.exit_code, fake_agent.requests) == (2, [])
    assert f"; did you mean {meant}" in result.stderr


def test_no_suggestion_would_remove_something_else(run: Any) -> None:
    assert "did you mean" not in run("key", "remove").stderr


@pytest.mark.parametrize(
    ("habit", "command"),
    [
        ("help", "--help"),
        ("help lun", "lun --help"),
        ("lun help", "lun --help"),
        ("help lun rm pool --reason", "lun rm --help"),
        ("version", "--version"),
        ("lun list", "lun ls"),
        ("node list --json", "node ls --json"),
        ("lun status", "lun ls"),
        (f"lun status {LUN}", f"lun show {LUN}"),
        (f"status {LUN}", f"lun show {LUN}"),
        ("status n2", "status --node n2"),
    ],
)
def test_a_habit_runs_the_command(run: Any, fake_agent: Any, habit: str, command: str) -> None:
    result = run(*habit.split())
    assert (result.exit_code, result.stdout) == (0, run(*command.split()).stdout)
    assert fake_agent.writes() == []


@pytest.mark.parametrize("line", ["help nothing", "status nothing", "status n1 --node n2", "status nothing --watch"])
def test_an_unknown_or_contradictory_name_is_an_error(run: Any, line: str) -> None:
    result = run(*line.split())
    assert result.exit_code and result.stderr.startswith("pathmesh: ")
