"""The `pathmesh status` command with its filters and --watch. `agent.cli.fast_status` handles the plain form."""

from functools import partial
from typing import Any

import click

from agent.cli.base import CliUsageError, Command
from agent.cli.screens.filters import LUN_STATES, NODE_STATES, StatusFilter
from agent.cli.screens.status import show_filtered_status, show_status, status_screen
from agent.cli.screens.status_groups import fetch_status
from agent.cli.screens.watch import poll_and_show, watch_options
from agent.cli.terminal.console import Console
from store.errors import PathmeshError


@click.command(cls=Command)
@click.argument("name", required=False, metavar="[NODE|LUN|GUEST]")
@click.option(
    "--state", type=click.Choice(sorted({*LUN_STATES, *NODE_STATES})), metavar="S", help="Show only LUNs and nodes in this state."
)
@click.option("--node", metavar="N", help="Show only node N, with its LUNs and problems.")
@watch_options
@click.pass_obj
def status(console: Console, name: str | None, state: str | None, node: str | None, watch: bool, interval: float) -> None:
    """Show the health of the cluster.

    The output shows problems and conflicts first, then the nodes and up to ten LUNs, the worst first. Use -v to list all problems,
    nodes and LUNs.

    `status NODE` is short for `status --node NODE`, `status LUN` for `lun show LUN`, and `status GUEST` for `guest show GUEST`.

    --state and --node filter the output as they do for `lun ls` and `node ls`. The cluster state and the totals always cover the whole
    cluster.

    \b
    Examples:
      pathmesh status
      pathmesh status --node n3 --watch
      pathmesh status --json | jq -r .cluster_state
    """
    if name is not None:
        if node is not None:
            raise CliUsageError("specify either a name or --node")
        is_node = any(entry["node"] == name for entry in console.get("/v1/nodes")["nodes"])
        if not (is_node or state or watch):
            _show_lun_or_guest(name)
            return
        node = name
    selection = StatusFilter(state, node)

    def fetch() -> Any:
        document = fetch_status(console)
        selection.require_known_node(document["nodes"])
        return document

    if watch:
        poll_and_show(
            console, interval, fetch, partial(show_filtered_status, console, selection), partial(status_screen, console, selection)
        )
    elif selection.is_active:
        show_filtered_status(console, selection, fetch())
    else:
        show_status(console)


def _show_lun_or_guest(name: str) -> None:
    """Show the LUN with this name, or else the guest. If neither exists, raise the LUN's error, which suggests similar names."""
    from agent.cli.commands import guest, lun

    ctx = click.get_current_context()
    try:
        ctx.invoke(lun.show, wwid=name)
    except PathmeshError as lun_error:
        if lun_error.code != "not-found":
            raise
        try:
            ctx.invoke(guest.show, guest=name)
        except (PathmeshError, CliUsageError):
            raise lun_error from None
