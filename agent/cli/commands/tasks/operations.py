"""The `pathmesh lun` commands that create a task and wait for it: `rescan`, `resize` and `retire`."""

from collections.abc import Callable
from functools import wraps
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

import click

from agent.cli.base import CliUsageError, Command, exit_with
from agent.cli.client import TASKS_ROUTE, section_path
from agent.cli.commands.tasks.follow import display_for, follow, succeeded
from agent.cli.commands.tasks.screens import lun_title, plan_lines, show_task
from agent.cli.errors import EXIT_FAILED
from agent.cli.param_types import Duration
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import printable_line
from agent.cli.writes import WriteOptions, is_interactive
from store.errors import UsageError, abbreviate_list, amount
from store.shell import shell_command

if TYPE_CHECKING:
    from agent.responses.tasks import PlanJson, TaskCreationJson, TaskJson

_Callback = TypeVar("_Callback", bound=Callable[..., Any])

REQUEST_TIMEOUT_SECONDS = 90.0
"""The agent answers a request to resize or retire a LUN only after all nodes have inspected the LUN."""
DEFAULT_WAIT_SECONDS = 600


class TaskOptions(NamedTuple):
    """The options of every command that creates a task. `wait_seconds` is None with --no-wait."""

    write: WriteOptions
    wait_seconds: int | None


def task_options(command: _Callback) -> _Callback:
    """Add --reason, --dry-run, --no-wait and --wait to a command. The command receives them as one `options` argument."""

    @click.option("--reason", metavar="TEXT", help="Record this reason with the task and in the history.")
    @click.option("--dry-run", is_flag=True, help="Check the request and show the plan, without creating a task.")
    @click.option("--no-wait", is_flag=True, help="Return as soon as the task is created.")
    @click.option(
        "--wait",
        type=Duration(),
        is_flag=False,
        flag_value=DEFAULT_WAIT_SECONDS,
        metavar="[D]",
        help="Stop waiting after this time (default: 10m). The task continues.",
    )
    @wraps(command)
    def with_options(*args: Any, reason: str | None, dry_run: bool, no_wait: bool, wait: int | None, **kwargs: Any) -> Any:
        if no_wait and wait is not None:
            raise CliUsageError("--wait and --no-wait cannot be combined")
        options = TaskOptions(WriteOptions(None, reason, dry_run), None if no_wait else wait or DEFAULT_WAIT_SECONDS)
        return command(*args, options=options, **kwargs)

    return with_options  # type: ignore[return-value]


@click.command("rescan", cls=Command)
@click.option("--node", "nodes", multiple=True, metavar="N", help="Scan only on node N. Can be repeated.")
@task_options
@click.pass_obj
def rescan(console: Console, nodes: tuple[str, ...], options: TaskOptions) -> None:
    """Make all nodes search the SAN for new LUNs.

    Each node scans its SCSI hosts and iSCSI sessions. The command lists the LUNs that are not configured with their paths per node, and
    warns if a node sees fewer paths than the others. Add a LUN with `pathmesh lun add WWID`.

    From feature level 11 on, a node also scans its NVMe controllers, except those whose scan would shrink a namespace or disable a path.

    To list the LUNs that the nodes already see, without a search, run `pathmesh lun scan`.

    \b
    Example:
      pathmesh lun rescan --node n3
    """
    _finish(console, "Scan for new LUNs", _send(console, options.write, "rescan", nodes=list(nodes)), options)


@click.command("resize", cls=Command)
@click.argument("lun")
@click.option("--pvresize", is_flag=True, help="Also grow the LVM physical volume. No node may change the group's volumes meanwhile.")
@click.option(
    "--ignore-node",
    "ignored",
    multiple=True,
    metavar="N",
    help="Run pvresize although node N does not say who uses the LUN. Can be repeated.",
)
@task_options
@click.pass_obj
def resize(console: Console, lun: str, pvresize: bool, ignored: tuple[str, ...], options: TaskOptions) -> None:
    """Grow a LUN's map, or an NVMe namespace, on all nodes.

    Grow the LUN on the array first. Each node waits until all paths are up, rescans them, and resizes the map if they all report the
    same larger size. The LUN can stay in use. A map is never shrunk. A resize can make LVM activate volumes, and --dry-run names the
    groups at risk.

    For a native NVMe namespace, each node waits until its live controllers report the same size, and rescans those that lag. This
    requires feature level 11.

    With --pvresize, one node runs pvresize if every node has the new size within ten minutes. A change to the group's volumes on another
    node at that moment can destroy the group. For a shared storage of Proxmox VE, Pathmesh only prints a command that takes the storage's
    lock. Pathmesh never changes a physical volume on a guest's disk. The exit status is 1 unless the physical volume has its full size.

    \b
    Example:
      pathmesh lun resize vmpool-a --pvresize
    """
    if ignored and not pvresize:
        raise CliUsageError("--ignore-node requires --pvresize")
    _finish(console, "Resize", _send(console, options.write, "resize", lun=lun, pvresize=pvresize, ignore_nodes=list(ignored)), options)


