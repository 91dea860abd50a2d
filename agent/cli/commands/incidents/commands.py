"""The `pathmesh incidents` and `pathmesh incidents show` commands."""

import re
from typing import TYPE_CHECKING

import click

from agent.cli.base import CliUsageError, CommandGroup
from agent.cli.commands.incidents.options import selection_options, selection_query
from agent.cli.commands.incidents.text import detail_lines, print_incidents, print_summary
from agent.cli.screens.layout import wrap_lines
from agent.cli.terminal.console import Console

if TYPE_CHECKING:
    from agent.responses.incidents import IncidentDetailJson

INCIDENTS_ROUTE = "/v1/incidents"


@click.group(cls=CommandGroup, invoke_without_command=True, no_args_is_help=False)
@click.option("--since", metavar="TIME", help="Start at this time.")
@selection_options
@click.option("--summary", is_flag=True, help="Show the count and the down time for each part and guest.")
@click.option("--limit", type=click.IntRange(1, 1000), default=50, show_default=True, metavar="N", help="List the latest N incidents.")
@click.pass_context
def incidents(ctx: click.Context, /, summary: bool, limit: int, **selection: str | None) -> None:
    """Show past outages and the guests that they affected.

    TIME is a duration (90m, 7d), a local date or time (2026-03-01, 02:00), `today`, `yesterday`, or a timestamp from a log, in quotes.
    Timestamps can come from syslog, journalctl, `systemctl status` or `dmesg -T`. For a zone that is rejected, use an offset (-05:00).

    Periods that this node did not observe are listed too. For these, run the command on another node.

    DURATION is the down time without the pauses between failures. `planned` marks a maintenance, and `possible match` an incident whose
    guests or LUNs are not all known. With `at least` or `partly unobserved`, only the observed time is counted. With `about`, the record
    lacks exact times, and the figure is that of the whole incident.

    \b
    Examples:
      pathmesh incidents --since yesterday --guest 102
      pathmesh incidents --since 90d --summary
    """
    console: Console = ctx.obj
    query = selection_query(selection)
    if ctx.invoked_subcommand is not None:
        if query or summary:
            raise CliUsageError("`incidents show` accepts no times, filters or --summary")
        return
    route, query = (f"{INCIDENTS_ROUTE}/summary", query) if summary else (INCIDENTS_ROUTE, {**query, "limit": str(limit)})
    body = console.get(route, query)
    if console.output == "json":
        console.json(body)
    elif summary:
        print_summary(console, body)
    else:
        print_incidents(console, body)
        if body["omitted"]:
            console.info(f"earlier incidents are not shown ({body['omitted']}): use --until or --limit")


@incidents.command()
@click.argument("incident_id", metavar="ID")
@click.pass_obj
def show(console: Console, incident_id: str) -> None:
    """Show the course of an incident, as text for a ticket.

    The course closes with `ended` instead of `recovered` if the LUN was removed, its lost paths were accepted, or the failure continues
    in another incident. Times are accurate to about one poll.

    With --verbose, all LUNs and guests are listed.

    \b
    Examples:
      pathmesh incidents show 3fa2c81e
    """
    if not re.fullmatch(r"[0-9a-fA-F]{8}", incident_id):
        raise CliUsageError(f"{incident_id[:40]!r} is not the ID of an incident: use the first column of `pathmesh incidents`")
    body: IncidentDetailJson = console.get(f"{INCIDENTS_ROUTE}/{incident_id}")
    if console.output == "json":
        console.json(body)
    elif console.output == "tsv":
        console.records(("at", "kind", "message"), [*body["before"], *body["course"]])
    else:
        console.lines(wrap_lines(console, detail_lines(body, verbose=console.verbose)))
