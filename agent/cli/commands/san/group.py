"""The `pathmesh san` command group."""

import click

from agent.cli.base import CommandGroup
from agent.cli.commands.san.confirm import confirm
from agent.cli.commands.san.listing import list_parts
from agent.cli.commands.san.maintenance import part_maintenance
from agent.cli.commands.san.ok_to_stop import ok_to_stop
from agent.cli.commands.san.ports import forget, label


@click.group(cls=CommandGroup)
def san() -> None:
    """Inspect ports, controllers and fabrics, and plan work on them."""


san.add_command(list_parts)
san.add_command(part_maintenance)
san.add_command(label)
san.add_command(confirm)
san.add_command(forget)
san.add_command(ok_to_stop)
