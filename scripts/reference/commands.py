"""Generator of `docs/reference/commands.md`, the command reference, from the CLI's help texts."""

import inspect
import re
import textwrap
from collections.abc import Iterator

import click

from agent.cli.base import CommandGroup, global_options
from agent.cli.root import root

_HEAD = """\
# Commands

This page describes every `pathmesh` command. `pathmesh --help` lists the everyday commands, and `pathmesh --help-all` lists all of them.

Most commands connect to the agent on this node through its local socket. `init`, `join`, `agent`, `explain`, `settings check` and
`simulate-host` work without a running agent. So do `doctor` and `backup`. Some recovery commands require a stopped agent.

## Output

Results are written to standard output, and messages to standard error. Tables are coloured only on a terminal.

- `--json` prints the body of the API response.
- `-o tsv` prints tab-separated values with a header, for scripts. The values are not formatted: sizes are in bytes, times are in seconds,
  hashes are complete, and lists are separated by commas. An unknown value is empty.
- `-o csv` prints the same records [for spreadsheets](../how-to/scripting.md#export-to-a-spreadsheet). Text never becomes a formula.
- If the output is not a terminal, `--watch` prints the result again whenever anything other than an age changes.

## Exit status

| status | meaning |
|--|--|
| 0 | The command succeeded. |
| 1 | The command failed. |
| 2 | The command line is invalid. |
| 3 | The agent is not reachable. |
| 4 | Conflict: the configuration version is out of date, or the section that you tried to change has an open conflict. |

## Changing the configuration

Commands that change the configuration accept `--digest`, `--reason` and `--dry-run`. Use `--digest` to make the change only if the
configuration still has a specific version. Without `--digest`, the command uses the version that it read when it started. If another
change is saved first, your change is rejected, and the command does not retry.

You can safely repeat a command that sets the same values again. It succeeds with "nothing to change". Note these special cases:

- `add` fails if the section already exists with different options.
- `rm` fails if the section does not exist, because the name may be mistyped.
- `--expires` restarts its timer each time.
- Repeating `storage create-vg` succeeds only if the volume group is new and empty.

## Shell completion

Press Tab to complete commands, LUNs, nodes, storages, problem codes, options and option values. The Debian package enables completion
automatically. For other installations, add `eval "$(_PATHMESH_COMPLETE=bash_source pathmesh)"` to `~/.bashrc`. For zsh or fish, use
`zsh_source` or `fish_source`.
"""


def reference() -> str:
    """Return the text of `docs/reference/commands.md`."""
    return "\n".join(_commands()) + "\n"


def _commands() -> Iterator[str]:
    context = click.Context(root, info_name="pathmesh", **root.context_settings)
    yield _HEAD
    yield "## Global options\n\nYou can put these options before or after the command.\n"
    yield from _options(context, list(global_options(environment=True)))
    for title, names in root.sections.items():
        yield f"\n## {title}"
        for name in names:
            command = root.get_command(context, name)
            if command is not None:
                yield from _command(click.Context(command, context, name), command)


def _command(context: click.Context, command: click.Command) -> Iterator[str]:
    yield ""
    if isinstance(command, CommandGroup):
        yield f"### `{context.command_path}`\n"
        yield from _prose(command)
        for name in command.list_commands(context):
            child = command.get_command(context, name)
            if child is not None and context.info_name == "member" and child is _node_command(context, name):
                yield f"\n#### `pathmesh member {name}`\n\nThis is the same command as `pathmesh node {name}`."
            elif child is not None:
                yield from _command(click.Context(child, context, name), child)
        return
    usage = " ".join(piece for piece in command.collect_usage_pieces(context) if piece != "[OPTIONS]")
    level = "####" if context.parent is not None and context.parent.parent is not None else "###"
    yield f"{level} `{' '.join([context.command_path, usage]).strip()}`\n"
    yield from _prose(command)
    own = [param for param in command.params if isinstance(param, click.Option)]
    if own:
        yield ""
        yield from _options(context, own)


def _node_command(context: click.Context, name: str) -> click.Command | None:
    node = root.get_command(context, "node")
    assert isinstance(node, CommandGroup)
    return node.get_command(context, name)


def _prose(command: click.Command) -> Iterator[str]:
    """Yield the help text as Markdown. Unwrapped blocks are examples and become code blocks."""
    first = True
    for block in inspect.cleandoc(command.help or "").split("\n\n"):
        if not first:
            yield ""
        first = False
        if block.startswith("\b"):
            yield "\n".join(["```", textwrap.dedent("\n".join(block.splitlines()[2:])), "```"])
        else:
            yield " ".join(block.split())


def _options(context: click.Context, options: list[click.Option]) -> Iterator[str]:
    yield "| option | meaning |"
    yield "|--|--|"
    for option in options:
        record = option.get_help_record(context)
        if record is not None:
            name, meaning = (re.sub(r"\|", "\\|", text) for text in record)
            environment = f" Environment: `{option.envvar}`." if option.envvar else ""
            yield f"| `{name}` | {meaning}{environment} |"
