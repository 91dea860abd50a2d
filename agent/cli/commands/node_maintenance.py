"""The `pathmesh node maintenance` command, and its wait for a node that returns."""

import time
from typing import TYPE_CHECKING

import click

from agent.base.shared_texts import SharedText
from agent.cli.base import CliUsageError, Command, exit_with
from agent.cli.client import percent_encode
from agent.cli.errors import EXIT_FAILED, AgentUnreachable, ApiError
from agent.cli.param_types import Duration, FlagWithValue
from agent.cli.terminal.console import Console
from agent.cli.writes import WriteOptions, checked_client, expires_field, expires_option, write_options
from agent.cluster.diagnosis.impact.text import describe_guests
from store.codes.advice import steps_json
from store.errors import PathmeshError, abbreviate_list

if TYPE_CHECKING:
    from agent.responses.membership import MaintenanceChangeJson, ReadinessJson
    from store.codes.finding_json import MessageJson

READINESS_POLL_SECONDS = 2.0
NEW_REQUEST_SECONDS = 120.0
"""After this time, a request for a new report is repeated. A node whose scan has failed never answers the first."""
_MAX_SHOWN = 10


@click.command("maintenance", cls=Command)
@click.argument("name")
@click.argument("state", type=click.Choice(["on", "off"]))
@expires_option
@click.option(
    "--wait",
    cls=FlagWithValue,
    bare_value="10m",
    type=Duration(),
    metavar="D",
    help="With `off`, first wait until the node is back and has no problem. After D (default: 10m), fail and change nothing.",
)
@write_options
@click.pass_obj
def maintenance(console: Console, name: str, state: str, expires: float | None, wait: int | None, write: WriteOptions) -> None:
    """Start or end maintenance for a node.

    The status of a node in maintenance is still shown, but raises no problem, unless a running guest has no disk or data is at risk.

    \b
    Examples:
      pathmesh node maintenance n3 on --expires 2h --reason "new HBA"
      pathmesh node maintenance n3 off --wait=15m
    """
    if state == "off" and expires is not None:
        raise CliUsageError("--expires can be used only with `on`")
    if state == "on" and wait is not None:
        raise CliUsageError("--wait can be used only with `off`")
    route = f"/v1/members/{percent_encode(name)}"

    def send(options: WriteOptions) -> "MaintenanceChangeJson":
        client = checked_client(console, options)
        answer: MaintenanceChangeJson = options.send(client, "PUT", f"{route}/maintenance", on=state == "on", **expires_field(expires))
        return answer

    if wait is not None:
        send(write.as_dry_run())  # a wrong name or a lack of permission must not show only after the wait
        _require_ready(console, _wait_until_ready(console, f"{route}/readiness", wait), wait)
    answer = send(write)
    if console.output == "json":
        console.json(answer)
        return
    console.info(_outcome(answer, name, state, dry_run=write.dry_run))
    if (guests := answer.get("guests")) and guests["running"]:
        console.warn(SharedText.GUESTS_RUNNING.format(node=name, guests=describe_guests(guests, _MAX_SHOWN)))
    if mounts := answer.get("mounts"):
        console.warn(SharedText.STILL_MOUNTED.format(node=name, mounts=abbreviate_list(mounts, _MAX_SHOWN)))


def _outcome(answer: "MaintenanceChangeJson", name: str, state: str, *, dry_run: bool) -> str:
    if dry_run:
        return f"dry run: maintenance of {name} would be {state}, nothing was written"
    if answer["edit"] is None:
        return f"{name} is {'already in maintenance' if state == 'on' else 'not in maintenance'}: nothing to change"
    until = window["expires"] if (window := answer["maintenance"]) else None
    return f"maintenance of {name} is {state}{f' until {until}' if until else ''}"


def _wait_until_ready(console: Console, route: str, seconds: int) -> "ReadinessJson":
    """Return the first yes, or the last answer before the time is up. The wait outlasts a restart of the agent."""
    started = time.monotonic()
    requested_at = started
    answer: ReadinessJson = console.get(route)
    shown_messages: list[str] = []
    while not answer["ready"] and (elapsed := time.monotonic() - started) < seconds:
        messages = [obstacle["message"] for obstacle in answer["waiting_for"][:_MAX_SHOWN]]
        for message in messages:
            if message not in shown_messages:
                console.info(f"waiting ({elapsed:.0f} s): {message}")
        shown_messages = messages
        time.sleep(min(READINESS_POLL_SECONDS, seconds - elapsed))
        query = {"request": str(answer["request"])}
        if answer["request"] is None or time.monotonic() - requested_at > NEW_REQUEST_SECONDS:
            query = {}
            requested_at = time.monotonic()
        try:
            answer = console.get(route, query)
        except (AgentUnreachable, ApiError) as error:
            cause: MessageJson = {"code": error.code, "message": error.message, "hint": error.hint, "steps": steps_json(error.hint)}
            answer = {**answer, "request": None, "waiting_for": [cause]}
    return answer


def _require_ready(console: Console, answer: "ReadinessJson", seconds: int) -> None:
    if answer["ready"]:
        return
    if console.output == "json":
        console.json(answer)
        exit_with(EXIT_FAILED)
    first = answer["waiting_for"][0]
    message = f"{answer['name']} is not back after {seconds} s, so its maintenance was not ended: {first['message']}"
    raise PathmeshError(message, code="not-ready", hint=first["hint"] or "Check the node, and then repeat the command")
