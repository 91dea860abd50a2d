"""The `pathmesh san maintenance` command."""

from typing import TYPE_CHECKING

import click

from agent.cli.base import CliUsageError, Command
from agent.cli.errors import ApiError
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import printable, printable_line
from agent.cli.writes import WriteOptions, checked_client, expires_field, expires_option, is_interactive, write_options
from agent.cluster.diagnosis.impact.text import describe_guests, with_mounts

if TYPE_CHECKING:
    from agent.responses.ok_to_stop import OkToStopJson
    from agent.responses.san import PartMaintenanceJson

_ANSWERS = {"yes": "yes", "no": "no"}
_MAX_LISTED_LUNS = 10


@click.command("maintenance", cls=Command)
@click.argument("part")
@click.argument("state", type=click.Choice(["on", "off"]))
@expires_option
@click.option("--even-if-unsafe", is_flag=True, help="Start the maintenance although the answer of `ok-to-stop` is not yes.")
@write_options
@click.pass_obj
def part_maintenance(console: Console, part: str, state: str, expires: float | None, even_if_unsafe: bool, write: WriteOptions) -> None:
    """Start or end maintenance for a part of the SAN.

    PART is a port, an adapter, a controller, a fabric or an array. Problems that only its paths explain do not trigger alerts and do
    not affect `pathmesh check`. A LUN without any path always triggers an alert. The command does not change any path.

    With `on`, the command shows the answer of `pathmesh san ok-to-stop`. Unless that is yes, it starts nothing and exits with 1, or asks
    for confirmation on a terminal. A part that is already down or in maintenance needs no yes.

    \b
    Example:
      pathmesh san maintenance C0 on --expires 2h --reason "firmware upgrade"
    """
    if state == "off" and expires is not None:
        raise CliUsageError("--expires can be used only with `on`")
    if state == "off" and even_if_unsafe:
        raise CliUsageError("--even-if-unsafe can be used only with `on`")

    def send(*, accepts_risk: bool) -> "PartMaintenanceJson":
        override = {"even_if_unsafe": True} if accepts_risk else {}
        client = checked_client(console, write)
        answer: PartMaintenanceJson = write.send(
            client, "PUT", "/v1/san/maintenance", part=part, on=state == "on", **expires_field(expires), **override
        )
        return answer

    try:
        answer = send(accepts_risk=even_if_unsafe)
    except ApiError as error:
        if error.check is None:
            raise
        _show_check(console, error.check)
        if write.dry_run or not is_interactive():
            raise
        click.confirm("Start the maintenance anyway?", abort=True, err=True)
        answer = send(accepts_risk=True)
    else:
        if "check" in answer and not console.quiet:
            _show_check(console, answer["check"])
    for warning in answer["warnings"]:
        console.warn(warning)
    if console.output == "json":
        console.json(answer)
    else:
        console.info(_outcome(answer, state))


def _outcome(answer: "PartMaintenanceJson", state: str) -> str:
    name = printable(answer["part"])
    if answer["dry_run"]:
        return f"dry run: maintenance of {name} would be {state}, nothing was written"
    if answer["edit"] is None:
        return f"{name} is {'already in maintenance' if state == 'on' else 'not in maintenance'}: nothing to change"
    until = answer["maintenance"]["expires"] if answer["maintenance"] else None
    return f"maintenance of {name} is {state}{f' until {until}' if until else ''}"


def _show_check(console: Console, check: "OkToStopJson") -> None:
    """Print the answer on standard error, so that scripts find the same standard output with and without it."""
    losses = check["would_lose"]
    message = check["message"]
    # The reasons advise options of `ok-to-stop`, whereas the steps have whole commands.
    details = [". ".join([cause["message"], *(step["text"] for step in cause["steps"])]) for cause in check["causes"]]
    for loss in losses[:_MAX_LISTED_LUNS]:
        details.append(f"{loss['name']} on {loss['node']} (guests: {with_mounts(describe_guests(loss['guests']), loss.get('mounts', ()))})")
    if len(losses) > _MAX_LISTED_LUNS:
        details.append(f"and {len(losses) - _MAX_LISTED_LUNS} more")
    details += [f"warning: {warning}" for warning in check["warnings"]]
    console.message(printable_line(f"ok to stop? {_ANSWERS.get(check['answer'], 'cannot tell')}: {console.pastable(message)}"))
    for line in details:
        console.message(f"  {printable_line(console.pastable(line))}")
