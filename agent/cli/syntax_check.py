"""A check of a command's arguments that converts no value and runs no callback, for commands that are only printed."""

from collections.abc import Sequence

import click

from agent.cli.param_types import with_bare_values


def parse_raw(ctx: click.Context, words: Sequence[str]) -> tuple[dict[str, object], list[str]]:
    """Return the raw values and the surplus words. No callback runs. Raises click's error for an unknown or incomplete option."""
    values, extra, _ = ctx.command.make_parser(ctx).parse_args(list(with_bare_values(words, ctx.command.params)))
    return values, extra


def is_well_formed(ctx: click.Context, words: Sequence[str]) -> bool:
    """Return whether the words have all required arguments of the context's command, and nothing that it does not accept."""
    try:
        values, extra = parse_raw(ctx, words)
    except click.UsageError:
        return False
    # click's marker for an absent value differs between its versions.
    given = {name for name, value in values.items() if isinstance(value, str | tuple | list) and value}
    return not extra and all(param.name in given for param in ctx.command.params if param.required)
