"""The steps of the usage errors of all commands. The fixture `run` applies the rules of `tests/agent/pasting.py` to each output."""

import click
import pytest

from tests.agent.cli.command_tree import all_commands
from tests.agent.pasting import step_faults

GUESSED_VERBS = ("show", "add", "rm", "unset", "disable", "enable", "log")


def mistakes(command):
    """Yield arguments that are refused before the command runs."""
    options = {name for param in command.params for name in param.opts}
    if not command.context_settings.get("ignore_unknown_options"):
        yield from ([option, "a1"] for option in ("--frob", "--node", "--lun", "--alias") if option not in options)
    if any(param.required for param in command.params):
        yield []
    if isinstance(command, click.Group):
        verbs = command.list_commands(click.Context(command))
        yield from ([verb, "a1", "nodes"] for verb in GUESSED_VERBS if verb not in verbs)


@pytest.mark.slow
def test_the_steps_of_all_usage_errors_run_as_printed(run, fake_agent):
    for path, command in all_commands():
        for words in mistakes(command):
            assert run(*path.split()[1:], *words).exit_code == (3 if path == "pathmesh check" else 2), (path, words)
    assert not fake_agent.requests


@pytest.mark.parametrize(
    ("asked", "output", "fault"),
    [
        ("status", "Run `pathmesh lun ls --frob`", "does not parse"),
        ("status", "Run `pathmesh lun show`", "does not parse"),
        ("status", "Run `pathmesh check --frob`", "does not parse"),
        ("status", "Run `pathmesh demo on n2 lun frob`", "does not parse"),
        ("status", "To keep it, run: pathmesh resolve defaults --keep", "does not parse"),
        ("lun set a b=", "use `unset` or --delete", "advises --delete"),
        ("san maintenance C0 on", "Add `--wait`", "advises --wait"),
        ("config apply a", "Run `pathmesh config import FILE`", "has a placeholder"),
        ("--demo incidents", "Run `pathmesh demo on NODE status` there", "has a placeholder"),
        ("--socket s audit --strict", "Run `pathmesh audit --strict` on that node", "has just run"),
    ],
)
def test_a_wrong_step_is_detected(asked, output, fault):
    [found] = step_faults(asked.split(), output)
    assert found.startswith(fault)
