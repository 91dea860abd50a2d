"""The `pathmesh audit` and `pathmesh audit accept` commands."""

import os
import sys
from contextlib import nullcontext, suppress
from pathlib import Path
from typing import TYPE_CHECKING

import click

from agent.cli.base import CliUsageError, CommandGroup, exit_with
from agent.cli.commands.audit.outline import blocking_checks
from agent.cli.commands.audit.text import RECORD_FIELDS, records, report_lines
from agent.cli.errors import EXIT_FAILED, AgentUnreachable
from agent.cli.process import large_import
from agent.cli.screens.layout import wrap_lines
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import format_value
from agent.cli.writes import WriteOptions, checked_client, write_options
from store.codes.advice import Advice
from store.errors import PathmeshError, UsageError, abbreviate_list

if TYPE_CHECKING:
    from agent.responses.audit import AuditReportJson
    from agent.responses.san import AuditChangeJson

MAX_WAITS = 9
"""How many requests wait for nodes that are still reading their facts. Each waits for up to 10 seconds."""


@click.group(cls=CommandGroup, invoke_without_command=True, subcommand_metavar="[COMMAND]")
@click.option("--local", is_flag=True, help="Check only this host. This needs no agent and no settings.")
@click.option("--html", type=click.Path(path_type=Path), metavar="FILE", help="Also write the report as one self-contained page.")
@click.option("--refresh/--no-refresh", default=None, help="Have all nodes read their facts again. This is the default.")
@click.option("--strict", is_flag=True, help="Also fail if a check for a reboot of this host could not be made, even in maintenance.")
@click.pass_context
def audit(ctx: click.Context, local: bool, html: Path | None, refresh: bool | None, strict: bool) -> None:
    """Check whether failover and a reboot will work on every host.

    The report begins with both answers: yes, no or cannot tell. Equal warnings are one finding. Add -v to list each warning, all
    checks, the times of failover, the layers that a reboot must restore, and what the audit cannot see. The command changes nothing.

    The command waits up to 90 seconds for the nodes to read their facts. The answers are "cannot tell" for a node that is unreachable or
    too old. The same applies to a node in maintenance, unless you run --strict on it.

    Run --local as root. It uses the settings file if there is one, and does not start multipathd.

    JSON has the two answers under `answers`, and TSV has one record for each result. In both, a problem of the status that no other check
    has found is a `host-problem` with a second ID.

    The exit status is 1 if there is a warning that has not been accepted. Problems of the agents and of the configuration do not count.

    \b
    Examples:
      pathmesh audit --local
      pathmesh audit --html audit.html
      pathmesh audit --strict && reboot
    """
    if ctx.invoked_subcommand is not None:
        if local or html or strict or refresh is not None:
            raise CliUsageError("--local, --html, --refresh and --strict apply only to the report")
        return
    if strict and refresh is False:
        raise CliUsageError("--strict needs current facts, so it cannot be combined with --no-refresh")
    console: Console = ctx.obj
    if local:
        report = _local_report(console, strict=strict, inventory=html is not None)
    else:
        report = _cluster_report(console, refresh=refresh is not False, strict=strict, inventory=html is not None)
    if html is not None:
        _write_page(console, html, report)
    if console.output == "json":
        console.json(report)
    elif console.output == "tsv":
        console.table(RECORD_FIELDS, list(records(report)))
    else:
        console.lines(wrap_lines(console, report_lines(report, console)))
    if html is not None:
        console.info(f"Saved the report to {html}.")
    if report["summary"]["warning"] or blocking_checks(report):
        exit_with(EXIT_FAILED)


@audit.command("accept")
@click.argument("ids", nargs=-1, required=True, metavar="ID...")
@click.option("--revoke", is_flag=True, help="Remove the acceptance, so that the warning is shown again.")
@write_options
@click.pass_obj
def accept(console: Console, ids: tuple[str, ...], revoke: bool, write: WriteOptions) -> None:
    """Accept an error that `pathmesh accept` refuses.

    ID is shown by `pathmesh audit`. The option --reason is required. The same fault on another node is a new warning.

    `pathmesh accept` is the usual command. It takes the same IDs, but refuses errors. Use this command only if that refusal names it.
    """
    if not revoke and not (write.reason or "").strip():
        raise CliUsageError("specify why the warning is acceptable, with --reason TEXT")
    answer: AuditChangeJson = write.send(checked_client(console, write), "POST", "/v1/audit/accept", ids=list(ids), revoke=revoke)
    if console.output == "json":
        console.json(answer)
    elif not answer["ids"]:
        console.info("nothing to change")
    else:
        outcome = f"{'revoked' if revoke else 'accepted'}: {format_value(answer['ids'])}"
        console.info(f"dry run: would be {outcome}" if write.dry_run else outcome)


def _cluster_report(console: Console, *, refresh: bool, strict: bool, inventory: bool) -> "AuditReportJson":
    """Return the report, after waiting for the nodes that are still reading their facts."""
    options = {"strict": "1" if strict else None, "inventory": "1" if inventory else None}
    try:
        with console.waiting(f"Waiting for the nodes to read their facts (at most {10 * MAX_WAITS} s)") if refresh else nullcontext():
            report: AuditReportJson = console.get("/v1/audit", {"refresh": str(int(refresh)), **options})
    except AgentUnreachable as error:
        error.hint = Advice.of(error.advice, "To check this host without an agent, run `pathmesh audit --local`")
        raise
    for number in range(1, MAX_WAITS):
        if "refresh" not in report or not (waiting := report["refresh"]["waiting"]):
            break
        console.info(f"Waiting for the facts of {abbreviate_list(waiting, 6)} ({10 * number} of at most {10 * MAX_WAITS} s)")
        report = console.get("/v1/audit", {"resume": str(report["refresh"]["request"]), **options})
    return report


def _local_report(console: Console, *, strict: bool, inventory: bool) -> "AuditReportJson":
    sys.dont_write_bytecode = True  # the command promises to write no file
    import asyncio
    from contextlib import redirect_stdout

    from agent.base.settings.file import check_settings
    from agent.base.settings.schema import Settings
    from agent.base.standalone import scratch_directory

    with large_import():
        from agent.features.audit.report.local import local_report_json

    if (scratch := scratch_directory()) is not None:  # as under the agent's unit, the readers put their temporary files there
        scratch.mkdir(exist_ok=True)
        os.environ["RUNTIME_DIRECTORY"] = str(scratch)
    settings = Settings()
    if console.config:
        settings = console.settings()
    else:
        with suppress(PathmeshError):  # settings are not needed, but they may turn off the probe
            settings, _ = check_settings()
    with redirect_stdout(sys.stderr):  # the readers' log must not mix with the report
        return asyncio.run(local_report_json(settings, strict=strict, inventory=inventory))


def _write_page(console: Console, file: Path, report: "AuditReportJson") -> None:
    from agent.cli.commands.audit.page import report_page

    try:
        if file.is_block_device():
            raise CliUsageError(f"{file} is a block device")
        file.write_text(console.pastable(report_page(report)), "utf-8", "backslashreplace")
    except OSError as error:
        raise UsageError(f"cannot write {file}: {error.strerror}", code="file-unwritable", hint="Choose a different location") from None
