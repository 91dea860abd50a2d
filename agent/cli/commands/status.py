"""The `pathmesh status` command with its filters and --watch. `agent.cli.fast_status` handles the plain form."""

import re
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

import click

from agent.cli.base import CliUsageError, Command
from agent.cli.errors import ApiError
from agent.cli.screens.filters import LUN_STATES, NODE_STATES, StatusFilter
from agent.cli.screens.layout import wrap_lines
from agent.cli.screens.status import show_filtered_status, show_status, status_screen
from agent.cli.screens.status_groups import fetch_status
from agent.cli.screens.status_problems import details_lines
from agent.cli.screens.watch import poll_and_show, watch_options
from agent.cli.selection import is_node, lun_ids, lun_option, unknown_name_error, with_name
from agent.cli.terminal.console import Console
from store.errors import PathmeshError

if TYPE_CHECKING:
    from agent.cli.screens.documents import ShownStatus


_PROBLEM_ID = re.compile(r"[0-9a-f]{8}")


@click.command(cls=Command)
@click.argument("name", required=False, metavar="[ID|NODE|LUN|GUEST]")
@click.option(
    "--state", type=click.Choice(sorted({*LUN_STATES, *NODE_STATES})), metavar="S", help="Show only LUNs and nodes in this state."
)
@click.option("--node", metavar="N", help="Show only node N, with its LUNs and problems.")
@lun_option("List only this LUN. The problems of other LUNs are still shown.")
@watch_options
@click.pass_obj
def status(console: Console, name: str | None, state: str | None, node: str | None, lun: str | None, watch: bool, interval: float) -> None:
    """Show the health of the cluster.

    The output shows problems and conflicts first, then the nodes and up to ten LUNs, the worst first. Use -v to list all problems,
    nodes and LUNs.

    `status ID` shows one problem in full: its symptoms with their codes, its paths, and further steps. It also takes an ID of the
    audit, and reports what became of a problem that has changed or ended. If it has ended, or its node no longer reports, the exit
    status is 1.
    `status NODE` is short for `status --node NODE`, `status LUN` for `lun show LUN`, and `status GUEST` for `guest show GUEST`.

    --state, --node and --lun filter the output as they do for `lun ls` and `node ls`. The cluster state and the totals always cover
    the whole cluster.

    \b
    Examples:
      pathmesh status
      pathmesh status 3f2a91c0
      pathmesh status --node n3 --watch
      pathmesh status --json | jq -r .verdict
    """
    if name is not None:
        has_options = watch or (state, node, lun) != (None, None, None)
        if not has_options and not is_node(console, name):
            _show_by_name(console, name)
            return
        node, lun = with_name(console, name, node, lun)
    selection = StatusFilter(state, node, lun_ids(console, lun))

    def fetch() -> "ShownStatus":
        document = fetch_status(console)
        selection.require_known_node(document["nodes"])
        if selection.node is not None:  # the problems as they are on that node
            document["problems"] = console.get("/v1/problems", {"node": selection.node})["problems"]
        return document

    if watch:
        poll_and_show(
            console, interval, fetch, partial(show_filtered_status, console, selection), partial(status_screen, console, selection)
        )
    elif selection.is_active:
        show_filtered_status(console, selection, fetch())
    else:
        show_status(console)


def _show_by_name(console: Console, name: str) -> None:
    """Show the problem, the LUN or the guest with this name. If none exists, the error suggests similar names of LUNs."""
    from agent.cli.commands import guest, lun

    problem_error = None
    if _PROBLEM_ID.fullmatch(name):  # first, because the agent searches all LUNs for a name that it does not know
        try:
            _show_problem(console, name)
            return
        except ApiError as error:
            if error.code != "not-found":
                raise
            problem_error = error

    ctx = click.get_current_context()
    try:
        ctx.invoke(lun.show, wwid=name)
    except PathmeshError as lun_error:
        if lun_error.code != "not-found":
            raise
        try:
            ctx.invoke(guest.show, guest=name)
        except (PathmeshError, CliUsageError):
            if problem_error is None:
                raise unknown_name_error(lun_error, name, "node, LUN or guest") from None
            if not _show_incident_or_task(name):
                raise problem_error from None


def _show_incident_or_task(name: str) -> bool:
    """Show the incident or the task with this ID, which looks like that of a problem. Return whether there is one."""
    from agent.cli.commands.incidents import commands as incidents
    from agent.cli.commands.tasks import group as tasks

    for command, parameter in ((incidents.show, "incident_id"), (tasks.show, "task_id")):
        with suppress(ApiError):
            click.get_current_context().invoke(command, **{parameter: name})
            return True
    return False


def _show_problem(console: Console, problem_id: str) -> None:
    problem = console.get(f"/v1/problems/{problem_id}")
    if console.output == "json":
        console.json(problem)
    elif console.output == "tsv":
        console.records(("severity", "code", "message", "hint"), [problem, *problem["symptoms"]])
    else:
        console.lines(wrap_lines(console, details_lines(console, problem)))
