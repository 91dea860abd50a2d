"""Rules of spelling that hold for all commands, and the corrections of other spellings."""

import math
from typing import Any
from unittest.mock import patch

import click
import pytest

from agent.cli.commands.san.stop_wait import StopInquiry
from agent.cli.param_types import Duration
from tests.agent.cli.command_tree import all_commands

COMMANDS = dict(all_commands())
COUNTS = {"limit", "min_paths", "uses", "nodes", "raise"}


def parsed(command: click.Command, *words: str) -> dict[str, Any]:
    """Parse options, even if a required argument is missing. An invalid value becomes None."""
    with patch("agent.cli.completion.attach_completion"):
        return command.make_context("pathmesh", list(words), resilient_parsing=True).params


def test_every_number_is_a_count_or_accepts_both_forms_of_a_duration() -> None:
    for path, command in COMMANDS.items():
        for param in command.params:
            is_count = param.opts[-1].removeprefix("--").replace("-", "_") in COUNTS
            if param.type.name.startswith(("integer", "float", "duration")) and not is_count:
                assert [param.type.convert(text, param, None) for text in ("90", "2m")] == [90, 120], (path, param.name)


@pytest.mark.parametrize("text", ["", "-1", "2h", "1.5", "nan", "forever", "1s1m", "9" * 5000 + "s"], ids=lambda text: text[:8])
def test_an_invalid_duration_is_refused(text: str) -> None:
    with pytest.raises(click.BadParameter):
        Duration((0, 3600)).convert(text, None, None)


def test_every_wait_works_with_and_without_a_duration() -> None:
    for path, command in COMMANDS.items():
        if any(param.name == "wait" for param in command.params):
            assert parsed(command, "--wait=2m")["wait"] == 120, path
            assert parsed(command, "--wait")["wait"] >= 60, path


def test_released_forms_of_wait_keep_their_meaning() -> None:
    params = parsed(COMMANDS["pathmesh san ok-to-stop"], "--wait", "0d", "1d")
    assert (params["parts"], params["wait"]) == (("0d", "1d"), math.inf)
    assert parsed(COMMANDS["pathmesh config rollout"], "--wait", "0.5")["wait"] == 0.5
    assert parsed(COMMANDS["pathmesh lun rescan"], "--wait", "90")["wait"] == 90


@pytest.mark.parametrize(
    ("options", "limits"),
    [("--wait", [None]), ("--wait=2m", [120]), ("--wait=0", [0]), ("--wait --max-wait 5", [5]), ("--wait=1 --max-wait 5", [])],
)
def test_the_time_limit_of_ok_to_stop(run: Any, options: str, limits: list[int | None]) -> None:
    with patch.object(StopInquiry, "wait", return_value={"answer": "no"}) as wait:
        assert run("san", "ok-to-stop", "CT0", "--json", *options.split()).exit_code == (1 if limits else 2)
    assert [call.args[1] for call in wait.call_args_list] == limits


def test_long_verbs_work_wherever_the_short_ones_do() -> None:
    for path, command in COMMANDS.items():
        parent, _, verb = path.rpartition(" ")
        if long_verb := {"ls": "list", "rm": "remove"}.get(verb):
            group: Any = COMMANDS[parent]
            assert group.resolve_command(click.Context(group), [long_verb])[1] is command


def test_lists_have_both_filters_and_whole_documents_have_none() -> None:
    exceptions = {"pathmesh token ls": set(), "pathmesh node members": {"node"}}
    for path, command in COMMANDS.items():
        filters = {param.name for param in command.params} & {"node", "lun"}
        if path.endswith((" ls", "pathmesh status", " matrix")):
            assert filters == exceptions.get(path, {"node", "lun"}), path
        elif path.endswith((" export", " dump", " ok-to-stop")):
            assert not filters, path


@pytest.mark.parametrize(
    ("guess", "meant"),
    [
        ("audit n2", "audit"),
        ("audit --node n2", "audit"),
        ("guest db", "guest show db"),
        ("lun vm-01", "lun show vm-01"),
        ("node n2", "status --node n2"),
        ("apply san.cfg", "config apply --dry-run san.cfg"),
        ("incidents ls", "incidents"),
        ("lun ls n2 --all", "lun ls --node n2 --all"),
        ("events a;b", "events --lun 'a;b'"),
        ("lun show --lun=vm-01", "lun show vm-01"),
        ("node maintenance on --node n2", "node maintenance n2 on"),
        ("node maintenance n2 off --wait 2m", "node maintenance n2 off --wait=2m"),
        ("lun set vm-01 --min-paths 1 --dry-run", "lun set vm-01 --dry-run min-paths=1"),
        ("dump --node n2", "status --node n2"),
        ("lun rm vm-01 --node n2", "lun rm --help"),
        ("lun rm --lun vm-01 --node n2", "lun rm --help"),
        ("lun set vm-01", "lun set --help"),
        ("events --last 1h", "events --since 1h"),
        ("status --format=json", "status --output json"),
        ("node maintenance n2 --for 2m", "node maintenance n2 --expires 2m on"),
        ("lun set vm-01 no_path_retry 30 --dry-run", "lun set vm-01 no_path_retry=30 --dry-run"),
        ("storage status --node n2", "status --node n2"),
        ("task remove", "task --help"),
        ("lun shwo", "lun --help"),
        ("web-sessions ls", "web-sessions"),
        ("config history --lun vm-01", "config history vm-01"),
        ("config history --since 2m", "events --since 2m"),
        ("node maps --lun vm-01 --node n2", "status --lun vm-01"),
    ],
)
def test_a_wrong_guess_prints_the_right_command_and_runs_nothing(run: Any, fake_agent: Any, guess: str, meant: str) -> None:
    result = run(*guess.split())
    assert (result.exit_code, fake_agent.requests) == (2, [])
    assert f"`pathmesh {meant}`" in result.stderr


@pytest.mark.parametrize(("guess", "wait"), [("--wait", "--wait"), ("--wait=2m", "--wait=2m"), ("--wait 90", "--wait=90")])
def test_a_change_that_should_wait_is_followed_by_its_rollout(run: Any, fake_agent: Any, guess: str, wait: str) -> None:
    result = run("lun", "set", "vm-01", *guess.split(), "min-paths=1")
    assert (result.exit_code, fake_agent.requests) == (2, [])
    assert f"`pathmesh lun set vm-01 min-paths=1`, and then `pathmesh config rollout {wait}`" in result.stderr
    assert "did you mean" not in result.stderr
