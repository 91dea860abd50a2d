"""The `pathmesh render` and `apply` commands, which show the files for this node's multipathd and the state of applying them."""

from collections.abc import Iterator
from typing import TYPE_CHECKING, cast

import click

from agent.cli.base import CliUsageError, Command, exit_with
from agent.cli.errors import EXIT_FAILED
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import TableCell, format_value, printable, printable_line, short_digest, state_cell
from store.codes.host import MAP_AT_RISK
from store.errors import UsageError
from store.wording import without_full_stop

if TYPE_CHECKING:
    from agent.responses.host import (
        ApplyJson,
        ApplyOutcomeJson,
        ApplyResultJson,
        ApplyStateJson,
        OwnRenderJson,
        PeerRenderJson,
        ReportedFaultJson,
    )

APPLY_TIMEOUT_SECONDS = 120.0
"""With dead paths, a reconfigure may take a minute, and its result must then be verified."""


@click.command(cls=Command)
@click.option("--node", metavar="N", help="Show the files for node N instead of this node.")
@click.option("--diff", is_flag=True, help="Show the differences from the current files.")
@click.pass_obj
def render(console: Console, node: str | None, diff: bool) -> None:
    """Preview the files that Pathmesh writes for multipathd.

    The command changes nothing.

    With --node, the files are generated for that node's version of multipath-tools. To use --diff, or to see additional settings that a
    node keeps (such as the names of maps in use), run the command on that node.
    """
    body: OwnRenderJson | PeerRenderJson = console.get("/v1/render", {"node": node})
    if "other_node" in body:
        if diff:
            raise UsageError(
                f"the current files of {node} are available only on that node",
                code="other-node",
                hint=f"Run `pathmesh render --diff` on {node}",
            )
        tools = (
            f"multipath-tools {body['tools_version']}"
            if body["tools_version"]
            else "the newest multipath-tools (the node reported no version)"
        )
        console.info(f"Generated for {node} with {tools}. Additional settings that the node keeps locally are not included.")
    files = body["files"]
    if console.output == "json":
        console.json(body)
    elif console.output == "tsv":
        lines = [(name, str(n), line) for name, text in sorted(files.items()) for n, line in enumerate(text.splitlines(), start=1)]
        console.table(("file", "line", "text"), lines)
    elif diff and "other_node" not in body:
        if body["mode"] == "monitor":
            console.info("This node is in monitor mode. The following shows what it would change if it managed its host.")
        console.diff(body["diff"] or "")
        if not body["diff"]:
            console.info("the files are up to date")
        console.lines([printable(line) for line in _other_changes(body)])
    else:
        for number, (name, text) in enumerate(sorted(files.items())):
            console.lines([*([""] if number else []), console.paint(f"# {printable(name)}", "dim")])
            console.text(text)
        if not files:
            console.info("no files are needed, because the configuration is empty")
    if console.output != "json":
        for problem in body["skipped"]:
            console.problem({"severity": "warning", **problem})


def _other_changes(body: "OwnRenderJson") -> Iterator[str]:
    """Yield the changes that an apply would make to this host apart from its files."""
    allow, maps = body["allow_list"], body["maps"]
    yield from (f"allow-list: + {wwid}" for wwid in allow["append"])
    yield from (f"allow-list: - {wwid}" for wwid in allow["disable"])
    yield from (f"allow-list: {entry['message']}" for entry in allow["deferred"])
    yield from (f"map {wwid}: renamed from {entry['from']} to {entry['to']}" for wwid, entry in sorted(maps["renamed"].items()))
    yield from (f"map {wwid}: created" for wwid in maps["made"])
    yield from (f"map {wwid}: removed when no longer in use" for wwid in maps["released"])
    if not maps["known"]:
        yield "maps: the effect is unknown, because multipathd is not responding"
    yield from (f"rejected ({entry['code']}): {entry['message']}" for entry in body["refused"])


@click.command(cls=Command)
@click.option("--now", is_flag=True, help="Apply the configuration again immediately.")
@click.option(
    "--force", is_flag=True, help="With --now: apply even if this damages the map of a resized LUN, or lets writes reach another disk."
)
@click.option(
    "--allow-removals",
    is_flag=True,
    help="With --now: also remove, rename and shorten what a restored node, or a node of a new cluster, has kept on its host. "
    "Go on with an apply that waits for a map, if its step names this option.",
)
@click.pass_obj
def apply(console: Console, now: bool, force: bool, allow_removals: bool) -> None:
    """Show whether this node has applied the configuration.

    If the apply is pending, the output shows what the agent is waiting for. The agent applies changes automatically. Use --now to apply the
    configuration again.

    This command never changes the configuration. To replace it with a file, run `pathmesh config apply FILE`.

    With --now, the exit status is 1 if the result is `failed`, or if changes were left out because they need --allow-removals.
    """
    if (force or allow_removals) and not now:
        raise CliUsageError(f"{'--force' if force else '--allow-removals'} requires --now")
    consent = {"allow_removals": True} if allow_removals else None
    client = console.client(APPLY_TIMEOUT_SECONDS)
    body: ApplyStateJson | ApplyResultJson = client.request("POST" if now else "GET", "/v1/apply", body=consent).json()
    if force and _warn_of_damage(console, body["apply"]):
        body = client.request("POST", "/v1/apply/force", body=consent).json()
    state = body["apply"]
    withheld = cast("ApplyResultJson", body).get("withheld", [])
    if console.output == "json":
        console.json(body)
    elif console.output == "tsv":
        names = ("state", "desired", "applied", "at")
        row = [str(state.get(name) or "") for name in names]
        console.table((*names, "errors"), [[*row, ",".join(e["code"] for e in state["errors"])]])
    else:
        console.lines(_apply_lines(console, state))
    for change in withheld:
        console.warn(f"not applied: {change}")
    if now and (withheld or state["state"] == "failed"):
        exit_with(EXIT_FAILED)


def _warn_of_damage(console: Console, state: "ApplyJson | ApplyOutcomeJson") -> bool:
    """Print a warning for each map that the apply is waiting for, and return whether there is one."""
    risks = [problem for problem in _errors_and_notes(state) if problem["code"] == MAP_AT_RISK]
    for risk in risks:
        console.warn(f"{without_full_stop(risk['message'])}. Applying anyway because of --force.")
    return bool(risks)


def _errors_and_notes(state: "ApplyJson | ApplyOutcomeJson") -> "list[ReportedFaultJson]":
    return [*state["errors"], *state["notes"]]


def _apply_lines(console: Console, state: "ApplyJson | ApplyOutcomeJson") -> list[str]:
    name = state["state"]
    rows: list[list[TableCell]] = [
        ["state", state_cell(name)],
        ["desired", short_digest(state["desired"])],
        ["applied", short_digest(state["applied"])],
        ["at", format_value(state["at"])],
    ]
    lines = console.table_lines(("", ""), rows)
    for error in _errors_and_notes(state):
        count = f" ({error['count']} times since {error['since']})" if error["count"] > 1 else ""
        is_note = error.get("severity") == "info" or error in state["notes"]
        code = console.paint(printable_line(error["code"]), "dim" if is_note else "failed")
        lines.append(f"{code}: {printable_line(error['message'])}{count}")
        if error["hint"]:
            lines.append(f"  step: {printable_line(error['hint'])}")
    return lines
