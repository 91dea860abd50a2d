"""The `pathmesh task` commands, which list, show and cancel tasks."""

from typing import TYPE_CHECKING

import click

from agent.base.shared_texts import SharedText
from agent.cli.base import CliUsageError, CommandGroup
from agent.cli.client import TASKS_ROUTE, section_path
from agent.cli.commands.tasks.screens import show_task, state_cell
from agent.cli.errors import ApiError
from agent.cli.screens.layout import fitted_table
from agent.cli.screens.watch import show_list, watch_options
from agent.cli.selection import lun_ids, lun_option, node_option, select
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import FormattedValue, TableCell, format_value
from agent.cli.writes import WriteOptions
from store.errors import format_author

if TYPE_CHECKING:
    from agent.responses.tasks import TaskCancellationJson, TaskJson, TasksJson

_HEADER = ("ID", "OPERATION", "LUN", "STATE", "NODES DONE", "CREATED", "BY", "REASON")


@click.group(cls=CommandGroup)
def task() -> None:
    """List, show and cancel operations that run on all nodes.

    `pathmesh lun rescan`, `lun resize` and `lun retire` each create a task. A finished task is deleted after a day, and any task after
    eight days.

    These commands exit with status 0 when every node is done or excused with --ignore-node. They fail if the result is unsafe all the same:
    the nodes end a resize with different sizes, or a node joins or the LUN is added again during a retirement. They stop waiting when the
    remaining nodes need your help, or have been unreachable for ten seconds.
    """


@task.command("ls")
@watch_options
@node_option("Show only the tasks that run on node N.")
@lun_option("Show only the tasks that act on this LUN or have found it.")
@click.pass_obj
def list_tasks(console: Console, node: str | None, lun: str | None, watch: bool, interval: float) -> None:
    """List the tasks, oldest first.

    \b
    running    A node is working or about to start.
    waiting    No node is working, but one can still finish.
    done       Every node is done, including the ignored ones.
    failed     A node has failed or skipped its part. Others may finish.
    cancelled  You cancelled it, or added or retired its LUN again.
    expired    The task is about a week old, and no node runs it.
    conflict,  No node runs the task. Remove it with `task cancel`.
    invalid
    """
    selection = select(console, node, None)._replace(luns=_lun_ids(console, lun))

    def is_selected(entry: "TaskJson") -> bool:
        return selection.includes((progress["node"] for progress in entry["nodes"]), _luns_of(entry))

    def fetch() -> "TasksJson":
        body: TasksJson = console.get(TASKS_ROUTE)
        return {**body, "tasks": list(filter(is_selected, body["tasks"]))}

    show_list(
        console,
        interval if watch else None,
        fetch,
        _HEADER,
        _rows,
        empty="no task matches the filter" if selection.is_active else "There are no tasks.",
        screen=lambda body: fitted_table(console, _HEADER, _rows(body), optional=("CREATED", "BY", "REASON")) if body["tasks"] else [],
    )


def _luns_of(entry: "TaskJson") -> list[str]:
    return [entry["wwid"]] if entry["wwid"] else [found["wwid"] for found in entry["luns"]]


def _lun_ids(console: Console, name: str | None) -> frozenset[str] | None:
    """Return the IDs for --lun. A LUN that was retired or has no map yet is known only to its tasks."""
    try:
        return lun_ids(console, name)
    except ApiError:
        wwids: set[str] = set()
        for entry in console.get(TASKS_ROUTE)["tasks"]:
            wwids.update(wwid for wwid in _luns_of(entry) if name in (wwid, entry["name"]))
        if not wwids:
            raise
        return frozenset(wwids)


def _rows(body: "TasksJson") -> list[list[TableCell]]:
    return [
        [
            entry["id"],
            format_value(entry["operation"]),
            FormattedValue(format_value(entry["name"] or entry["wwid"]), entry["wwid"] or ""),
            state_cell(entry["state"]),
            f"{sum(node['state'] == 'done' for node in entry['nodes'])}/{len(entry['nodes'])}",
            entry["created"],
            FormattedValue(format_value(format_author(entry["author"], entry["person"])), format_value(entry["author"])),
            format_value(entry["reason"]),
        ]
        for entry in body["tasks"]
    ]


@task.command("show")
@click.argument("task_id", metavar="ID")
@click.pass_obj
def show(console: Console, task_id: str) -> None:
    """Show each node's progress in a task, and what is left to do.

    You can abbreviate the ID to a unique prefix. Besides `running` and `done`, a node has one of these states:

    \b
    pending  It has not started, for example because it is catching up.
    waiting  It continues automatically when a condition holds.
    manual   Run the commands that it shows. It is done when it sees their
             effect. If your scan finds no new LUN, cancel the task.
    unknown  It is unreachable, and does its part when it returns.
    failed   It has stopped safely. Fix the cause and repeat the command.
    skipped  It does nothing more. Its code gives the reason.
    """
    report: TaskJson = console.get(_task_path(task_id))
    if console.output == "json":
        console.json(report)
    else:
        show_task(console, report, heading=True)


@task.command("cancel")
@click.argument("task_id", metavar="ID")
@click.option("--reason", metavar="TEXT", help="Record this reason in the history.")
@click.option("--dry-run", is_flag=True, help="Check that the task can be cancelled, without cancelling it.")
@click.pass_obj
def cancel(console: Console, task_id: str, reason: str | None, dry_run: bool) -> None:
    """Cancel a task on the nodes that have not finished it.

    Completed steps are not undone. A retired LUN stays removed from the configuration until you add it again with `pathmesh lun add`.
    Only an admin node can cancel a retirement.

    The command names the nodes that have not confirmed the cancellation within three seconds (`unreached_nodes` in JSON). They may
    continue until it reaches them.
    """
    answer: TaskCancellationJson = WriteOptions(None, reason, dry_run).send(console.client(), "POST", f"{_task_path(task_id)}/cancel")
    if console.output == "json":
        console.json(answer)
    elif not answer["changed"]:
        state = answer["task"]["state"] if answer["task"] is not None else "deleted"
        console.info(f"nothing to change: task {answer['id']} is already {state}")
    elif dry_run:
        console.info(f"dry run: task {answer['id']} would be cancelled, nothing was written")
    elif answer["task"] is None:
        console.info(f"deleted the invalid task {answer['id']}")
    else:
        console.info(f"cancelled task {answer['id']}" + (f". {answer['task']['hint']}" if answer["task"]["hint"] else ""))
    if console.output != "json" and (unreached := answer["unreached_nodes"]):
        console.warn(SharedText.CANCEL_UNREACHED.format(nodes=", ".join(unreached)))


def _task_path(task_id: str) -> str:
    if not task_id.isalnum():
        raise CliUsageError(f"{task_id!r} is not the ID of a task, as shown by `pathmesh task ls`")
    return section_path(TASKS_ROUTE, task_id)
