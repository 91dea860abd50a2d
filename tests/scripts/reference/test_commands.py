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
    assert "`pathmesh member evict`\n\nThis is the same command as `pathmesh node evict`." in text
    assert "List the nodes with their roles and addresses." in text, "`member ls` is not `node ls`"
