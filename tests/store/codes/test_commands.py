"""The commands of a step as data, and the JSON form of steps."""

import shlex

import click
import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.cli.root import root
from store.codes.advice import Advice, Role, Step, steps_json
from store.codes.commands import GROUPS, OPEN_VALUES, Command, pathmesh_commands
from store.codes.finding import Subject, finding
from store.codes.hints import commands_in, placeholders
from store.codes.host import DAEMON_DOWN, WAITING_IO
from store.codes.maps import PATH_FAILED
from store.codes.table import CONDITIONS
from store.errors import UnavailableError
from store.shell import in_sentence, shell_command
from tests.agent.pasting import parse


def tree(group, prefix=()):
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        yield " ".join((*prefix, name)), command
        if isinstance(command, click.Group):
            yield from tree(command, (*prefix, name))


def test_the_names_are_those_of_the_command_line():
    commands = dict(tree(root))
    assert {name for name, command in commands.items() if isinstance(command, click.Group)} == GROUPS
    for name in commands.keys() - GROUPS:
        assert pathmesh_commands(f"Run `pathmesh {name} vm-01 --yes`") == [Command(name, ("vm-01", "--yes"))]
    assert pathmesh_commands("Run `pathmesh audit --local`") == [Command("audit", ("--local",))]


def test_every_command_of_the_table_is_data_and_parses():
    commands = dict(tree(root))
    for step in (step for entry in CONDITIONS.values() for step in entry.advice.steps):
        lines = [line for line in commands_in(step.template) if line.startswith("pathmesh ") and "&&" not in line]
        assert [["pathmesh", *item.name.split(), *item.arguments] for item in step.commands] == list(map(shlex.split, lines))
        for line, command in zip(lines, step.commands, strict=True):
            assert parse([*command.name.split(), *command.arguments]) is commands[command.name]
            assert placeholders(f"`{line}`") <= OPEN_VALUES


@pytest.mark.parametrize(
    "template",
    [
        "Run `systemctl stop pathmesh && pathmesh cluster force-new`",
        "Run `pathmesh config export > file`",
        "Run `pathmesh lun show $(id)`",
        "Run `pathmesh lun show 'a`",
        "Run `pathmesh lun rm vm-0",
        "Run `pathmesh --help`, not pathmesh lun rm a",
    ],
)
def test_anything_but_one_whole_command_remains_text(template):
    assert pathmesh_commands(template) == []


@given(st.lists(st.sampled_from(["`", "'", '"', " ", "pathmesh lun rm a", "\n", "$(id)", ";", "é"])).map("".join))
def test_the_text_of_a_user_is_at_most_an_argument(text):
    commands = pathmesh_commands(f"Check {in_sentence(text)}, and run `{shell_command('pathmesh', 'guest', 'show', text)}`")
    assert commands in ([], [Command("guest show", (text,))])
    assert commands or "`" in text or "\n" in text


def test_a_part_of_a_value_can_be_a_placeholder():
    assert Command("storage set", ("vg", "base=STORAGE:WWID", "portals=[::1]:4420")).placeholders == ["STORAGE", "WWID"]


def test_a_quoted_hint_has_no_commands():
    assert Step("Run `pathmesh lun retire a --dead`", Role.QUOTED).commands == []


def test_the_json_of_a_finding_has_filled_commands_with_their_roles():
    advice = Advice.of("Run `pathmesh lun set LUN min-paths=1`", Step("Or run `pathmesh accept ID --reason TEXT`", Role.ACCEPT))
    item = finding(PATH_FAILED, hint=advice, about=Subject.LUN, ids=["36a"], nodes=["n1"])._replace(alias="DB").with_problem_ids(["a1"])
    for document in (item.json(), item.problem_json()):
        assert document["hint"] == ". ".join(step["text"] for step in document["steps"])
        assert [(step["role"], step["commands"]) for step in document["steps"]] == [
            ("first", [{"name": "lun set", "arguments": ["DB", "min-paths=1"], "placeholders": []}]),
            ("accept", [{"name": "accept", "arguments": ["a1", "--reason", "TEXT"], "placeholders": ["TEXT"]}]),
        ]


def test_a_step_has_the_nodes_of_its_host_specific_commands():
    def nodes(advice, *names):
        arguments = tuple((name, "MAP", f"map-{name}") for name in names)
        item = finding(DAEMON_DOWN, hint=advice, about=Subject.LUN, ids=["36a"], nodes=names)._replace(arguments=arguments)
        return [step["nodes"] for step in item.json()["steps"]]

    assert nodes(Advice.of("Run `pathmesh status`", "Run `pathmesh apply`"), "n1", "n2") == [[], ["n1", "n2"]]
    assert nodes("Run `multipathd reload map MAP` on NODE", "n1", "n2") == [["n1"], ["n2"]]
    assert nodes("Run `pathmesh apply` on n1", "n1") == [["n1"]]
    assert nodes("Run `pathmesh doctor` <fixed:on n2>", "n1") == [[]]


def test_an_error_keeps_the_roles_of_its_advice():
    assert [step["role"] for step in steps_json(UnavailableError("", code=WAITING_IO).advice)].count("loses-data") == 2
