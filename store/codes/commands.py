"""The commands of Pathmesh in a step, as data. This is the only place that derives them from the step's markup.

A command is in backticks. `shell_command` and `in_sentence` (`store/shell.py`) keep backticks out of the text of users and hosts, so
such a text can only be an argument.
"""

import re
import shlex
from typing import NamedTuple

from store.codes.hints import commands_in

GROUPS = frozenset(
    {"alerts", "audit", "cluster", "config", "defaults", "demo", "guest", "incidents", "key", "lun", "node", "overrides", "san"}
    | {"san confirm", "settings", "storage", "task", "token"}
)
"""The commands that have subcommands. A test compares them with the command line's tree."""
OPEN_VALUES = frozenset(
    {"ADDRESS", "CODE", "COMMAND", "FILE", "ID", "IQN", "KEY", "LUN", "NAME", "NODE", "NQN", "OPTION", "PART", "PORT", "PORTAL"}
    | {"SETTINGS", "STORAGE", "TEXT", "VG", "WWID"}
)
"""The placeholders that a finished command can leave to the reader. Any other word in capitals is a value, such as an alias."""
_SUBCOMMAND = re.compile(r"[a-z][a-z-]*")
_PLAIN_WORDS = re.compile(r"""(?:[\w@%+=:,./ -]|'[^']*'|"'")*""")
"""A line as `shlex.quote` writes it, in which a shell would expand nothing and start no second program."""


class Command(NamedTuple):
    """A command of Pathmesh, such as "lun set", and its arguments without the shell's quotes."""

    name: str
    arguments: tuple[str, ...]

    @property
    def placeholders(self) -> list[str]:
        """The arguments, or the values after their "=", or parts of these as in STORAGE:WWID, that the reader has to replace."""
        values = (argument.rpartition("=")[2] for argument in self.arguments)
        return [part for value in values for part in re.split("[:,@]", value) if part in OPEN_VALUES]


def pathmesh_commands(template: str) -> list[Command]:
    """Return the commands of Pathmesh in a step. One that needs a shell, such as a part of a pipeline, remains text."""
    commands = []
    for line in commands_in(template):
        if not line.startswith("pathmesh ") or not _PLAIN_WORDS.fullmatch(line):
            continue
        arguments = shlex.split(line)[1:]
        name: list[str] = []
        while arguments and (not name or " ".join(name) in GROUPS) and _SUBCOMMAND.fullmatch(arguments[0]):
            name.append(arguments.pop(0))
        if name:
            commands.append(Command(" ".join(name), tuple(arguments)))
    return commands
