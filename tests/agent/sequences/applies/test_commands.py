"""Every write command takes part in the sequences, or has a stated reason."""

from random import Random

import click

from tests.agent.cli.command_tree import all_commands
from tests.agent.sequences.applies.commands import GENERATORS, READ_ONLY, WITHOUT_GENERATOR


def runnable_commands():
    return {
        path.removeprefix("pathmesh "): command
        for path, command in all_commands()
        if path != "pathmesh" and (not isinstance(command, click.Group) or command.invoke_without_command)
    }


def options_of(command):
    return {name for parameter in command.params for name in parameter.opts}


def test_each_command_has_a_generator_or_a_reason_or_only_reads():
    assert sorted([*GENERATORS, *WITHOUT_GENERATOR, *READ_ONLY]) == sorted(runnable_commands())


def test_no_command_with_a_dry_run_counts_as_read_only():
    commands = runnable_commands()
    assert [name for name in READ_ONLY if "--dry-run" in options_of(commands[name])] == []


def test_the_generators_use_only_options_that_exist():
    commands, random = runnable_commands(), Random(0)
    for name, (_, generate) in GENERATORS.items():
        used = {word for _ in range(30) for word in generate(random).arguments.split() if word.startswith("--")}
        assert used <= options_of(commands[name]), name
