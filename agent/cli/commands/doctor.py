"""The `pathmesh doctor` command, which lists this node's problems and how to fix them."""

from pathlib import Path
from typing import TYPE_CHECKING

import click

from agent.cli.base import Command, exit_with
from agent.cli.errors import EXIT_FAILED, AgentUnreachable
from agent.cli.terminal.console import Console

if TYPE_CHECKING:
    from agent.responses.service import DoctorJson
    from store.codes.finding_json import FindingJson


@click.command(cls=Command)
@click.pass_obj
def doctor(console: Console) -> None:
    """Check this node for problems and show how to fix them.

    If the agent is not running, the command checks this node's files instead: the settings, the keys, the database and the guard file.

    The exit status is 1 if a problem is found.
    """
    try:
        body: DoctorJson = console.get("/v1/doctor")
    except AgentUnreachable as error:
        body = {"node": None, "findings": _offline_findings(console, error)}
    findings = body["findings"]
    if console.output == "json":
        console.json(body)
    elif console.output == "tsv":
        console.records(("severity", "code", "message", "hint"), findings)
    else:
        console.lines(console.finding_lines(findings))
        if not findings:
            console.info(f"no problems found on {body['node']}")
        console.lines(console.finding_lines(body.get("recommendations") or ()))
    if findings:
        exit_with(EXIT_FAILED)


def _offline_findings(console: Console, error: AgentUnreachable) -> "list[FindingJson]":
    from agent.reports.own_node.offline_doctor import check_offline
    from store.codes.cluster import AGENT_UNREACHABLE
    from store.codes.finding import finding

    unreachable = finding(AGENT_UNREACHABLE, f"{error.message}, so only this node's files were checked", error.hint)
    return [problem.json() for problem in (unreachable, *check_offline(Path(console.config) if console.config else None))]
