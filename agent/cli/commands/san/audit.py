"""The `pathmesh san audit` and `pathmesh san accept` commands, which list and accept single points of failure."""

from typing import TYPE_CHECKING

import click

from agent.cli.base import CliUsageError, Command
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import format_value, printable_line
from agent.cli.writes import WriteOptions, checked_client, write_options
from store.shell import shell_command

if TYPE_CHECKING:
    from agent.responses.san import AuditChangeJson, AuditJson

AUDIT_ROUTE = "/v1/san/audit"


@click.command("audit", cls=Command)
@click.pass_obj
def audit(console: Console) -> None:
    """List the single points of failure.

    These are the ports, adapters, controllers and fabrics that carry all expected paths of a LUN on a node. A weakness that all nodes
    share is information only. The command also lists the other warnings about the setup, and what it could not check.

    `pathmesh audit` is the usual command. It includes these checks.
    """
    body: AuditJson = console.get(AUDIT_ROUTE)
    if console.output == "json":
        console.json(body)
        return
    if console.output == "tsv":
        rows = [
            [
                *(item[field] for field in ("id", "severity")),
                *(",".join(item[field]) for field in ("nodes", "parts")),
                str(len(item["luns"])),
                item["message"],
                item["accepted"]["reason"] if item["accepted"] else "",
            ]
            for item in body["findings"]
        ]
        rows += [["", "not-checked", "", "", "", text, ""] for text in body["not_checked"]]
        console.table(("ID", "SEVERITY", "NODES", "PARTS", "LUNS", "MESSAGE", "ACCEPTED"), rows)
        return
    lines: list[str] = []
    for item in body["findings"]:
        command = shell_command("pathmesh", "san", "accept", item["id"], "--reason", "TEXT")
        hint = item.get("hint") or f"Add paths that avoid it. If this is intended, run `{command}`"  # older agents send no hint
        text = f": {item['id']}: {printable_line(item['message'])}"
        lines += console.problem_lines({**item, "hint": hint if item["severity"] == "warning" else ""}, text)
        lines += [f"  accepted: {printable_line(item['accepted']['reason'])}"] if item["accepted"] else []
    if not lines:
        lines.append(f"no single point of failure found{' in what could be checked' if body['not_checked'] else ''}")
    lines += [f"not checked: {printable_line(text)}" for text in body["not_checked"]]
    lines += [
        printable_line(f"accepted, but not present now: {unused['id']}: {unused['message']}") for unused in body["unused_acceptances"]
    ]
    console.lines(lines)


@click.command("accept", cls=Command)
@click.argument("ids", nargs=-1, required=True, metavar="ID...")
@click.option("--revoke", is_flag=True, help="Remove the acceptance, so that the warning is shown again.")
@write_options
@click.pass_obj
def accept(console: Console, ids: tuple[str, ...], revoke: bool, write: WriteOptions) -> None:
    """Accept a warning of the audit.

    ID is shown by `pathmesh audit`. The option --reason is required. The warning is removed from the status, but
    `pathmesh san ok-to-stop` gives the same answers as before. A warning about the number of paths is accepted as with
    `pathmesh lun accept`, and --revoke does not undo that.

    `pathmesh accept` is the usual command. It takes the same IDs, and first shows what it will silence.
    """
    if not revoke and not (write.reason or "").strip():
        raise CliUsageError("specify why the single point of failure is acceptable, with --reason TEXT")
    send_acceptance(console, f"{AUDIT_ROUTE}/accept", ids, revoke, write)


def send_acceptance(console: Console, route: str, ids: tuple[str, ...], revoke: bool, write: WriteOptions) -> None:
    """Accept warnings or revoke their acceptance, and print the result."""
    answer: AuditChangeJson = write.send(checked_client(console, write), "POST", route, ids=list(ids), revoke=revoke)
    if console.output == "json":
        console.json(answer)
    elif not answer["ids"]:
        console.info("nothing to change")
    else:
        outcome = f"{'revoked' if revoke else 'accepted'}: {format_value(answer['ids'])}"
        console.info(f"dry run: would be {outcome}" if write.dry_run else outcome)
