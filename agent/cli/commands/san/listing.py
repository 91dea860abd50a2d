"""The `pathmesh san ls` command."""

from typing import TYPE_CHECKING

import click

from agent.cli.base import Command
from agent.cli.screens.san import TSV_FIELDS, san_screen
from agent.cli.terminal.console import Console

if TYPE_CHECKING:
    from agent.responses.san import SanJson


@click.command("ls", cls=Command)
@click.pass_obj
def list_parts(console: Console) -> None:
    """List the ports, controllers, fabrics and arrays.

    Each part is shown with its state and with the numbers of paths, LUNs and nodes that depend on it. The controller of an array port
    comes from a label or from a rule for the array's family. If it is unknown, set it with `pathmesh san label`.

    \b
    Example:
      pathmesh san ls
    """
    body: SanJson = console.get("/v1/san")
    if console.output == "json":
        console.json(body)
    elif console.output == "tsv":
        console.table(TSV_FIELDS, [["" if value is None else str(value) for value in map(part.get, TSV_FIELDS)] for part in body["parts"]])
    elif body["parts"]:
        console.lines(san_screen(console, body))
    else:
        console.info("no node reports a path through a Fibre Channel, iSCSI, SAS or NVMe port")
