"""The agent's advice to add an option to `ok-to-stop`, reworded for the commands to which it does not apply.

The agent does not know which command has asked, and released agents use the same words.
"""

import re

from store.shell import shell_command

_ADD_OPTION = re.compile(r"\b([Aa])dd `(?=--)")
_ONLY_WAIT = re.compile(r"\. Add `--wait`(?!,)")
"""A sentence that advises nothing else."""


def with_whole_commands(reason: str, part: str) -> str:
    """Return a reason for a command other than `ok-to-stop`, which has none of the advised options."""
    command = shell_command("pathmesh", "san", "ok-to-stop", part)
    return _ADD_OPTION.sub(lambda match: f"{'Run' if match[1].isupper() else 'run'} `{command} ", reason)


def without_wait_option(reason: str) -> str:
    """Return a reason for a command that already has --wait."""
    return _ONLY_WAIT.sub("", reason).replace("Add `--wait`", "Wait").replace("add `--wait`", "wait")
