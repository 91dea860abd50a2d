"""The `pathmesh alerts` commands, which test this node's alert destinations."""

from typing import TYPE_CHECKING

import click

from agent.cli.base import CommandGroup, exit_with
from agent.cli.errors import EXIT_FAILED
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import FormattedValue
from store.limits import limit

if TYPE_CHECKING:
    from agent.responses.service import AlertTestJson, DeliveryJson


@click.group(cls=CommandGroup)
def alerts() -> None:
    """Test this node's alert destinations (mail, chat, webhook and program)."""


@alerts.command("test")
@click.option("--large", is_flag=True, help="Send a message as large as a real alert about 24 LUNs.")
@click.pass_obj
def test(console: Console, large: bool) -> None:
    """Send a test alert to each destination.

    The agent uses the settings that it was started with. A successful test clears the problem `alert-failed`.

    The exit status is 1 if any destination fails.
    """
    query = {"large": "true"} if large else None
    body: AlertTestJson = console.client(3 * limit("alert_seconds")).request("POST", "/v1/alerts/test", query=query).json()
    results = body["destinations"]
    if console.output == "json":
        console.json(body)
    else:
        rows = [[result["destination"], "sent" if result["sent"] else "failed", _details(result)] for result in results]
        console.table(("DESTINATION", "RESULT", FormattedValue("DETAILS", "why")), rows)
    if not all(result["sent"] for result in results):
        exit_with(EXIT_FAILED)


def _details(result: "DeliveryJson") -> str:
    return ": ".join(filter(None, (result["error"], result["note"], result["said"])))
