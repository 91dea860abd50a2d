"""Suggestions of the matching Pathmesh command for commands known from other programs."""

import re
from typing import Any

import pytest

from agent.cli.suggestions import _EQUIVALENTS
from tests.agent.pasting import parse

LUN = "3624a9370e92ace0b12e941bf000cb4d5"


@pytest.mark.parametrize(
    ("guess", "meant"),
    [
        ("history", "'pathmesh config history'"),
        ("diff", "'pathmesh config diff --help'"),
        ("diff san.cfg", "'pathmesh config diff san.cfg'"),
        ("diff n1 n2", "'pathmesh config rollout'"),
        ("sync", "'pathmesh config rollout'"),
        ("reload", "'pathmesh apply'"),
        ("peers", "'pathmesh node ls'"),
        ("host n2", "'pathmesh status --node n2'"),
        ("vm 101", "'pathmesh guest show 101'"),
        ("vm list --json", "'pathmesh guest ls --json'"),
        ("vm rm 101", "'pathmesh guest --help'"),
        ("completion bash", "'_PATHMESH_COMPLETE=bash_source pathmesh'"),
        ("completion zsh", "'_PATHMESH_COMPLETE=zsh_source pathmesh'"),
        ("delete lun x", "'pathmesh lun rm x --dry-run'"),
        ("delete lun -- x", "'pathmesh lun rm --dry-run -- x'"),
        ("deactivate san vol", "'pathmesh storage deactivate --help'"),
        ("activate san vol", "'pathmesh storage activate san vol --dry-run'"),
        ("lun disable x", "'pathmesh lun set x disable=1 --dry-run'"),
        ("rollout", "'pathmesh config rollout'"),
        ("rollout --abort", "'pathmesh config rollout --abort --dry-run'"),
        ("history a b", "'pathmesh config history --help'"),
        ("undo", "'pathmesh config revert --dry-run'"),
        ("remove x", "'pathmesh lun rm --help', 'pathmesh storage rm --help'"),
        ("get", "'pathmesh guest show --help', 'pathmesh incidents show --help'"),
        ("restart", "'systemctl status pathmesh'"),
        ("stop n3", "'systemctl status pathmesh'"),
        ("disable vm-01", "'systemctl status pathmesh'"),
        ("--demo stop n3", "'pathmesh demo stop n3'"),
        ("luns rm x", "'lun'"),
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
        ("maintenance", "'pathmesh node maintenance --help', 'pathmesh san maintenance --help'?"),
        ("node maintenace", "'maintenance'"),
        ("list luns", "'pathmesh lun ls'"),
        ("show luns", "'pathmesh lun ls'"),
        ("show lun x", "'pathmesh lun show x'"),
        ("delete lun x --dry-run", "'pathmesh lun rm x --dry-run'"),
        ("node reboot n2", "'pathmesh node maintenance n2 on'"),
        ("node paths n2", "'pathmesh node maps n2'"),
        ("lun rename a b --dry-run", "'pathmesh lun set a --alias b --dry-run'"),
        ("config set min-paths=2", "'pathmesh defaults set min-paths=2 --dry-run'"),
        ("config status", "'pathmesh config rollout'"),
        ("hba ls", "'pathmesh san ls'"),
        ("mute", "'pathmesh node maintenance --help'"),
        ("metrcs", "'metrics'"),
        ("cluster join", "'pathmesh join --help'"),
    ],
)
def test_the_command_is_named_and_not_run(run: Any, fake_agent: Any, guess: str, meant: str) -> None:
    result = run(*guess.split())
    assert (result.exit_code, fake_agent.requests) == (2, [])
    assert f"; did you mean {meant}" in result.stderr


@pytest.mark.parametrize("guess", [guess for guess, command in _EQUIVALENTS.items() if command.startswith("pathmesh ")])
def test_every_equivalent_parses_and_changes_no_host(run: Any, guess: str) -> None:
    for suggestion in re.findall(r"'pathmesh ([^']+)'", run(*guess.split(), "a1", "b1").stderr):
        words = suggestion.split()
        command = parse(words)
        is_change = any(param.name == "dry_run" for param in command.params) and command.name not in ("maintenance", "rollout")
        assert "--now" not in words
        assert not is_change or words[-1] in ("--dry-run", "--help")


@pytest.mark.parametrize("line", ["dump -o d.json", "dump --output=d.json", "dump -od.json", "config export -o d.json"])
def test_a_file_name_as_the_format_points_to_the_option_for_files(run: Any, line: str) -> None:
    result = run(*line.split())
    assert result.exit_code == 2
    assert result.stderr.endswith(f"run `pathmesh {line.partition(' -')[0]} --file d.json`\n")


@pytest.mark.parametrize("command", ["dump", "config export"])
def test_a_file_name_as_an_argument_points_to_the_option_for_files(run: Any, command: str) -> None:
    assert run(*command.split(), "d.json").stderr.endswith(f"run `pathmesh {command} --file d.json`\n")


@pytest.mark.parametrize("option", ["--yes", "--force"])
def test_an_unrelated_option_is_not_suggested(run: Any, option: str) -> None:
    assert run("lun", "rm", "x", option).stderr.startswith(f"pathmesh: no such option {option}\n")


@pytest.mark.parametrize("line", ["dump -o yaml", "status -o s.json"])
def test_another_wrong_format_gets_the_list_of_formats(run: Any, line: str) -> None:
    message = run(*line.split()).stderr
    assert "'tsv'" in message
    assert "--file" not in message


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
        ("luns", "lun ls"),
        ("luns list", "lun ls"),
        ("nodes --json", "node ls --json"),
        ("storages", "storage ls"),
        ("guests --help", "guest ls --help"),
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
