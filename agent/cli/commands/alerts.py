"""`pathmesh alerts`: whether this node can call for help."""

import click

from agent.cli.base import Group, exits
from agent.cli.console import Console
from agent.cli.errors import FAILED
from store.limits import limit


@click.group(cls=Group)
def alerts() -> None:
    """Try the mail, webhook and program of this node's settings."""


@alerts.command("test")
@click.pass_obj
def test(console: Console) -> None:
    """Have the agent send a test to each destination; exit status 1 if one fails.

    It uses the settings with which it was started. A test counts as a try: one that works ends `alert-failed`.
    """
    body = console.client(3 * limit("alert_seconds")).request("POST", "/v1/alerts/test").json()
    tries = body["destinations"]
    if console.output == "json":
        console.json(body)
    else:
        rows = [
            [each["destination"], "sent" if each["sent"] else "failed", ": ".join(filter(None, (each["error"], each["said"])))]
            for each in tries
        ]
        console.table(("DESTINATION", "RESULT", "WHY"), rows)
    if not all(each["sent"] for each in tries):
        exits(FAILED)
