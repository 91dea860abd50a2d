"""Manual pages in man(7) format, generated from the command help and the settings table."""

import inspect
import re
from collections.abc import Iterable, Iterator
from dataclasses import fields

import click

from agent.base.settings.file import DEFAULT_PATH
from agent.base.settings.schema import SETTINGS_TABLES, value_type_of
from agent.cli.root import root


def man_pages(version: str, date: str) -> dict[str, str]:
    """Return the pages by file name: `pathmesh.1`, one for each command with its subcommands, and `pathmesh.toml.5`."""

    def page(name: str, section: int, summary: str, body: Iterable[str]) -> tuple[str, str]:
        head = [
            f'.TH {name.upper()} {section} {date} "Pathmesh {version}"',
            ".nh",
            ".ad l",
            ".SH NAME",
            f"{name} \\- {escape_roff(summary)}",
        ]
        others = "pathmesh.toml(5), multipath.conf(5), multipathd(8)" if name == "pathmesh" else "pathmesh(1)"
        return f"{name}.{section}", "\n".join([*head, *body, ".SH SEE ALSO", f"{others}, /usr/share/doc/pathmesh", ""])

    top = click.Context(root, info_name="pathmesh", **root.context_settings)
    return dict(
        [
            page("pathmesh", 1, _summary(top), [*_command(top), *_overview(top)]),
            *(page(f"pathmesh-{sub.info_name}", 1, _summary(sub), [*_command(sub), *_subcommands(sub)]) for sub in _children(top)),
            page("pathmesh.toml", 5, "the settings of one Pathmesh node", _settings()),
        ]
    )


def escape_roff(line: str) -> str:
    """Escape a line so that roff prints it literally. Text between backticks becomes bold."""
    line = line.translate({ord("\\"): r"\e", ord("-"): r"\-", ord("'"): r"\(aq", ord("~"): r"\(ti", ord("^"): r"\(ha"})
    line = re.sub(r"`([^`]+)`", r"\\fB\1\\fR", line)
    return rf"\&{line}" if line.startswith(".") else line


def _children(context: click.Context) -> Iterator[click.Context]:
    if isinstance(group := context.command, click.Group):
        for name in group.list_commands(context):
            if (child := group.get_command(context, name)) is not None and not child.hidden:
                yield click.Context(child, context, name)


def _summary(context: click.Context) -> str:
    return context.command.get_short_help_str(200).rstrip(".")


def _usage(context: click.Context) -> str:
    return escape_roff(" ".join([context.command_path, *context.command.collect_usage_pieces(context)]))


def _command(context: click.Context) -> Iterator[str]:
    yield from (".SH SYNOPSIS", _usage(context), ".SH DESCRIPTION", *_prose(context))
    if options := list(_options(context)):
        yield from (".SH OPTIONS", *options)


def _subcommands(context: click.Context, heading: tuple[str, ...] = (".SH COMMANDS",)) -> Iterator[str]:
    if children := list(_children(context)):
        yield from heading
    for child in children:
        yield from (f".SS {_usage(child)}", *_prose(child), *_options(child), *_subcommands(child, ()))


def _overview(context: click.Context) -> Iterator[str]:
    yield ".SH COMMANDS"
    for child in _children(context):
        yield from (".TP", escape_roff(f"`pathmesh-{child.info_name}`(1)"), escape_roff(_summary(child)))


def _prose(context: click.Context) -> Iterator[str]:
    for block in inspect.cleandoc(context.command.help or "").split("\n\n"):
        yield ".PP"
        if block.startswith("\b"):
            yield from (".EX", *map(escape_roff, block.splitlines()[1:]), ".EE")
        else:
            yield escape_roff(" ".join(block.split()))


def _options(context: click.Context) -> Iterator[str]:
    for option in context.command.params:
        if isinstance(option, click.Option) and (record := option.get_help_record(context)):
            environment = f" Environment: `{option.envvar}`." if option.envvar else ""
            yield from (".TP", escape_roff(f"`{record[0]}`"), escape_roff(" ".join(record[1].split()) + environment))


def _settings() -> Iterator[str]:
    yield ".SH DESCRIPTION"
    yield escape_roff(
        f"`{DEFAULT_PATH}` is TOML, and is read when the agent starts. `pathmesh settings check` shows all that is wrong in it."
    )
    for name, table in SETTINGS_TABLES.items():
        yield from (f".SS [{name}]", escape_roff(" ".join((table.__doc__ or "").split())))
        for row in fields(table):
            kind = value_type_of(row)
            default = row.metadata["default_text"] or kind.show(row.default)
            yield from (
                ".TP",
                escape_roff(f"`{row.name}`"),
                escape_roff(f"{row.metadata['doc']} Accepts {kind.expected}. Default: {default}."),
            )
