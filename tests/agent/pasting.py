"""Extraction and syntax checks of the commands in hints."""

import re
import shlex

import click

from agent.cli.root import root
from store.codes.hints import placeholders


def commands_in(hint):
    """Return the commands of a hint, each as a list of words. Option names, settings and states in backticks are not commands."""
    quoted = re.findall(r"`([^`]+)`", hint)
    assert not placeholders(hint), f"a placeholder was not filled in: {hint}"
    assert not any("…" in text or "<" in text for text in quoted), f"an argument is left to the reader: {hint}"
    return [words for words in map(shlex.split, quoted) if len(words) > 1 and "=" not in words and "/" not in words[0]]


def parse(words):
    """Return the click command that these arguments of `pathmesh` select. Raise a usage error if they are incomplete or wrong."""
    command, context, rest = root, click.Context(root, info_name="pathmesh", **root.context_settings), list(words)
    while isinstance(command, click.Group) and rest and not rest[0].startswith("-"):
        name, command, rest = command.resolve_command(context, rest)
        context = click.Context(command, context, name)
    command.make_context(context.info_name, rest, parent=context.parent).close()
    return command


def check_syntax(words):
    if words[0] == "pathmesh":
        parse(words[1:])
