"""The `pathmesh defaults` commands, which show and change the options that apply to every LUN."""

from typing import TYPE_CHECKING

import click

from agent.cli.base import CommandGroup
from agent.cli.client import DEFAULTS_ROUTE
from agent.cli.commands.trials import finish_change, trial_options
from agent.cli.terminal.console import Console
from agent.cli.writes import WriteOptions, canonical_option_name, digest_for, parse_assignments, write_options

if TYPE_CHECKING:
    from agent.responses.config import DefaultsJson


@click.group(cls=CommandGroup)
def defaults() -> None:
    """Manage the default multipath options for all LUNs."""


@defaults.command("show")
@click.pass_obj
def show(console: Console) -> None:
    """Show the default options."""
    body: DefaultsJson = console.get(DEFAULTS_ROUTE)
    if console.output == "json":
        console.json(body)
        return
    console.table(("OPTION", "VALUE"), sorted(body["options"].items()), empty="no default options are set")


@defaults.command("set")
@click.argument("options", nargs=-1, required=True, metavar="OPTION=VALUE...")
@write_options
@trial_options
@click.pass_obj
def set_options(console: Console, options: tuple[str, ...], write: WriteOptions) -> None:
    """Set default options.

    Options that you do not specify are kept.

    \b
    Example:
      pathmesh defaults set polling-interval=5 no_path_retry=12 --reason "vendor recommendation"
    """
    _patch_defaults(console, write, parse_assignments(options, ("defaults", "unset")), [])


@defaults.command("unset")
@click.argument("options", nargs=-1, required=True, metavar="OPTION...")
@write_options
@trial_options
@click.pass_obj
def unset_options(console: Console, options: tuple[str, ...], write: WriteOptions) -> None:
    """Remove default options.

    If you remove the last option, the defaults section is removed too.
    """
    _patch_defaults(console, write, {}, [canonical_option_name(name) for name in options])


def _patch_defaults(console: Console, write: WriteOptions, to_set: dict[str, str], to_delete: list[str]) -> None:
    client = console.client()
    answer = write.send(client, "PATCH", DEFAULTS_ROUTE, digest_for(client, write), set=to_set, delete=to_delete)
    finish_change(console, answer)
