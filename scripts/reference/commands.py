"""Generator of `docs/reference/commands.md`, the command reference, from the CLI's help texts."""

import inspect
import re
from collections.abc import Iterator

import click

from agent.cli.base import CommandGroup, global_options
from agent.cli.root import root

_HEAD = """\
# Commands

Everything is one program, `pathmesh`. It asks the agent on this node over its local socket, but for `init`, `join`, `agent`,
`settings check` and `simulate-host`, which work without one. Results go to standard output, messages to standard error.
`--json` prints the body of the API's answer, `-o tsv` a table with a header for scripts.
Its values are raw: bytes, seconds, whole digests, lists with commas, nothing for what is not known. Tables have colours on a terminal only.
Without a terminal, `--watch` prints the result again whenever anything other than an age changes.

Exit status: 0 done, 1 failed, 2 usage, 3 agent not reachable, 4 conflict: a stale digest, or an edit of an entry with an open
conflict.

Every change takes `--digest`, `--reason` and `--dry-run`. Without `--digest` a command reads, changes, and writes with the
digest it read. If the write is rejected because another change came first, the command does not retry.

A write that is repeated with the same value succeeds with "nothing to change". `add` with other options than those that are there fails,
and so does `rm` of a missing entry, because the name may be mistyped. `--expires` restarts its timer each time. `storage create-vg`
succeeds only with a group that is new and empty.

The Tab key completes commands, LUNs, nodes, storages, options and their values. The Debian package sets that up; elsewhere put
`eval "$(_PATHMESH_COMPLETE=bash_source pathmesh)"` into `~/.bashrc`. There are `zsh_source` and `fish_source` too.
"""


def reference() -> str:
    """Return the text of `docs/reference/commands.md`."""
    return "\n".join(_commands()) + "\n"


def _commands() -> Iterator[str]:
    context = click.Context(root, info_name="pathmesh", **root.context_settings)
    yield _HEAD
    yield "## Global options\n\nThey are accepted before the command and after it.\n"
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
                yield f"\n#### `pathmesh member {name}`\n\nThe same as `pathmesh node {name}`."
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
            yield "\n".join(["```", *(line.strip() for line in block.splitlines()[2:]), "```"])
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
