"""Generator of `docs/reference/commands.md`, the command reference, from the CLI's help texts."""

import inspect
import textwrap
from collections import Counter
from collections.abc import Iterable, Iterator

import click

from agent.cli.base import CommandGroup, global_options
from agent.cli.root import root

_HEAD = """\
# Commands

This page describes every `pathmesh` command. `pathmesh --help` lists the everyday commands, and `pathmesh --help-all` lists all of them.

Most commands connect to the agent on this node through its local socket. `audit --local`, `init`, `join`, `agent`, `demo`, `explain`,
`settings check` and `simulate-host` work without a running agent. So do `doctor`, `backup` and `storage install-nvme-unit`. Some recovery
commands require a stopped agent.

## Spelling

- A duration is a number of seconds, or has the units `w`, `d`, `h`, `m` and `s`: `90`, `2m`, `1h30m`.
- `--wait` and `--wait=2m` work wherever `--wait` exists. Where the help shows `--wait[=D]`, the `=` is required.
- `list` and `remove` work wherever `ls` and `rm` do. A plural is short for its list: `luns` runs `lun ls`.
- `status`, `matrix` and the lists of LUNs, nodes, guests, storages, tasks and parts accept `--node` and `--lun`. An unknown name is an
  error. Exports, dumps, `audit` and `san ok-to-stop` have no such filters.

## Output

Results are written to standard output, and messages to standard error. Tables are coloured only on a terminal.
There, long lines and cells are wrapped, and optional columns that do not fit are left out unless you add `-v`.

- `--json` prints the body of the API response.
- `-o tsv` prints tab-separated values with a header, for scripts. The values are not formatted: sizes are in bytes, times are in seconds,
  hashes are complete, and lists are separated by commas. An unknown value is empty.
- `-o csv` prints the same records [for spreadsheets](../how-to/scripting.md#export-to-a-spreadsheet). Text never becomes a formula.
- If the output is not a terminal, `--watch` prints the result again whenever anything other than an age changes.

## Exit status

| status | meaning |
|--|--|
| 0 | The command succeeded. |
| 1 | The command failed, or its output could not be written. In that case, a change is still completed, and the message says so. |
| 2 | The command line is invalid. |
| 3 | The agent is not reachable. |
| 4 | Conflict: the configuration version is out of date, or the section that you tried to change has an open conflict. |

## Changing the configuration

Without [`--digest`](#shared-options), a command uses the configuration version that it read when it started. If another change is saved
first, your change is rejected, and the command does not retry.

A node that reaches none of its peers still saves a change. The command succeeds, and warns that no other node has the change yet.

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

_MIN_SHARING_COMMANDS = 3
"""An option that this many commands describe identically is described only once."""

_OptionRow = tuple[str, str]
"""The usage of an option, and its meaning."""


def reference() -> str:
    """Return the text of `docs/reference/commands.md`."""
    return "\n".join(_commands()) + "\n"


def _commands() -> Iterator[str]:
    top = click.Context(root, info_name="pathmesh", **root.context_settings)
    sections = {title: list(_walk(top, root, names)) for title, names in root.sections.items()}
    shared = _shared_options(context for contexts in sections.values() for context in contexts)
    yield _HEAD
    yield "## Global options\n\nYou can put these options before or after the command."
    yield from _table(_option_rows(top, global_options(environment=True)))
    yield "\n## Shared options\n\nEach command below lists the shared options that it accepts."
    yield from _table(shared)
    for title, contexts in sections.items():
        yield f"\n## {title}"
        for context in contexts:
            yield from _command(context, shared)


def _walk(parent: click.Context, group: click.Group, names: Iterable[str]) -> Iterator[click.Context]:
    """Yield the contexts of the named commands and of their subcommands."""
    for name in names:
        command = group.get_command(parent, name)
        if command is None:
            continue
        context = click.Context(command, parent, name)
        yield context
        if isinstance(command, CommandGroup):
            yield from _walk(context, command, command.list_commands(context))


def _shared_options(contexts: Iterable[click.Context]) -> list[_OptionRow]:
    """Return the options to describe once. If a flag has several meanings, only the most common one is shared."""
    counts = Counter(row for context in contexts for row in _option_rows(context, context.command.params))
    by_flag: dict[str, _OptionRow] = {}
    for row, count in counts.most_common():
        if count >= _MIN_SHARING_COMMANDS:
            by_flag.setdefault(_flag(row), row)
    return sorted(by_flag.values())


def _flag(row: _OptionRow) -> str:
    return next(word.rstrip(",") for word in row[0].split() if word.startswith("--"))


def _command(context: click.Context, shared: list[_OptionRow]) -> Iterator[str]:
    command = context.command
    usage = [context.command_path]
    if not isinstance(command, CommandGroup):
        usage += [piece for piece in command.collect_usage_pieces(context) if piece != "[OPTIONS]"]
    level = "###" if context.parent is context.find_root() else "####"
    yield f"\n{level} `{' '.join(usage)}`\n"
    yield from _prose(command)
    rows = _option_rows(context, command.params)
    if own := [row for row in rows if row not in shared]:
        yield from _table(own)
    if flags := [f"`{_flag(row)}`" for row in rows if row in shared]:
        yield f"\n[Shared options](#shared-options): {', '.join(flags)}"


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


def _option_rows(context: click.Context, params: Iterable[click.Parameter]) -> list[_OptionRow]:
    rows = []
    for param in params:
        record = param.get_help_record(context)
        if isinstance(param, click.Option) and record is not None:
            usage, meaning = (text.replace("|", "\\|") for text in record)
            environment = f" Environment: `{param.envvar}`." if param.envvar else ""
            rows.append((usage, meaning + environment))
    return rows


def _table(rows: Iterable[_OptionRow]) -> Iterator[str]:
    yield "\n| option | meaning |\n|--|--|"
    for usage, meaning in rows:
        yield f"| `{usage}` | {meaning} |"
