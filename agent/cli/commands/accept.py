"""The `pathmesh accept` command, which accepts a problem as intended, and lists and revokes acceptances."""

from collections import defaultdict
from collections.abc import Iterator
from typing import TYPE_CHECKING

import click

from agent.cli.base import CliUsageError, Command
from agent.cli.commands.lun_accept import confirm_and_write, preview_write
from agent.cli.param_types import Duration
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import printable_line
from agent.cli.writes import WriteOptions, checked_client, write_options
from store.errors import format_author

if TYPE_CHECKING:
    from agent.responses.acceptances import (
        AcceptancePlanJson,
        RemainingJson,
        RevokedAcceptancesJson,
        SilencedJson,
        StoredAcceptanceJson,
        StoredAcceptancesJson,
    )

ACCEPTANCES_ROUTE = "/v1/acceptances"
_SUMMARY_ENTRIES = 3
"""Without -v, how many silenced warnings are listed, and how many remaining ones."""


@click.command(cls=Command)
@click.argument("ids", nargs=-1, metavar="ID...")
@click.option("--expires", type=Duration(), metavar="D", help="End the acceptance after this time, for example 7d.")
@click.option("--list", "list_all", is_flag=True, help="List all acceptances, with their authors, reasons and expiry times.")
@click.option("--revoke", is_flag=True, help="End the acceptances with these IDs, as shown by --list.")
@write_options
@click.pass_obj
def accept(console: Console, ids: tuple[str, ...], expires: int | None, list_all: bool, revoke: bool, write: WriteOptions) -> None:
    """Accept a warning as intended.

    ID is shown by `pathmesh status` or `pathmesh audit`. The option --reason is required, except in a dry run. The command first shows
    what it will silence, what ends that, and which warnings will remain or appear. Add -v for all entries, paths and steps. On a
    terminal, it asks for confirmation.

    It refuses errors, failed paths that still exist, and array ports that no node reaches. It then names the command to use instead.
    Only an acceptance of paths can expire, and it cannot be revoked.

    \b
    Examples:
      pathmesh accept 5f0c2a91 --reason "test node with one cable"
      pathmesh accept 5f0c2a91 --expires 7d --reason "the adapter is being replaced"
      pathmesh accept --list
      pathmesh accept --revoke 7a07f99d
    """
    if list_all and (ids or revoke or expires or write.reason or write.dry_run or write.digest):
        raise CliUsageError("--list cannot be combined with an ID or with the options of a change")
    if not list_all and not ids:
        source = "`pathmesh accept --list`" if revoke else "`pathmesh status` or `pathmesh audit`"
        raise CliUsageError(f"specify an ID, as shown by {source}")
    if revoke and expires:
        raise CliUsageError("--expires cannot be combined with --revoke")
    if not (list_all or revoke or write.dry_run or (write.reason or "").strip()):
        raise CliUsageError("specify why this is intended, with --reason TEXT")
    if list_all:
        _list(console)
    elif revoke:
        _revoke(console, ids, write)
    else:
        _accept(console, ids, expires, write)


def _accept(console: Console, ids: tuple[str, ...], expires: int | None, write: WriteOptions) -> None:
    request = {"ids": list(ids), "expires_seconds": expires}
    plan: AcceptancePlanJson = preview_write(console, ACCEPTANCES_ROUTE, write, **request)
    if console.output == "tsv":
        console.table(("EFFECT", "ID", "KIND", "CODES", "NODES", "LUNS", "PATHS", "MESSAGE", "DETAIL"), list(_plan_records(plan)))
    elif console.output != "json":
        lines = _detail_lines(plan) if console.verbose else _summary_lines(plan)
        console.lines(" " * (len(line) - len(line.lstrip())) + printable_line(line) for line in lines)
    if not plan["silenced"]:
        console.info("nothing to change: this is already accepted")
    elif written := confirm_and_write(console, ACCEPTANCES_ROUTE, write, "Accept this as intended?", shown=plan["shown"], **request):
        plan = written
        console.info(f"accepted: {', '.join(plan['ids'])}")
        if console.verbose and any(item["kind"] == "paths" for item in plan["silenced"]):
            console.info("The status may keep the warning for a short time, while the LUNs are `recovering`.")
    if console.output == "json":
        console.json({**plan, "dry_run": write.dry_run})
    elif plan["next_command"]:
        when = "afterwards " if write.dry_run else ""
        console.info(f"If the warnings with an ID are intended too, {when}run: {plan['next_command']}")


