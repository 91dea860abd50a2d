"""Completeness of the command reference."""

from agent.cli.root import root
from scripts.reference import commands


def test_every_command_is_in_it() -> None:
    text = commands.reference()
    assert all(f"`pathmesh {name}" in text for name in root.import_paths)
    assert "`--dry-run`" in text
    assert "\b" not in text


def test_a_command_in_two_groups_is_described_once() -> None:
    text = commands.reference()
    assert text.count("Remove a node that you no longer trust.") == 1
    assert "List the nodes with their roles and addresses." in text, "`node members` is not `node ls`"


def section(command: str) -> str:
    return commands.reference().partition(f"# `pathmesh {command}`\n")[2].partition("\n#")[0]


def test_a_shared_option_is_described_once_and_listed_with_each_command() -> None:
    assert commands.reference().count("Proceed only if the configuration version") == 1
    assert "`--digest`" in section("config edit")
    assert "--digest" not in section("config export")


def test_another_meaning_of_a_shared_flag_stays_with_its_command() -> None:
    assert "Proceed only if the overrides version" in section("overrides clear")


def test_a_group_lists_its_own_options() -> None:
    assert "| `--local` |" in section("audit")
