"""The `pathmesh check` command, a monitoring plugin. Any failure of the check itself is one line on standard output and UNKNOWN."""

import grp
import os
import pwd
import re
import stat
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, NoReturn

import click

from agent import __version__
from agent.cli.base import Command, exit_with
from agent.cli.errors import SocketDenied
from agent.cli.param_types import Duration, single_value
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import printable_line
from store.errors import PathmeshError
from store.wording import without_full_stop

if TYPE_CHECKING:
    from agent.responses.check_services import ServiceCheckJson, ServicesCheckJson
    from agent.responses.service import CheckJson, CheckResultJson, LunCheckJson

STATUSES = ("OK", "WARNING", "CRITICAL", "UNKNOWN")
"""The plugin statuses, indexed by exit status."""
CHECK_TIMEOUT_SECONDS = 8.0
"""Timeout for the request to the agent. It is below NRPE's timeout of ten seconds."""
SUMMARY_BYTES = 800
"""Maximum length of the summary. NRPE 2 transmits only 1024 bytes, and the performance data comes last."""


class _PluginCommand(Command):
    """A command that exits with UNKNOWN on a usage error. A monitoring system would read the usual exit status, 2, as CRITICAL."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        ctx.ensure_object(Console).lost_output_status = STATUSES.index("UNKNOWN")
        words = list(args)
        try:
            return super().parse_args(ctx, args)
        except click.UsageError as error:
            exit_on_usage_error(ctx, error, words)


def exit_on_usage_error(ctx: click.Context, error: click.UsageError, words: Sequence[str]) -> NoReturn:
    """Report a usage error as UNKNOWN and exit. `words` are the command-line arguments."""
    ctx.ensure_object(Console).lost_output_status = STATUSES.index("UNKNOWN")
    result = _unknown_result(f"{without_full_stop(error.format_message())}; see pathmesh check --help")
    if "--by-cause" in words:
        _print_services_and_exit(ctx.ensure_object(Console), _as_services(result))
    _print_and_exit(ctx.ensure_object(Console), result, checkmk="--checkmk" in words)


def _show_version(ctx: click.Context, param: click.Parameter, value: bool) -> None:
    """Print the version and exit with UNKNOWN, so that a service definition with a stray -V does not report OK."""
    if value and not ctx.resilient_parsing:
        click.echo(f"pathmesh {__version__}")
        exit_with(STATUSES.index("UNKNOWN"))


@click.command(cls=_PluginCommand)
@click.option("--lun", metavar="LUN", multiple=True, callback=single_value, help="Check only this LUN or NVMe subsystem.")
@click.option(
    "--node", metavar="NODE", multiple=True, callback=single_value, help="Check only this node, without the problems of the configuration."
)
@click.option("--storage", metavar="ID", multiple=True, callback=single_value, help="Check only this storage and its LUNs.")
@click.option("--checkmk", is_flag=True, help="Print Checkmk local checks: one line per LUN and one summary line.")
@click.option(
    "--by-cause",
    is_flag=True,
    help="With --checkmk: one line for each part of the SAN, node, LUN and storage, by name. A problem changes only one line.",
)
@click.option(
    "-t",
    "--timeout",
    type=Duration(fractions=True),
    metavar="D",
    help=f"Report UNKNOWN if the agent does not respond within this time (default: {CHECK_TIMEOUT_SECONDS:g}s).",
)
@click.option(
    "-V", "--version", is_flag=True, is_eager=True, expose_value=False, callback=_show_version, help="Show the version and exit with 3."
)
@click.pass_obj
def check(
    console: Console, lun: str | None, node: str | None, storage: str | None, checkmk: bool, by_cause: bool, timeout: float | None
) -> None:
    """Run a Nagios, Icinga or Checkmk health check.

    The output is one line with performance data.

    Exit status: 0 OK, 1 WARNING, 2 CRITICAL, 3 UNKNOWN. The result is UNKNOWN if the agent is unreachable, the health data is out of date,
    an argument is invalid, or the output cannot be written.

    \b
    Examples:
      pathmesh check
      pathmesh check --node n2 --lun vmpool-a
      pathmesh check --checkmk --by-cause
    """
    console.timeout = timeout or console.timeout
    if by_cause:
        _print_services_and_exit(console, _check_by_cause(console, node, is_valid=checkmk and lun is None and storage is None))
    query = {"lun": lun, "node": node, "storage": storage, "luns": "true" if checkmk else None}
    try:
        result: CheckJson = console.client(CHECK_TIMEOUT_SECONDS).get("/v1/check", query)
        for entry in (result, *result.get("luns", ())):
            _checkmk_line(entry)  # verify that every entry can be formatted before anything is printed
    except Exception as error:  # an uncaught exception would exit with 1, which means WARNING
        result = _failure(error)
    _print_and_exit(console, result, checkmk=checkmk, include_overall=lun is None and storage is None)


def _check_by_cause(console: Console, node: str | None, *, is_valid: bool) -> "ServicesCheckJson":
    if not is_valid:
        return _as_services(_unknown_result("--by-cause needs --checkmk, and cannot be combined with --lun or --storage"))
    try:
        result: ServicesCheckJson = console.client(CHECK_TIMEOUT_SECONDS).get("/v1/check/services", {"node": node})
        _service_lines(result["services"])  # verify the answer before anything is printed
        STATUSES.index(result["status"])
    except Exception as error:
        return _as_services(_failure(error))
    return result


def _failure(error: Exception) -> "CheckJson":
    if isinstance(error, SocketDenied):
        return _unknown_result(f"{error.message}; {_access_advice(error.path)}")
    return _unknown_result(error.message if isinstance(error, PathmeshError) else f"the check itself failed: {error!r}")


def _as_services(result: "CheckResultJson") -> "ServicesCheckJson":
    """Return a result as the one service that always exists."""
    overall: CheckResultJson = {"status": result["status"], "summary": result["summary"], "values": {}}
    return {**overall, "services": [{**overall, "id": "cluster", "name": "cluster"}]}


def _access_advice(path: str) -> str:
    """Return how to give this user access to the socket. Its group is read from the file, because `api.group` can be changed."""
    try:
        socket = Path(path).stat()
    except OSError:
        return "check the permissions of its directory"
    if socket.st_gid == 0 or not socket.st_mode & stat.S_IWGRP:  # never advise joining the group root
        return "check that the group in api.group exists and that api.mode lets it write, then restart the agent"
    user, group = str(os.geteuid()), str(socket.st_gid)
    with suppress(KeyError):
        user = pwd.getpwuid(os.geteuid()).pw_name
    with suppress(KeyError):
        group = grp.getgrgid(socket.st_gid).gr_name
    return f"add the user {user} to the group {group}, then restart the monitoring service"


def _unknown_result(reason: str) -> "CheckJson":
    return {"status": "UNKNOWN", "summary": printable_line(reason), "values": {}}


def _print_and_exit(console: Console, result: "CheckJson", *, checkmk: bool, include_overall: bool = True) -> NoReturn:
    if console.output == "json":
        console.json(result)
    elif checkmk:
        luns = result.get("luns") or []
        console.lines(map(_checkmk_line, luns))
        if include_overall or not luns:
            console.lines([_checkmk_line(result)])
    elif console.output == "tsv":
        console.table(
            ["status", "summary", *result["values"]], [[result["status"], result["summary"], *map(str, result["values"].values())]]
        )
    else:
        values = " ".join(f"{name}={value};;;0" for name, value in result["values"].items())
        console.lines([f"PATHMESH {result['status']} - {_summary(result)}" + (f" | {values}" if values else "")])
    exit_with(STATUSES.index(result["status"]))


def _print_services_and_exit(console: Console, result: "ServicesCheckJson") -> NoReturn:
    if console.output == "json":
        console.json(result)
    else:
        console.lines(_service_lines(result["services"]))
    exit_with(STATUSES.index(result["status"]))


def _service_lines(services: "Sequence[ServiceCheckJson]") -> list[str]:
    """Format the services as Checkmk local checks. Checkmk shows only one of two services with the same name, so these get their IDs."""
    names = [_service_name(service["name"]) for service in services]
    counts = Counter(names)
    return [
        _local_check(f"Pathmesh {name}" if counts[name] == 1 else f"Pathmesh {name} {_service_name(service['id'])}", service)
        for name, service in zip(names, services, strict=True)
    ]


def _service_name(text: str) -> str:
    return re.sub(r"[^\w.:/ -]", "_", text)


def _checkmk_line(result: "CheckJson | LunCheckJson") -> str:
    """Format a result as a Checkmk local check. The service is named after the WWID, so it keeps its history if the alias changes."""
    name = "Pathmesh LUN " + re.sub(r"[^A-Za-z0-9_.:-]", "_", result["id"]) if "id" in result else "Pathmesh"
    return _local_check(name, result)


def _local_check(name: str, result: "CheckResultJson") -> str:
    values = "|".join(f"{name}={value}" for name, value in result["values"].items())
    summary = _summary(result).replace("\\", "\N{SET MINUS}")  # Checkmk reads a backslash and `n` as a line break, and has no escape
    return f'{STATUSES.index(result["status"])} "{name}" {values or "-"} {summary}'


def _summary(result: "CheckResultJson") -> str:
    """Return the summary, truncated and without `|`, which would start the performance data."""
    text = printable_line(result["summary"]).replace("|", "/").encode(errors="replace")
    return text[:SUMMARY_BYTES].decode(errors="ignore") + ("..." if len(text) > SUMMARY_BYTES else "")
