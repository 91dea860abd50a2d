"""Completeness of the command reference."""

from agent.cli.root import root
from scripts.reference import commands


def test_every_command_is_in_it() -> None:
    text = commands.reference()
    assert all(f"`pathmesh {name}" in text for name in root.import_paths)
    assert "`--dry-run`" in text
    assert "\b" not in text
