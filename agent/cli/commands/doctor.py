"""The `pathmesh doctor` command, which lists this node's problems and how to fix them."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import click

from agent.cli.base import Command, exit_with
from agent.cli.console import Console
from agent.cli.errors import EXIT_FAILED, AgentUnreachable


@click.command(cls=Command)
@click.pass_obj
def doctor(console: Console) -> None:
    """Find what is wrong on this node, and say what to do; exit status 1 if there is anything.

    It asks the agent. If none runs, it checks the files of this node: settings, keys, database and guard.
    """
    try:
        body = console.get("/v1/doctor")
        findings: list[Mapping[str, Any]] = body["findings"]
    except AgentUnreachable as error:
        findings = _offline_findings(console, error)
        body = {"node": None, "findings": findings}
    if console.output == "json":
        console.json(body)
    elif console.output == "tsv":
        names = ("severity", "code", "message", "hint")
        console.table(names, [[str(finding.get(name) or "") for name in names] for finding in findings])
    else:
        console.lines(line for finding in findings for line in _finding_lines(console, finding))
        if not findings:
            console.info(f"nothing is wrong on {body['node']}")
        console.lines(line for advice in body.get("recommendations") or () for line in _finding_lines(console, advice))
    if findings:
        exit_with(EXIT_FAILED)


def _finding_lines(console: Console, finding: Mapping[str, Any]) -> list[str]:
    from agent.cli.output import printable_line

    severity = str(finding.get("severity") or "error")
    first = f"{console.paint(severity, severity)}: {finding.get('code')}: {printable_line(str(finding.get('message') or ''))}"
    hint = printable_line(str(finding.get("hint") or ""))
    return [first, *([f"  hint: {hint}"] if hint else [])]


def _offline_findings(console: Console, error: AgentUnreachable) -> list[Mapping[str, Any]]:
    from agent.reports.offline_doctor import check_offline
    from store.codes.cluster import AGENT_UNREACHABLE
    from store.codes.finding import finding

    unreachable = finding(AGENT_UNREACHABLE, f"{error.message}: only this node's files were checked", error.hint)
    return [problem.json() for problem in (unreachable, *check_offline(Path(console.config) if console.config else None))]
