"""The `pathmesh defaults` commands, which show and change the options that apply to every LUN."""

import click

from agent.cli.base import Group
from agent.cli.console import Console
from agent.cli.writes import DEFAULTS, Write, assignments, digest_for, option_name, report, write_options


@click.group(cls=Group)
def defaults() -> None:
    """Show and change the defaults entry, which holds for every LUN."""


@defaults.command("show")
@click.pass_obj
def show(console: Console) -> None:
    """Show the options of the defaults entry."""
    body = console.get(DEFAULTS)
    if console.output == "json":
        console.json(body)
        return
    console.table(("OPTION", "VALUE"), sorted(body["options"].items()), empty="the defaults entry is empty")


@defaults.command("set")
@click.argument("options", nargs=-1, required=True, metavar="OPTION=VALUE...")
@write_options
@click.pass_obj
def set_options(console: Console, options: tuple[str, ...], write: Write) -> None:
    """Set default options; those not named stay.

    \b
    Example:
      pathmesh defaults set polling-interval=5 no_path_retry=12 --reason "as the array's vendor says"
    """
    _change(console, write, assignments(options), [])


@defaults.command("unset")
@click.argument("options", nargs=-1, required=True, metavar="OPTION...")
@write_options
@click.pass_obj
def unset_options(console: Console, options: tuple[str, ...], write: Write) -> None:
    """Remove default options; an entry without options goes as a whole."""
    _change(console, write, {}, [option_name(name) for name in options])


def _change(console: Console, write: Write, wanted: dict[str, str], to_delete: list[str]) -> None:
    client = console.client()
    body = write.body(set=wanted, delete=to_delete)
    response = client.request("PATCH", DEFAULTS, query=write.flags, body=body, if_match=digest_for(client, write))
    report(console, response.json())
