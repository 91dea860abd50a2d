"""The text of a task's plan, progress and result."""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from agent.base.shared_texts import SharedText
from agent.cli.screens.layout import wrap_lines
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import (
    ColouredCell,
    TableCell,
    format_array,
    format_reason,
    format_size,
    format_value,
    printable,
    printable_line,
)
from store.errors import abbreviate_list

if TYPE_CHECKING:
    from agent.responses.tasks import FoundLunJson, PlanJson, TaskJson, TaskNodeJson


_ROLES = {
    "done": "healthy",
    **dict.fromkeys(("waiting", "manual", "unknown", "skipped", "expired"), "warning"),
    **dict.fromkeys(("failed", "conflict", "invalid"), "failed"),
    "cancelled": "dim",
}
_NODE_FIELDS = ("node", "state", "step", "code", "message", "hint")
_MAX_NAMED_NODES = 8


def state_cell(state: str) -> ColouredCell:
    """Return a table cell with the state of a task or of one node's part."""
    return ColouredCell(state, _ROLES.get(state, ""))


def lun_title(subject: "TaskJson | PlanJson") -> str:
    """Return the name and the WWID of the LUN of a task or a plan."""
    name, wwid = subject["name"], subject["wwid"] or ""
    return printable(f"{name} ({wwid})" if name and name != wwid else wwid)


def node_detail(node: "TaskNodeJson") -> str:
    """Return what a node is doing, or its result."""
    return printable_line(node["message"] or node["step"])


def progress_lines(console: Console, nodes: "Sequence[TaskNodeJson]", explained: Sequence[str] = ()) -> list[str]:
    """Return a table with one line per node. It omits the reason for manual work on the nodes that are `explained` below it."""
    rows: list[list[TableCell]] = []
    for node in nodes:
        is_explained = node["state"] == "manual" and node["message"] and node["node"] in explained
        rows.append([node["node"], state_cell(node["state"]), "see below" if is_explained else node_detail(node)])
    return console.table_lines(("NODE", "STATE", "DETAIL"), rows) if rows else []


def show_task(console: Console, task: "TaskJson", *, heading: bool) -> None:
    """Print each node's part, what is left to do, and the result, as a screen or as TSV."""
    if console.output == "tsv":
        console.records(_NODE_FIELDS, task["nodes"])
        return
    details = [line for node in task["nodes"] for line in _node_notes(console, node)]
    summary = [printable_line(task["message"]), *([f"  step: {printable_line(task['hint'])}"] if task["hint"] else [])]
    blocks = [
        _heading(console, task) if heading else [],
        progress_lines(console, task["nodes"], task["explained_nodes"]),
        details,
        _found_luns(console, task["luns"]),
        list(wrap_lines(console, summary)),
    ]
    console.lines([line for block in blocks if block for line in ("", *block)][1:])


def _heading(console: Console, task: "TaskJson") -> list[str]:
    title = f"task {task['id']}  {task['operation'] or ''} {lun_title(task)}".rstrip()
    return [
        f"{title}  {console.paint(*state_cell(task['state']))}",
        f"created {task['created']} by {printable(task['author'] or '?')}{format_reason(task)}",
    ]


def _node_notes(console: Console, node: "TaskNodeJson") -> Iterator[str]:
    name = printable(node["node"])
    yield from wrap_lines(console, (f"{name}: {printable_line(note)}" for note in node["notes"]))
    if node["hint"]:
        yield from wrap_lines(console, [f"{name}: step: {printable_line(node['hint'])}"])
    if node["commands"]:
        yield f"Run these commands on {name}:"
        yield from (f"  {printable(command)}" for command in node["commands"])  # not wrapped, so that they can be pasted


def _found_luns(console: Console, luns: "Sequence[FoundLunJson]") -> list[str]:
    rows: list[list[TableCell]] = [
        [
            lun["wwid"],
            format_value(format_array(lun)),
            format_size(lun["size_bytes"]),
            ", ".join(f"{name}:{count}" for name, count in lun["paths"].items()),
            "retired" if lun["retired"] else "new" if lun["new"] else "",
        ]
        for lun in luns
    ]
    warnings = [
        f"{console.paint('warning', 'warning')}: {printable(lun['wwid'])} has fewer paths on "
        f"{printable(abbreviate_list(lun['fewer_paths'], _MAX_NAMED_NODES))} than on the other nodes"
        for lun in luns
        if lun["fewer_paths"] and not lun["retired"]
    ]
    return [*console.table_lines(("WWID", "ARRAY", "SIZE", "PATHS PER NODE", "NOTE"), rows), *warnings] if rows else []


def plan_lines(title: str, plan: "PlanJson") -> Iterator[str]:
    """Yield the steps of each node, followed by the losses that the admin must confirm. Nodes with the same steps share an entry."""
    yield f"{title} {lun_title(plan)}".rstrip() + ":"
    nodes_by_actions: dict[tuple[str, ...], list[str]] = {}
    for node in plan["nodes"]:
        nodes_by_actions.setdefault(tuple(node["actions"]), []).append(node["node"])
    for actions, names in nodes_by_actions.items():
        yield f"  on {printable(', '.join(names))}:"
        yield from (f"    {printable_line(action)}" for action in actions)
    if users := [f"  {printable(node['node'])}: {printable_line(user)}" for node in plan["nodes"] for user in node["users"]]:
        yield from ("These users of the LUN will get I/O errors:", *users)
    contents = plan["contents"]
    if volumes := [volume for volume in plan["inactive_volumes"] if volume not in contents]:
        yield SharedText.INACTIVE_VOLUMES
        yield from (f"  {printable(volume)}" for volume in volumes)
    if contents:
        yield SharedText.NOT_BLANK
        yield from (f"  {printable_line(text)}" for text in contents.values())
    yield from (f"warning: {printable_line(warning)}" for warning in plan["warnings"])
