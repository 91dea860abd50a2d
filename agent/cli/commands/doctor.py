"""The `pathmesh doctor` command, which lists this node's problems and how to fix them."""

from pathlib import Path
from typing import TYPE_CHECKING

import click

from agent.cli.base import Command, exit_with
from agent.cli.errors import EXIT_FAILED, AgentSilent, AgentUnreachable
from agent.cli.screens.layout import wrap_lines
from agent.cli.screens.status_problems import listed_problem_lines
from agent.cli.terminal.console import Console
from store.codes.hints import fill_if_unique
from store.errors import amount

if TYPE_CHECKING:
    from agent.responses.service import DoctorJson
    from store.codes.finding import Finding

FILE_CHECK_SECONDS = 5.0
"""How long the check of the files may take while the agent hangs, because their disk may be the cause."""
_RESTART_HINT = (
    "Run `systemctl restart pathmesh`, but not while the root disk is dead, or the state directory's disk is full or read-only. "
    "The agent could not start again, and it continues by itself when a dead disk returns"
)


@click.command(cls=Command)
@click.pass_obj
def doctor(console: Console) -> None:
    """Check this node for problems and show how to fix them.

    If the agent does not answer, the command checks this node's files instead: the settings, the keys, the database and the guard file.

    The exit status is 1 if a problem is found that no planned maintenance explains.
    """
    try:
        body: DoctorJson = console.get("/v1/doctor")
    except AgentUnreachable as error:
        config = Path(console.config) if console.config else None
        found = _hang_findings(config, error) if isinstance(error, AgentSilent) else _offline_findings(config, error)
        body = {"node": None, "findings": [{**item.json(), "listed": False} for item in found]}
    findings = body["findings"]
    if console.output == "json":
        console.json(body)
    elif console.output == "tsv":
        console.records(("severity", "code", "message", "hint"), findings)
    else:
        _show(console, body)
    if findings:
        exit_with(EXIT_FAILED)


def _show(console: Console, body: "DoctorJson") -> None:
    """Print the problems as the status does, and then the node's own checks."""
    problems = body.get("problems", [])
    console.lines(wrap_lines(console, listed_problem_lines(console, problems)))
    console.lines(wrap_lines(console, console.finding_lines(item for item in body["findings"] if not item["listed"])))
    if not body["findings"]:
        console.info(f"no problems {'that need action ' if problems else ''}found on {body['node']}")
    console.lines(wrap_lines(console, console.finding_lines(body.get("recommendations") or ())))
    if others := body.get("other_problems"):
        console.info(f"`pathmesh status` lists {amount(others, 'problem')} of other nodes.")
    if problems and body["findings"]:
        console.info(fill_if_unique("Run `pathmesh status ID` for the details of a problem.", "ID", [item["id"] for item in problems]))


def _hang_findings(config: Path | None, error: AgentSilent) -> "list[Finding]":
    from agent.reports.own_node.offline_doctor import check_offline
    from store.codes.cluster import AGENT_UNREACHABLE
    from store.codes.finding import finding
    from store.codes.host import DISK_HANGS
    from store.codes.node_lifecycle import ALREADY_RUNNING
    from store.threads import start_daemon

    message = "the agent is running, but hangs: {error}"
    try:
        problems = start_daemon("file-checks", check_offline, config).result(FILE_CHECK_SECONDS)
    except TimeoutError:
        unread = f"this node's files could not be read within {FILE_CHECK_SECONDS:g} s"
        return [
            finding(AGENT_UNREACHABLE, message, "Do not restart the agent. It could not start again without its disk", error=error.message),
            finding(DISK_HANGS, unread, "Restore the disks of this host"),
        ]
    others = [problem for problem in problems if problem.code != ALREADY_RUNNING]  # the agent itself holds the lock
    return [finding(AGENT_UNREACHABLE, message, _RESTART_HINT, error=error.message), *others]


def _offline_findings(config: Path | None, error: AgentUnreachable) -> "list[Finding]":
    from agent.reports.own_node.offline_doctor import check_offline
    from store.codes.cluster import AGENT_UNREACHABLE
    from store.codes.finding import finding
    from store.codes.node_lifecycle import DATABASE_READ_ONLY, DISK_FULL

    problems = check_offline(config)
    is_unwritable = any(problem.code in (DISK_FULL, DATABASE_READ_ONLY) for problem in problems)
    hint = "Make the state directory's disk writable first, then run `systemctl start pathmesh`" if is_unwritable else error.advice
    return [finding(AGENT_UNREACHABLE, "{error}, so only this node's files were checked", hint, error=error.message), *problems]