@click.command("retire", cls=Command)
@click.argument("lun")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation. This does not imply --with-volumes or --lose-queued-writes.")
@click.option("--with-volumes", is_flag=True, help="Retire the LUN although it is not blank.")
@click.option("--ignore-node", "ignored", multiple=True, metavar="N", help="Proceed although node N does not answer. Can be repeated.")
@click.option("--dead", is_flag=True, help="Retire a LUN that the array has already removed. Its users get I/O errors.")
@click.option("--lose-queued-writes", is_flag=True, help="With --dead, proceed although the array does not confirm that the LUN is gone.")
@task_options
@click.pass_obj
def retire(
    console: Console,
    lun: str,
    yes: bool,
    with_volumes: bool,
    ignored: tuple[str, ...],
    dead: bool,
    lose_queued_writes: bool,
    options: TaskOptions,
) -> None:
    """Remove a LUN from the configuration and from all hosts.

    Run this command on an admin node before you unmap the LUN on the array. It checks that no node uses the LUN, shows the plan and asks
    for confirmation. Each node then removes the allow-list entry, the map and the path devices. The data on the LUN is not changed.

    The allow-list entry is removed even if Pathmesh did not add it. For a LUN that is not configured, specify its WWID or its map's name.

    An ignored node checks the LUN and retires it when it returns within a week. Keep the LUN mapped until then.

    \b
    Examples:
      pathmesh lun retire vmpool-a --dry-run
      pathmesh lun retire vmpool-a --ignore-node n3 --reason "ticket 4711"
      pathmesh lun retire vmpool-a --dead
    """
    if lose_queued_writes and not dead:
        raise CliUsageError("--lose-queued-writes requires --dead")
    request = {"dead": dead, "ignore_nodes": list(ignored)}
    preview = _send(console, options.write.as_dry_run(), "retire", lun=lun, lose_queued_writes=lose_queued_writes, **request)
    plan, title = preview["plan"], "Retire the dead LUN" if dead else "Retire"
    if options.write.dry_run:
        _finish(console, title, preview, options)
        return
    if not (yes and console.quiet):
        click.echo(console.pastable("\n".join(plan_lines(title, plan))), err=True)
    _confirm(plan, yes=yes, with_volumes=with_volumes, lose_queued_writes=lose_queued_writes)
    # The WWID and the volumes are those of the plan, so the agent refuses anything that the admin has not seen.
    confirmed = {"lun": plan["wwid"], "confirmed_volumes": plan["inactive_volumes"], "lose_queued_writes": lose_queued_writes}
    _finish(console, title, _send(console, options.write, "retire", **request, **confirmed), options, warned=True)


def _confirm(plan: "PlanJson", *, yes: bool, with_volumes: bool, lose_queued_writes: bool) -> None:
    """Return if the admin has confirmed everything that the plan requires. Raises `UsageError` or `click.Abort` otherwise."""
    if plan["needs_override"] and not lose_queued_writes:
        raise UsageError(
            "nothing was changed, because the array does not confirm that the LUN is gone",
            code="confirmation-required",
            hint="Check on the array that the LUN was removed, and that this is not a fabric outage. Then add --lose-queued-writes",
        )
    may_ask = not yes and is_interactive()
    if plan["inactive_volumes"] and not with_volumes:
        contents = list(plan["contents"].values())
        if count := len(plan["inactive_volumes"]) - len(contents):
            contents.insert(0, amount(count, "inactive logical volume"))
        volumes = printable_line(abbreviate_list(contents, 3))
        if not may_ask:
            hint = "Check that the data is no longer needed, then add --with-volumes"
            raise UsageError(f"nothing was changed, because the LUN contains {volumes}", code="confirmation-required", hint=hint)
        click.confirm(f"Make {volumes} unavailable on all nodes?", default=False, abort=True, err=True)
    if may_ask:
        click.confirm(f"Retire {lun_title(plan)} on all nodes?", default=False, abort=True, err=True)
    elif not yes:
        message = "nothing was changed, because there is no terminal on which to confirm the plan"
        raise UsageError(message, code="confirmation-required", hint="Add --yes")


def _send(console: Console, write: WriteOptions, operation: str, **content: object) -> "TaskCreationJson":
    answer: TaskCreationJson = write.send(console.client(REQUEST_TIMEOUT_SECONDS), "POST", f"{TASKS_ROUTE}/{operation}", **content)
    return answer


def _finish(console: Console, title: str, answer: "TaskCreationJson", options: TaskOptions, *, warned: bool = False) -> None:
    """Show the plan of a dry run, or wait for the new task and show its result."""
    task = answer["task"]
    if task is None:  # a dry run
        _show_plan(console, title, answer)
        return
    for warning in () if warned else answer["plan"]["warnings"]:
        console.warn(warning)
    if options.wait_seconds is None:
        console.info(f"Created task {task['id']}. Run `{shell_command('pathmesh', 'task', 'show', task['id'])}` to see its progress.")
    else:
        console.info(f"Created task {task['id']}.")
        task = _wait(console, task, options.wait_seconds)
    if console.output == "json":
        console.json({**answer, "task": task})
    elif options.wait_seconds is not None:
        show_task(console, task, heading=False)
    elif console.output == "tsv":
        console.records(("id", "operation", "wwid", "state"), [task])
    if options.wait_seconds is not None and not succeeded(task):
        exit_with(EXIT_FAILED)


def _show_plan(console: Console, title: str, answer: "TaskCreationJson") -> None:
    plan = answer["plan"]
    if console.output == "json":
        console.json(answer)
        return
    if console.output == "tsv":
        console.table(("node", "action"), [(node["node"], action) for node in plan["nodes"] for action in node["actions"]])
    else:
        console.lines(plan_lines(title, plan))
    console.info("dry run: no task was created, nothing was changed")


def _wait(console: Console, task: "TaskJson", seconds: int) -> "TaskJson":
    display, task_id = display_for(console), task["id"]
    try:
        try:
            return follow(task, lambda: console.get(section_path(TASKS_ROUTE, task_id)), display, seconds)
        finally:
            display.close()
    except KeyboardInterrupt:
        show, cancel = (shell_command("pathmesh", "task", verb, task_id) for verb in ("show", "cancel"))
        commands = f"Run `{show}` to see its progress, or `{cancel}` to stop it."
        click.echo(f"Stopped waiting. Task {task_id} continues on the nodes. {console.pastable(commands)}", err=True)
        raise
