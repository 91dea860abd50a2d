"""`pathmesh status`."""

import click

from agent.cli.base import Command
from agent.cli.console import Console
from agent.cli.status_screen import show_status


@click.command(cls=Command)
@click.pass_obj
def status(console: Console) -> None:
    """Show the cluster on one screen: nodes, LUNs with the bad ones first, conflicts and problems.

    \b
    Examples:
      pathmesh status
      pathmesh status --json | jq -r .cluster_state
    """
    show_status(console)