def _summary_lines(plan: "AcceptancePlanJson") -> Iterator[str]:
    """Yield the first entries. Each way to end has at least one, so that no irrevocable acceptance goes unmentioned."""
    by_end: dict[str, dict[str, None]] = defaultdict(dict)
    for item in plan["silenced"]:
        by_end[item["ends"]][_silenced_line(item)] = None
    for ends, lines in by_end.items():
        yield from _first(list(lines), max(1, _SUMMARY_ENTRIES // len(by_end)), "silences")
        yield f"  {ends}."
    yield from _first([_remaining_line(warning) for warning in plan["remaining"]], _SUMMARY_ENTRIES, "remains")


def _first(lines: list[str], count: int, label: str) -> list[str]:
    if len(lines) <= count + 1:
        return lines
    return [*lines[:count], f"{label}: {len(lines) - count} more, which -v lists"]


def _silenced_line(item: "SilencedJson") -> str:
    return f"silences: {item['message']}" if item["kind"] == "san" else f"silences: {item['where']}: {item['message']}"


def _remaining_line(warning: "RemainingJson") -> str:
    label = "uncovers" if warning["uncovered"] else "remains"
    if "problem" in warning and warning["problem"] is None:
        label += " in the audit"
    return ": ".join(filter(None, (label, warning.get("problem") or warning["id"], warning["message"])))


def _detail_lines(plan: "AcceptancePlanJson") -> Iterator[str]:
    for index, item in enumerate(plan["silenced"]):
        yield _silenced_line(item)
        yield from (f"  no longer expected: {path}" for path in item["paths"])
        following = plan["silenced"][index + 1 : index + 2]
        if not following or following[0]["ends"] != item["ends"]:
            yield f"  {item['ends']}."
    for warning in plan["remaining"]:
        yield _remaining_line(warning)
        if warning["hint"]:
            yield f"  {warning['hint']}"


def _plan_records(plan: "AcceptancePlanJson") -> Iterator[list[str]]:
    for item in plan["silenced"]:
        lists = (item["codes"], item["nodes"], item["ids"], item["paths"])
        yield ["silences", "", item["kind"], *map(",".join, lists), item["message"], item["ends"]]
    for warning in plan["remaining"]:
        yield ["uncovers" if warning["uncovered"] else "remains", warning["id"] or "", *[""] * 5, warning["message"], warning["hint"]]


def _list(console: Console) -> None:
    body: StoredAcceptancesJson = console.get(ACCEPTANCES_ROUTE)
    if console.output == "json":
        console.json(body)
    else:
        _print_acceptances(console, body["acceptances"])


def _revoke(console: Console, ids: tuple[str, ...], write: WriteOptions) -> None:
    answer: RevokedAcceptancesJson = write.send(checked_client(console, write), "POST", f"{ACCEPTANCES_ROUTE}/revoke", ids=list(ids))
    if console.output == "json":
        console.json(answer)
        return
    _print_acceptances(console, answer["revoked"])
    names = ", ".join(item["id"] for item in answer["revoked"])
    console.info(f"dry run: would be revoked: {names}" if write.dry_run else f"revoked: {names}")


def _print_acceptances(console: Console, acceptances: "list[StoredAcceptanceJson]") -> None:
    never = "" if console.output == "tsv" else "never"
    rows = []
    for item in acceptances:
        author = format_author(item["by"], item["person"])
        rows.append([item["id"], item["kind"], author, item["since"], item["expires"] or never, item["reason"], item["message"]])
    console.table(("ID", "KIND", "BY", "SINCE", "EXPIRES", "REASON", "ACCEPTED"), rows, empty="nothing is accepted")
