"""The `pathmesh san maintenance` command."""

from typing import TYPE_CHECKING

import click

from agent.cli.base import CliUsageError, Command
from agent.cli.commands.san.advised_options import with_whole_commands
from agent.cli.param_types import Duration
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import printable, printable_line
from agent.cli.writes import WriteOptions, checked_client, is_interactive, write_options
from agent.cluster.diagnosis.impact.text import describe_guests
from store.errors import PathmeshError

if TYPE_CHECKING:
    from agent.responses.ok_to_stop import OkToStopJson, VerdictJson
    from agent.responses.san import PartMaintenanceJson

_ANSWERS = {"yes": "yes", "no": "no"}
_MAX_LISTED_LUNS = 10


@click.command("maintenance", cls=Command)
@click.argument("part")
@click.argument("state", type=click.Choice(["on", "off"]))
@click.option("--expires", type=Duration(), metavar="D", help="End the maintenance automatically after this time, for example 2h.")
@write_options
@click.pass_obj
def part_maintenance(console: Console, part: str, state: str, expires: int | None, write: WriteOptions) -> None:
    """Start or end maintenance for a part of the SAN.

    PART is a port, an adapter, a controller, a fabric or an array. Problems that only its paths explain do not trigger alerts and do
    not affect `pathmesh check`. A LUN without any path always triggers an alert. The command does not change any path.

    With `on`, the command first shows the answer of `pathmesh san ok-to-stop`. On a terminal, it asks for confirmation unless the answer
    is yes. The answer does not affect the exit status.

    \b
    Example:
      pathmesh san maintenance C0 on --expires 2h --reason "firmware upgrade"
    """
    if state == "off" and expires is not None:
        raise CliUsageError("--expires can be used only with `on`")

    def send(options: WriteOptions) -> "PartMaintenanceJson":
        client = checked_client(console, options)
        answer: PartMaintenanceJson = options.send(
            client, "PUT", "/v1/san/maintenance", part=part, on=state == "on", expires_seconds=expires
        )
        return answer

    if state == "on":
        preview = send(write.as_dry_run())  # an invalid request fails before the check and the question
        check = _check(console, preview["part"])
        asks = check["answer"] != "yes" and not write.dry_run and is_interactive()
        if asks or not console.quiet:
            _show_check(console, check, preview["part"])
        for warning in preview.get("warnings", ()):
            console.warn(warning)
        if asks:
            click.confirm("Start the maintenance anyway?", abort=True, err=True)
        answer = preview if write.dry_run else send(write)
    else:
        answer = send(write)
    name = printable(answer["part"])
    if console.output == "json":
        console.json({**answer, "check": check} if state == "on" else answer)
    elif write.dry_run:
        console.info(f"dry run: maintenance of {name} would be {state}, nothing was written")
    elif answer["edit"] is None:
        console.info(f"{name} is {'already in maintenance' if state == 'on' else 'not in maintenance'}: nothing to change")
    else:
        until = answer["maintenance"]["expires"] if answer["maintenance"] else None
        console.info(f"maintenance of {name} is {state}{f' until {until}' if until else ''}")


def _check(console: Console, part: str) -> "VerdictJson":
    """Return the answer of `ok-to-stop`. A failed request means "cannot tell", because it must not prevent the maintenance."""
    try:
        check: OkToStopJson = console.get("/v1/san/ok-to-stop", {"parts": part, "confirm": "true"})
    except PathmeshError as error:
        return {"answer": "unknown", "message": f"the check failed: {error.message}", "reasons": [], "warnings": [], "would_lose": []}
    return check


def _show_check(console: Console, check: "VerdictJson", part: str) -> None:
    """Print the answer on standard error, so that scripts find the same standard output with and without it."""
    losses = check["would_lose"]
    message = with_whole_commands(check["message"], part)
    details = [with_whole_commands(reason, part) for reason in check["reasons"] if reason != check["message"]]
    details += [f"{loss['name']} on {loss['node']} (guests: {describe_guests(loss['guests'])})" for loss in losses[:_MAX_LISTED_LUNS]]
    if len(losses) > _MAX_LISTED_LUNS:
        details.append(f"and {len(losses) - _MAX_LISTED_LUNS} more")
    details += [f"warning: {warning}" for warning in check["warnings"]]
    console.message(printable_line(f"ok to stop? {_ANSWERS.get(check['answer'], 'cannot tell')}: {console.pastable(message)}"))
    for line in details:
        console.message(f"  {printable_line(console.pastable(line))}")
